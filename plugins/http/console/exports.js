/* SPDX-License-Identifier: Apache-2.0 */
/* exports.js - the page of the exports to databases and other services */
import {ask, has, link} from './api.js';
import {h, patch} from './dom.js';
import {read_settings} from './export_settings.js';
import {ago, by, duration, number, rate, sum} from './format.js';
import {errors, facts, heading, note, pill} from './parts.js';
import {poll} from './poll.js';

const LEVELS = {running: 'good', starting: 'warn', retrying: 'bad', removed: 'warn'};

function last_failure(line, level) {
	if (line.recovered_ago_s != null)
		return [note('good', h('b', `Recovered ${ago(line.recovered_ago_s)}.`), ' The target takes messages again.'),
			line.last_error && h('p.soft', `The error before that, ${ago(line.error_ago_s)}, was: `, line.last_error)];
	return line.last_error && note(level === 'bad' ? 'bad' : 'idle', h('b', `Last error, ${ago(line.error_ago_s)}: `), line.last_error);
}

/**
 * @typedef {import('./export_settings.js').Line} Line
 * @typedef {{line: Line, lines: Line[], counting: Line[], settings?: import('./export_settings.js').Settings, letters: number,
 *	per_s?: number}} Export
 */

/** @type {(line: Line) => string} */
function since(line) {
	const time = new Date(Date.now() - line.counted_for_s * 1000).toLocaleString('en-GB', {dateStyle: 'medium', timeStyle: 'short'});
	return `since ${time}${line.node ? ' on ' + line.node : ''}`;
}

/** @type {(one: Export, is_on_own_page: boolean) => HTMLElement} */
export function card({line, lines, counting, settings, letters, per_s}, is_on_own_page) {
	const level = LEVELS[line.state] || 'idle', total = (key) => lines.some((line) => key in line) && number(sum(lines, key));
	const filters = (list) => list?.length > 0 && list.map((filter) => [h('code', filter), ' ']);
	return h('article.card.stack',
		h('header.spread', h('h2.name', is_on_own_page ? 'Status' : line.export), line.skips_all && level === 'good' ? pill('warn', 'skips all') : pill(level, line.state)),
		facts({Topics: filters(settings?.topics), Except: filters(settings?.exclude),
			Target: line.kind && [line.kind, settings?.target && h('div.soft.name', settings.target)], Node: level !== 'idle' && line.node,
			Rate: line.kind && (per_s == null ? '…' : rate(Math.round(per_s * 60)) || '0/s'), Backlog: total('backlog'),
			Oldest: line.backlog > 0 && duration(line.oldest_s ?? line.lag_s ?? 0),
			Exported: total('exported'), Skipped: total('skipped'), Suspicious: total('suspicious'), 'Failed queries': total('query_failures'),
			'Dead letters': number(letters), Failures: total('failures'), Dropped: total('dropped')}),
		counting.length > 0 && h('small.soft.since', `Totals are counted ${counting.map(since).join(', and ')}. A node’s counts are lost when it stops.`),
		line.state === 'removed' && note('warn', 'It is no longer configured, but its queue still has messages.'),
		line.skips_all && note('warn', 'The query has skipped every message so far, at least 1,000. Try it to see why.'),
		line.suspicious_cause && note('idle', h('b', `Last suspicious message, ${ago(line.suspicious_ago_s)}: `), line.suspicious_cause,
			', on ', h('span.name.code', line.suspicious_topic)),
		last_failure(line, level),
		line.last_dead_letter && note(letters ? 'warn' : 'idle', h('b', `Last dead letter, ${ago(line.dead_letter_ago_s)}: `), line.last_dead_letter),
		h('p.links', settings && !is_on_own_page && [h('a.button.small', {href: link('export', {name: line.export})}, 'Try a query'), ' '],
			sum(lines, 'backlog') > 0 && [h('a.button.small', {href: link('queue', {queue: '$export/' + line.export})}, 'Queue'), ' '],
			letters > 0 && h('a.button.small', {href: link('letters', {of: '$export/' + line.export})}, 'Dead letters')));
}

/**
 * The messages per second since the last look, which `last` keeps. Each node is compared with itself, because its count
 * is gone when it stops.
 * @type {(last: Map<string, {at_ms: number, lines: Line[]}>, name: string, lines: Line[]) => number | undefined}
 */
function measure(last, name, lines) {
	const before = last.get(name), at_ms = performance.now();
	const growth = (line) => Math.max(0, line.exported - before.lines.find((old) => old.node === line.node)?.exported) || 0;
	last.set(name, {at_ms, lines});
	return before && lines.reduce((n, line) => n + growth(line), 0) * 1000 / (at_ms - before.at_ms);
}

/**
 * In a cluster each node has a line for an export, with its own counts, and one of them runs it.
 * @type {(rates: Map<string, any>) => Promise<{answer: any, exports: Export[]}>}
 */
export async function examine(rates) {
	/* Dead letters stay where they are when the export moves, and any node or stand-in may have some. */
	const [answer, shown, letters] = await Promise.all([ask('exports'), ask('export-show'), ask('dead-letters')]);
	const all = answer.of('export').sort(by('export'));
	return {answer, exports: [...new Set(all.map((line) => line.export))].map((name) => {
		const lines = all.filter((line) => line.export === name), line = lines.find((line) => line.state !== 'standby') || lines[0];
		return {line, lines, settings: read_settings(shown, name, line.node), per_s: measure(rates, name, lines),
			counting: shown.of('export_settings').filter((line) => line.export === name && 'counted_for_s' in line).sort(by('node')),
			letters: sum(letters.of('dead_letters').filter((line) => line.of === '$export/' + name), 'letters')};
	})};
}

export function show(_, signal) {
	const root = h('div.stack.loads'), rates = new Map();
	poll(signal, 3000, async () => {
		const {answer, exports} = await examine(rates);
		patch(root, errors(answer), exports.map((one) => card(one, false)),
			!exports.length && note('idle', 'There are no exports. They are set up in the configuration; see vibemq-export(7).'));
	});
	return [heading('Rules and exports', 'Messages on their way to databases, other services and other topics.',
		has('export-try') && h('a.button', {href: link('export')}, 'Try a new rule')), root];
}
