/* SPDX-License-Identifier: Apache-2.0 */
/* payload.js - shows a payload: JSON indented and in colours, text as it is, other bytes in hexadecimal */
import {h} from './dom.js';
import {bytes} from './format.js';

const PREVIEW_CHARACTERS = 200;
const MAX_INDENT = 20;
const MAX_SERIES = 12;
const TOKENS = /"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:]|[^\s[\]{},:]+/g;

function parse(line) {
	try {
		return line.value_is_cut ? undefined : JSON.parse(line.value);
	} catch {
		return undefined;
	}
}

export const is_json = (line) => parse(line) !== undefined;
export const tokenize = (json) => json.match(TOKENS);

/* From the text, and not from its values: those would round long numbers, and lose keys that come twice. */
export function indent(json) {
	const tokens = tokenize(json);
	let depth = 0;
	const new_line = (step) => '\n' + '  '.repeat(Math.min(depth += step, MAX_INDENT));
	return tokens.map((token, i) => {
		if (token === '{' || token === '[')
			return token + new_line(1);
		if (token === '}' || token === ']')
			return new_line(-1) + token;
		if (token === ',' || token === ':')
			return token + (token === ',' ? new_line(0) : ' ');
		return h(tokens[i + 1] === ':' ? 'span.key' : token[0] === '"' ? 'span.string' : 'span.literal', token);
	});
}

const decode = (base64) => Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
const hex_of_bytes = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

export const hex = (base64, most = Infinity) => hex_of_bytes(decode(base64.slice(0, 4 * most)).slice(0, most));
export const as_bytes = (line) => 'value' in line ? new TextEncoder().encode(line.value) : decode(line.value_base64);
export const as_hex = (line) => hex_of_bytes(as_bytes(line));
export const as_text = (line) => line.value ?? new TextDecoder().decode(as_bytes(line));

/* Whether the line has the payload, which needs a right. */
export const has_value = (line) => 'value' in line || 'value_base64' in line;

/* For one line of a list. */
export function preview(line) {
	if (!line.payload_bytes || !has_value(line))
		return h('i', line.payload_bytes ? bytes(line.payload_bytes) : 'empty');
	return line.value?.slice(0, PREVIEW_CHARACTERS) ?? hex(line.value_base64, 24);
}

/* The numbers in a payload by their paths, such as "air.humidity". A plain number has the path "". */
export function numbers(line) {
	const found = new Map(), waiting = [['', 'value' in line ? parse(line) : undefined]];
	for (const [path, value] of waiting) {
		if (Number.isFinite(value) && found.size < MAX_SERIES)
			found.set(path, value);
		else if (value instanceof Object && waiting.length < 20 * MAX_SERIES)
			waiting.push(...Object.entries(value).slice(0, 10 * MAX_SERIES).map(([key, part]) => [path ? path + '.' + key : key, part]));
	}
	return found;
}
