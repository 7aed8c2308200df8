/* SPDX-License-Identifier: Apache-2.0 */
/* exports.js - the page of the exports to databases and other services */
import {ask, link} from './api.js';
import {h, patch} from './dom.js';
import {ago, by, duration, number, sum} from './format.js';
import {errors, facts, heading, note, pill} from './parts.js';
import {poll} from './poll.js';

const LEVELS = {running: 'good', starting: 'warn', retrying: 'bad', removed: 'warn'};

function last_failure(line, level) {
	if (line.recovered_ago_s != null)
		return [note('good', h('b', `Recovered ${ago(line.recovered_ago_s)}.`), ' The target takes messages again.'),
			line.last_error && h('p.soft', `The error before that, ${ago(line.error_ago_s)}, was: `, line.last_error)];
	return line.last_error && note(level === 'bad' ? 'bad' : 'idle', h('b', `Last error, ${ago(line.error_ago_s)}: `), line.last_error);
}

/* In a cluster each node has a line for the export, with its own counts, and one of them runs it. */
function card(lines, letters) {
	const line = lines.find((line) => line.state !== 'standby') || lines[0], level = LEVELS[line.state] || 'idle';
	const total = (key) => lines.some((line) => key in line) && number(sum(lines, key));
	return h('article.card.stack',
		h('header.spread', h('h2.name', line.export), pill(level, line.state)),
		facts({Target: line.kind, Node: level !== 'idle' && line.node, Backlog: total('backlog'),
			Oldest: line.backlog > 0 && duration(line.oldest_s ?? line.lag_s ?? 0),
			Exported: total('exported'), 'Dead letters': number(letters), Failures: total('failures'), Dropped: total('dropped')}),
		line.state === 'removed' && note('warn', 'It is no longer configured, but its queue still has messages.'),
		last_failure(line, level),
		line.last_dead_letter && note(letters ? 'warn' : 'idle', h('b', `Last dead letter, ${ago(line.dead_letter_ago_s)}: `), line.last_dead_letter),
		sum(lines, 'backlog') + letters > 0 && h('p',
			sum(lines, 'backlog') > 0 && [h('a.button.small', {href: link('queue', {queue: '$export/' + line.export})}, 'Queue'), ' '],
			letters > 0 && h('a.button.small', {href: link('letters', {of: '$export/' + line.export})}, 'Dead letters')));
}

export function show(_, signal) {
	const root = h('div.stack.loads');
	poll(signal, 3000, async () => {
		/* Dead letters stay where they are when the export moves, and any node or stand-in may have some. */
		const [answer, letters] = await Promise.all([ask('exports'), ask('dead-letters')]), lines = answer.of('export').sort(by('export'));
		const waiting = (name) => sum(letters.of('dead_letters').filter((line) => line.of === '$export/' + name), 'letters');
		patch(root, errors(answer),
			[...new Set(lines.map((line) => line.export))].map((name) => card(lines.filter((line) => line.export === name), waiting(name))),
			!lines.length && note('idle', 'There are no exports. They are set up in the configuration; see vibemq-export(7).'));
	});
	return [heading('Exports', 'Messages on their way to databases and other services.'), root];
}
