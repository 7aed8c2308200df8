/* SPDX-License-Identifier: Apache-2.0 */
/* difference.js - shows what has changed between two payloads */
import {h} from './dom.js';
import {number} from './format.js';
import {as_hex, as_text, is_json, tokenize} from './payload.js';

const MAX_CHANGES = 50;
const MAX_PATH = 200;

/* So many unchanged words and signs stand before and after a change of a text. */
const CONTEXT = 20;

/* Returns the values of a JSON payload as they are written, by their paths. Returns null for other payloads, or if a path is too long. */
function flatten(message) {
	if (!is_json(message))
		return null;
	const tokens = tokenize(message.value), values = new Map(), keys = [];
	for (const [i, token] of tokens.entries()) {
		if (token === '{' || token === '[') {
			keys.push(0);
		} else if (token === '}' || token === ']') {
			keys.pop();
		} else if (token === ',') {
			keys[keys.length - 1]++;        /* in an object, the next name replaces it */
		} else if (tokens[i + 1] === ':') {
			keys[keys.length - 1] = token.includes('.') ? token : token.slice(1, -1);
		} else if (token !== ':') {
			const path = keys.join('.');
			if (path.length > MAX_PATH)
				return null;
			values.set(path, token);
		}
	}
	return values;
}

const draw_change = (old, next) => [old && h('del', old), old && next && ' → ', next && h('ins', next)].filter(Boolean);

function compare_texts(...texts) {
	const [old, next] = texts.map((text) => text.match(/[\w.]+|[^]/gu) ?? []), most = Math.min(old.length, next.length);
	let head = 0, tail = 0;
	while (head < most && old[head] === next[head])
		head++;
	while (head + tail < most && old.at(-1 - tail) === next.at(-1 - tail))
		tail++;
	const middle = (words) => words.slice(head, words.length - tail).join('');
	return h('pre.payload.changes', head > CONTEXT && '…', old.slice(0, head).slice(-CONTEXT).join(''), draw_change(middle(old), middle(next)),
		old.slice(old.length - tail).slice(0, CONTEXT).join(''), tail > CONTEXT && '…');
}

export function difference(previous, message) {
	if (previous.value === message.value && previous.value_base64 === message.value_base64)
		return h('p.soft.changes', previous.value_is_cut || message.value_is_cut ? 'The payloads are truncated, and their beginnings are the same.' : 'The payload is the same.');
	const old = flatten(previous), next = flatten(message);
	const paths = old && next ? [...new Set([...next.keys(), ...old.keys()])].filter((path) => old.get(path) !== next.get(path)) : [];
	if (!paths.some(Boolean))
		return compare_texts(...[previous, message].map('value' in previous && 'value' in message ? as_text : as_hex));
	return [h('dl.pairs.changes', paths.slice(0, MAX_CHANGES).map((path) => [h('dt.name', path), h('dd.code', draw_change(old.get(path), next.get(path)))])),
		paths.length > MAX_CHANGES && h('small.soft', `${number(paths.length - MAX_CHANGES)} more values have changed.`)];
}
