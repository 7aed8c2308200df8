/* SPDX-License-Identifier: Apache-2.0 */
/* letters.js - the page of the dead letters, which can be sent again or discarded there */
import {ask, change, link, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {ago, count, duration, number, sum} from './format.js';
import {NODE, button, errors, heading, note, pill, table} from './parts.js';
import {poll} from './poll.js';
import {PAYLOAD} from './queue.js';

const ask_to_resend = (of, then) => ask_first({title: `Send the dead letters of ${of} again?`, action: 'Send again', then,
	text: 'They are added to the end of its queue. Those that fail again come back here.', run: () => change('dead-letters-resend', {of}),
	done: (answer) => `Sending ${count(sum(answer.lines, 'resending'), 'dead letter')} again.`});

const ask_to_discard = (of, then) => ask_first({title: `Discard the dead letters of ${of}?`, action: 'Discard', is_harmful: true, then,
	text: 'They will be lost, and any that arrive until you confirm.', run: () => change('dead-letters-discard', {of}),
	done: (answer) => count(sum(answer.lines, 'discarded'), 'dead letter') + ' discarded.'});

const oldest = (answer) => [errors(answer), h('div.messages', table([
	{title: 'Topic and id', kind: 'main.code', get: (line) => [line.topic, h('div', h('small.soft', line.id))]},
	{title: 'Reason', kind: 'text', get: (line) => line.reason},
	PAYLOAD, NODE,
	{title: 'Failed', kind: 'number', get: (line) => ago(Math.floor(Date.now() / 1000) - line.since_s)},
], answer.of('dead_letter').sort((a, b) => a.since_s - b.since_s), 'The messages could not be loaded.'))];

/* Each node has a line for its part. The result is empty if none of the letters expires. */
export function first_expiry(lines) {
	const s = Math.min(...lines.map((line) => line.expires_after_s ?? Infinity));
	return s < Infinity ? `The first expires in ${duration(s)}.` : '';
}

const card = (of, lines, shown, update) => h('article.card.stack',
	h('header.spread', h('h2.name', of), pill('warn', number(sum(lines, 'letters')) + ' waiting')),
	first_expiry(lines) && h('p.soft', first_expiry(lines)),
	sum(lines, 'resending') > 0 && note('idle', `Sending again: ${number(sum(lines, 'resending'))} to go.`),
	h('p', !shown && [button('Show the oldest', () => location.assign(link('letters', {of}))), ' '],
		may('change') && [button('Send again', () => ask_to_resend(of, update)), ' ', button('Discard', () => ask_to_discard(of, update))]),
	shown && oldest(shown));

export function show({of}, signal) {
	const root = h('div.stack.loads');
	const update = poll(signal, 3000, async () => {
		const answer = await ask('dead-letters'), lines = answer.of('dead_letters'), names = [...new Set(lines.map((line) => line.of))].sort();
		const chosen = names.includes(of) ? of : names[0];
		const shown = chosen && await ask('dead-letters-show', {of: chosen, count: 20, values: may('payloads')});
		patch(root, errors(answer), names.map((name) => card(name, lines.filter((line) => line.of === name), name === chosen && shown, update)),
			!names.length && note('idle', 'There are no dead letters.'));
	});
	return [heading('Dead letters', 'Messages that an export, a bridge or a shared subscription could not deliver, oldest first.'), root];
}
