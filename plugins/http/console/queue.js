/* SPDX-License-Identifier: Apache-2.0 */
/* queue.js - the page of one queue with its first messages, which can be purged there */
import {ask, change, link, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {bytes, count, duration, number, sum} from './format.js';
import {NODE, button, errors, facts, heading, pill, section, table} from './parts.js';
import {has_value, preview} from './payload.js';
import {poll} from './poll.js';
import {FIGURES, queue_title, troubles} from './queues.js';

/* A pattern has at most 256 bytes. */
const PATTERN_CHARACTERS = 60;
const PREVIEW_CHARACTERS = 300;

function ask_to_purge({queue, mount_point}, title, n, then) {
	ask_first({title: `Purge ${title}${mount_point ? ' in ' + mount_point : ''}?`, action: 'Purge', is_harmful: true, then,
		text: `Its ${count(n, 'message')} will be lost, and any that arrive until you confirm. Subscriptions and messages in flight stay.`,
		run: () => change('queue-purge', {queue, mount_point}), done: (answer) => count(sum(answer.of('purged'), 'purged'), 'message') + ' purged.'});
}

const shorten = (text) => text.length > PREVIEW_CHARACTERS ? text.slice(0, PREVIEW_CHARACTERS) + ' …' : text;
export const PAYLOAD = {title: 'Payload', kind: 'text.code.soft.bare', get: (line) => has_value(line) && shorten(preview(line))};

const messages = (answer) => section('First messages', null, errors(answer), h('div.card.list.messages', table([
	{title: 'Topic', kind: 'main.code', get: (line) => line.topic},
	PAYLOAD, NODE,
	{title: 'QoS', kind: 'number', get: (line) => String(line.qos)},
	{title: 'Size', kind: 'number', get: (line) => bytes(line.payload_bytes)},
	{title: 'Expires', get: ({state, expires_after_s: s}) => state === 'expired' ? pill('warn', 'expired') : s != null && 'in ' + duration(s)},
], answer.of('queued'), answer.errors.length ? 'The messages could not be loaded.' : 'No messages waiting to be sent. In-flight messages are not shown.')));

/* A group may have a queue on each node. */
export function show({queue = '', mount_point}, signal) {
	const top = h('div.loads'), first = h('div'), start = [...queue].slice(0, PATTERN_CHARACTERS).join('');
	const updates = [
		poll(signal, 3000, async () => {
			const answer = await ask('queues', {queue: start === queue ? queue : start + '*', count: 500});
			const lines = answer.of('queue').filter((line) => line.queue === queue && line.mount_point === mount_point);
			const title = queue_title(lines[0] ?? {queue});
			const purge = () => ask_to_purge({queue, mount_point}, title, sum(lines, 'messages'), () => updates.forEach((update) => update()));
			patch(top, heading(h('span.name', title), mount_point && 'in ' + mount_point,
				lines[0]?.kind === 'session' && h('a.button', {href: link('client', {id: queue})}, 'Client'),
				may('change') && sum(lines, 'messages') > 0 && button('Purge', purge)),
			h('div.stack', troubles(answer, lines), lines.map((line) => h('div.card', facts({Type: line.kind === 'group' ? 'shared subscription group' : line.kind,
				...Object.fromEntries(FIGURES.map(({title, get}) => [title, get(line)])),
				Dropped: number(line.dropped)})))));
		}),
		poll(signal, 10000, async () => patch(first, messages(await ask('queue-show', {queue, mount_point, values: may('payloads')}))))];
	return [h('a.back', {href: link('queues')}, '← Queues'), top, first];
}
