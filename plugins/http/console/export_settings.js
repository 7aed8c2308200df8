/* SPDX-License-Identifier: Apache-2.0 */
/* export_settings.js - which topics the exports take, and their settings as YAML */
import {link} from './api.js';
import {h} from './dom.js';

/** @typedef {Record<string, any>} Line A line of an answer. */
/** @typedef {{lines: Line[], of: (type: string) => Line[], errors: Line[]}} Answer */
/** @typedef {{export: string, kind: string, target?: string, has_query: boolean, topics: string[], exclude: string[]}} Settings */

/** @type {(name: string) => HTMLElement} */
export const export_link = (name) => h('a.name', {href: link('export', {name})}, name);

/**
 * Reads the answer of "export-show". Nodes may differ, so that of `node` counts if it has the export.
 * @type {(answer: Answer, name: string, node: string | undefined) => Settings | undefined}
 */
export function read_settings(answer, name, node) {
	const lines = answer.of('export_settings').filter((line) => line.export === name);
	const chosen = /** @type {any} */ (lines.find((line) => line.node === node) ?? lines[0]);
	const filters = (option) => answer.of('export_filter')
		.filter((line) => line.export === name && line.node === chosen.node && line.option === option).map((line) => line.filter);
	return chosen && {...chosen, topics: filters('topics'), exclude: filters('exclude')};
}

/** @type {(answer: Answer) => string[]} */
export const export_names = (answer) => [...new Set(answer.of('export_settings').map((line) => line.export))].sort();

/** @type {(filters: string[], topic: string) => string | undefined} */
export const find_match = (filters, topic) => filters.find((filter) => {
	const wanted = filter.split('/'), levels = topic.split('/'), has_rest = wanted.at(-1) === '#';
	/* A wildcard at the first level does not match $ [MQTT-4.7.2-1]. */
	return !(/^[+#]/.test(filter) && topic.startsWith('$')) && (has_rest ? levels.length >= wanted.length - 1 : levels.length === wanted.length) &&
		wanted.every((level, i) => level === '#' || level === '+' || level === levels[i]);
});

/* YAML forbids these characters, or takes them for the end of a line. */
const UNPRINTABLE = /(?![\t\n])[\p{Cc}\u2028\u2029\ufeff\ufffe\uffff]/gu;

/** @type {(text: string) => string} In a value of the configuration, $$ and ${ have a meaning. */
const escape_variables = (text) => text.replace(/\$(?=[${])/g, () => '$$');

/** @type {(text: string) => string} */
const quote = (text) => JSON.stringify(escape_variables(text)).replace(UNPRINTABLE, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));

/**
 * An entry of the list `to`. The console does not know the target's address and other options, which may hold secrets.
 * @type {(settings: Settings, query: string) => string}
 */
export function as_yaml({export: name, kind, target, topics, exclude}, query) {
	const text = query.trim(), list = (filters) => `[${filters.map(quote).join(', ')}]`;
	return [
		`- name: ${quote(name ?? 'new-rule')}`,
		kind === 'republish' && `republish: ${quote(target)}`,
		!kind ? '# Add a target: republish, webhook, postgresql, influx or kafka.' :
			`# Keep ${kind === 'republish' ? 'the' : `the option ${kind} and the`} other options of this export as they are.`,
		`topics: ${list(topics)}`,
		exclude.length > 0 && `exclude: ${list(exclude)}`,
		text && 'select: ' + (text.match(UNPRINTABLE) ? quote(text) : ['|', ...escape_variables(text).split('\n')].join('\n    ')),
	].filter(Boolean).join('\n  ') + '\n';
}
