/* SPDX-License-Identifier: Apache-2.0 */
/* stream.js - the live list of messages on the page Topics */
import {describe, link} from './api.js';
import {h, patch} from './dom.js';
import {clock, count, number} from './format.js';
import {show_message} from './message.js';
import {MessageLog, is_cut} from './message_log.js';
import {button, empty, note, pill, search} from './parts.js';
import {preview} from './payload.js';

const PAGE_ROWS = 100;
const DRAW_MS = 250;

/* The rows stand still for this time after the pointer has moved over them, so that a click opens the one that was meant. */
const HOLD_MS = 3000;

const STATES = {connecting: 'idle', live: 'good', paused: 'warn', reconnecting: 'bad', refused: 'bad'};

const draw_row = (message, is_chosen, onclick) => h('li', h('button.entry', {onclick, 'aria-current': is_chosen && 'true'},
	h('time.soft', clock(message.at_ms)),
	h('span.name.code', {title: message.topic}, message.topic),
	h('span.flags', is_cut(message) && h('span.below', 'cut'), message.will && h('span.below', 'will'),
		message.retain && h('span.kept', {title: 'Published with the retain flag'}, 'R'), h('small.soft', 'QoS ' + message.qos)),
	h('span.sender', {title: message.client}, message.client ?? h('i.soft', 'the broker')),
	h('span.value', preview(message))));

const summarize = (log) => [
	count(log.n_received, 'message'),
	log.n_received > log.messages.length && `the last ${number(log.messages.length)} are kept`,
	log.n_left_out > 0 && `${number(log.n_left_out)} more left out, as they came too fast`,
	log.n_cut > 0 && `${number(log.n_cut)} cut`,
	log.n_interruptions > 0 && count(log.n_interruptions, 'interruption') + ', in which messages may be missing'].filter(Boolean).join(' · ');

function download(messages) {
	const href = URL.createObjectURL(new Blob(messages.map((message) => JSON.stringify(message) + '\n').reverse()));
	h('a', {href, download: 'messages.jsonl'}).click();
	setTimeout(() => URL.revokeObjectURL(href), 60000);
}

/* The last list is still there after a visit to another page. */
let last_log = null;

export function show_stream(filter, signal) {
	const log = last_log = last_log?.filter === filter ? last_log : new MessageLog(filter);
	const notes = h('div'), status = h('p.status'), list = h('div'), side = h('div.side');
	/* While the list is paused or held, it keeps `shown`, and the log goes on. */
	let shown = [], is_paused = false, held_until = 0, pattern = null, chosen = null, first = 0, timer = null;
	let uses_keyboard = false;
	const get_found = () => shown.filter(({topic, client, value}) => !pattern || [topic, client, value].some((text) => pattern.test(text ?? '')));

	function draw() {
		if (log.state === 'forbidden')
			return root.replaceChildren(note('idle', 'Watching messages needs the right “payloads”.'));
		const has_focus = uses_keyboard && (list.contains(document.activeElement) || side.contains(document.activeElement));
		const is_held = !is_paused && (has_focus || performance.now() < held_until);
		if (is_held)
			draw_soon();
		else if (!is_paused)
			shown = [...log.messages];
		const found = get_found(), state = (is_paused || is_held) && log.state === 'live' ? 'paused' : log.state;
		pause.textContent = is_paused ? 'Resume' : 'Pause';
		split.hidden = log.state === 'refused' && !log.n_received;
		patch(notes, [...new Set([...log.errors.values()].map((line) => line.code || state !== 'refused' ? describe(line) : line.error))].map((text) => note('bad', text)));
		patch(status, pill(STATES[state], state), ' ', h('small.soft', is_held && has_focus && 'until the focus leaves the list · ',
			pattern && `${number(found.length)} found · `, summarize(log)));
		patch(list, h('ul.entries', found.slice(first, first + PAGE_ROWS).map((one) => draw_row(one, one === chosen, () => choose(one)))),
			!found.length && empty(pattern ? 'No message in the list contains this text.' :
				'Waiting for messages. Those that were retained earlier are under “Retained”, and denied ones on the Overview.'),
			found.length > PAGE_ROWS && h('div.pager', h('span.soft', `From ${number(first + 1)} of ${number(found.length)}`),
				first > 0 && button('Newer', () => turn_page(-1), 'small'), first + PAGE_ROWS < found.length && button('Older', () => turn_page(1), 'small')));
	}
	function draw_soon() {
		timer = timer ?? setTimeout(() => {
			timer = null;
			draw();
		}, DRAW_MS);
	}
	function turn_page(step) {
		is_paused = true;
		first += step * PAGE_ROWS;
		draw();
		scrollTo(0, 0);
	}
	function choose(message) {
		const previous = message && shown.slice(shown.indexOf(message) + 1).find((other) => other.topic === message.topic);
		chosen = message;
		split.classList.toggle('in-front', Boolean(message));
		side.replaceChildren(message ? show_message(message, previous, log.n_left_out + log.n_interruptions > 0, () => choose(null)) :
			h('div.card.hint', empty('Select a message to see its details.')));
		/* A closed panel first returns the focus to its row, which holds the list. */
		queueMicrotask(draw);
	}
	/* Returns a handler that makes a change, and shows the first page. */
	const from_top = (change) => (value) => {
		change(value);
		first = held_until = 0;
		draw();
	};
	const pause = button('Pause', from_top(() => is_paused = !is_paused));
	const split = h('div.split', h('div.card.tree.stream', h('div.tools',
		search('Search the list', null, from_top((text) => pattern = text && new RegExp(text.replace(/[^\w\s]/g, '\\$&'), 'i'))),
		pause, button('Clear', from_top(() => (log.clear(), shown = []))), button('Download', () => download(get_found())),
		h('a.button', {href: link('topics', {filter: filter.replace(/^\$share\/[^/]*\//, ''), retained: true})}, 'Retained')), status, list), side);
	const root = h('div', notes, split);
	list.onpointermove = list.onpointerdown = () => void (held_until = shown.length && performance.now() + HOLD_MS);
	list.onmouseleave = () => held_until = 0;
	split.addEventListener('focusin', ({target}) => uses_keyboard = target.matches(':focus-visible'));
	split.onpointerdown = () => void (uses_keyboard = false);
	log.run(signal, draw_soon);
	choose(null);
	return root;
}
