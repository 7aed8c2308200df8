/* SPDX-License-Identifier: Apache-2.0 */
/* groups.js - the page of the shared groups */
import {ask, change, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {by, duration, number, sentence, sum} from './format.js';
import {NODE, button, client_link, errors, facts, heading, note, pill, table} from './parts.js';
import {poll} from './poll.js';
import {explain} from './remedy.js';

const distinct = (lines, key) => [...new Set(lines.map((line) => line[key]))];

function ask_to_end(group, then) {
	ask_first({title: `End ${group}?`, text: 'Its backlog will be lost, and offline members will be unsubscribed from it.',
		action: 'End', is_harmful: true, then,
		run: () => change('kick', {client: group, mount_point: '$share', end_session: true}), done: () => `${group} has ended.`});
}

/* Each worker of each node has a line for its part of the group. */
function card(parts, members, update) {
	const sent = sum(parts, 'sent'), backlog = sum(parts, 'backlog'), connected = sum(parts, 'connected');
	const in_flight = parts.reduce((n, part) => n + (part.unacknowledged ?? part.backlog), 0) - backlog;
	return h('article.card.stack',
		h('header.spread', h('h2.name', parts[0].group),
			pill(connected ? 'good' : 'warn', `${number(connected)} of ${number(sum(parts, 'members'))} connected`)),
		facts({Strategy: distinct(parts, 'strategy').join(', '), Sent: number(sent), Backlog: number(backlog),
			'In flight': number(in_flight), Oldest: backlog + in_flight > 0 && duration(Math.max(...parts.map((part) => part.oldest_s))), Dropped: number(sum(parts, 'dropped')),
			Postponed: number(sum(parts, 'postponed')), 'Dead letters': number(sum(parts, 'dead_letters_waiting'))}),
		members.length > 0 && table([
			{title: 'Member', kind: 'main', get: (line) => client_link(line.client)},
			NODE,
			{title: 'State', kind: 'bare', get: (line) => line.connected ? pill('good', 'connected') : pill('idle', 'offline')},
			{title: 'In flight', get: (line) => number(line.in_flight)},
			{title: 'Sent', get: (line) => number(line.sent)},
			{title: 'Share', get: (line) => sent > 0 && number(100 * line.sent / sent) + ' %'},
		], members.sort(by('client'))),
		!connected && may('change') && h('p', button('End group', () => ask_to_end(parts[0].group, update))));
}

export function show(_, signal) {
	const root = h('div.stack.loads');
	const update = poll(signal, 3000, async () => {
		const answer = await ask('groups'), parts = answer.of('group').sort(by('group')), members = answer.of('group_member');
		const of = (lines, group) => lines.filter((line) => line.group === group);
		patch(root, errors(answer), distinct(answer.of('warning'), 'warning').map((text) => note('warn', explain(sentence(text)))),
			distinct(parts, 'group').map((group) => card(of(parts, group), of(members, group), update)),
			!parts.length && note('idle', 'There are no shared subscriptions. Clients create one by subscribing to $share/NAME/FILTER.'));
	});
	return [heading('Shared subscriptions', 'Each message goes to one member of the group.'), root];
}
