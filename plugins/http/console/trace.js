/* SPDX-License-Identifier: Apache-2.0 */
/* trace.js - the page that shows packets and decisions as they happen */
import {describe_in_form, follow, link} from './api.js';
import {h, patch} from './dom.js';
import {bytes, clock, count} from './format.js';
import {NODE, client_link, field, form, heading, note, pill, table} from './parts.js';
import {plain_reason} from './presence.js';

const KEPT = 200;
const DRAW_MS = 250;
const LEVELS = {dropped: 'bad', refused: 'bad', queued: 'warn', connected: 'good', received: 'accent'};

const COLUMNS = [
	{title: 'Time', kind: 'soft.bare', get: (line) => line.at_ms && clock(line.at_ms)}, NODE,
	{title: 'Client', kind: 'text.bare', get: (line) => line.client && client_link(line.client)},
	{title: 'Event', kind: 'bare', get: (line) => line.events ? pill('warn', count(line.events, 'event') + ' left out') :
		pill(Object.hasOwn(LEVELS, line.what) ? LEVELS[line.what] : 'idle', line.what)},
	{title: 'Packet', kind: 'bare', get: (line) => line.packet && [line.packet, line.packet_id && h('span.soft', ' #' + line.packet_id)]},
	{title: 'Topic', kind: 'text.code.bare', get: (line) => line.topic ?? line.filter},
	{title: 'Details', kind: 'text.soft.bare', get: (line) =>
		[line.qos != null && 'QoS ' + line.qos, line.payload_bytes != null && bytes(line.payload_bytes), plain_reason(line.detail)].filter(Boolean).join(' · ')},
];

export function show(values, signal) {
	const list = h('div.card.list', {hidden: true}), notes = h('div'), toggle = h('button.primary', 'Start');
	let running = null, events = [], problems = new Set(), timer = null;

	function draw() {
		timer = null;
		toggle.textContent = running ? 'Stop' : 'Start';
		list.hidden = !running && !events.length;
		patch(notes, [...problems].map((text) => note('bad', text)));
		patch(list, table(COLUMNS, [...events].reverse(), 'Waiting for events …'));
	}
	function take(lines) {
		/* Each node sends its events in portions. The line about events that were left out has no time. */
		events = [...events, ...lines.filter((line) => line.type === 'trace')]
			.map((line, i, all) => ({at_ms: all[i - 1]?.at_ms ?? Date.now(), ...line})).sort((a, b) => a.at_ms - b.at_ms).slice(-KEPT);
		for (const line of lines.filter((line) => line.type === 'error'))
			problems.add(describe_in_form(line));
		timer = timer ?? setTimeout(draw, DRAW_MS);
	}
	async function run(values) {
		const own = running = new AbortController();
		events = [];
		problems = new Set();
		history.replaceState(null, '', link('trace', values));
		draw();
		await follow('trace', values, own.signal, take).catch((error) => own.signal.aborted || problems.add('The trace has ended: ' + error.message));
		running = null;
		draw();
	}
	const question = form('card.stack', (values) => void (running ? running.abort() : run(values)), h('div.inline',
		field('Clients', 'client', {value: values.client, placeholder: 'sensor-*'}),
		field('Topics', 'topic', {value: values.topic, class: 'code', placeholder: 'home/#'}), toggle));
	signal.addEventListener('abort', () => running?.abort());
	if (values.client || values.topic)
		queueMicrotask(() => question.requestSubmit());
	return [heading('Trace', `Packets and decisions as they happen, without payloads. The last ${KEPT} events are kept.`), question, notes, list];
}
