/* SPDX-License-Identifier: Apache-2.0 */
/* topics.js - the page with the tree of topics, or with the messages of a filter. Only the branches that are open are asked for. */
import {link} from './api.js';
import {Branch, RetainedList} from './branch.js';
import {h, patch} from './dom.js';
import {number, rate} from './format.js';
import {icon} from './icons.js';
import {close_on_escape} from './message.js';
import {button, empty, errors, heading, note, search} from './parts.js';
import {preview} from './payload.js';
import {poll} from './poll.js';
import {explain} from './remedy.js';
import {show_stream} from './stream.js';
import {show_topic} from './topic.js';

function draw_row(view, branch, row) {
	const name = branch.text ? row.topic : row.topic.slice(row.topic.lastIndexOf('/') + 1);
	const message = row.live || row.retained, child = branch.open.get(row.topic), can_open = row.below > 0 && !branch.text;
	const toggle = () => view.toggle(branch, row.topic);
	function on_name() {
		if (can_open && (!child || !message))
			toggle();
		view.choose(row.topic, Boolean(message), row.seen);
	}
	return h('li', {key: row.topic},
		h('div.row', {'aria-current': row.topic === view.chosen && 'true'},
			can_open ? h('button.toggle', {'aria-expanded': String(Boolean(child)), 'aria-label': 'Open ' + name, onclick: toggle}, icon('open')) :
				h('span.toggle'),
			h('button.pick', {onclick: on_name},
				h('span.name', name || h('i.soft', 'empty level')),
				can_open && h('span.below', {title: 'Topics below it'}, row.is_estimate ? '~' : '', number(row.below)),
				h('span.value.' + (row.live?.ago_s < 2 && row.live.per_minute < 60 ? 'fresh' : ''), {key: row.live?.messages}, message && preview(message)),
				row.retained && h('span.kept', {title: 'It has a retained message'}, 'R'),
				h('span.rate', rate(row.per_minute)))),
		can_open && child && draw_branch(view, child));
}

function draw_branch(view, branch) {
	if (!branch.page)
		return h('ul', h('li.soft.loading', 'Loading …'));
	const buttons = branch.paging.buttons(branch.page, null, view.update);
	return h('ul', branch.page.rows.map((row) => draw_row(view, branch, row)), buttons && h('li', {key: null}, buttons));
}

function draw(view) {
	const root = view.found || view.root;
	if (!root.page)
		return;
	patch(view.notes, errors(...root.answers), view.filter && note('idle', 'The retained messages that match ', h('code', view.filter), '. ',
		(root.page.next || root.paging.after) && 'Each page is sorted separately. ', h('a.link', {href: link('topics', {filter: view.filter})}, 'Watch new messages')),
	root.left_out > 0 && note('warn', explain('Some topics are missing, because they are too long or too many (limits.max_traffic_bytes). Their messages are delivered.')));
	patch(view.tree, root.page.rows.length || root.paging.after ? draw_branch(view, root) :
		empty(view.filter ? 'There are none.' : root.text ? `No topic contains “${root.text}”.` : 'Topics appear here when messages are published.'));
}

/* Returns the elements of the tree, and a function that searches it. With a `filter`, a list of its retained messages replaces the tree. */
function show_tree(topic, filter, signal) {
	const side = h('div.side'), split = h('div.split');
	let detail = new AbortController();
	const view = {
		root: new Branch(), filter, found: filter && new RetainedList(undefined, filter), tree: h('div.card.tree'), notes: h('div'),
		toggle(branch, topic) {
			branch.toggle(topic);
			draw(view);
			view.update();
		},
		/* On a phone the details cover the tree, so there they only open for a topic with a message. */
		choose(topic, is_in_front, seen) {
			view.chosen = topic || undefined;
			history.replaceState(null, '', link('topics', {topic: view.chosen, filter, retained: Boolean(filter)}));
			detail.abort();
			detail = new AbortController();
			split.classList.toggle('in-front', is_in_front);
			side.replaceChildren(topic ? show_topic(topic, detail.signal, on_cleared, () => view.choose(undefined, false), seen) :
				h('div.card.hint', empty('Select a topic to see its latest message.')));
			draw(view);
		},
		update: poll(signal, 1000, async () => {
			await (view.found || view.root).update();
			draw(view);
		}),
	};
	function on_cleared() {
		view.root.forget_retained();
		view.found?.forget_retained();
		view.update();
	}
	function on_search(text) {
		view.found = text ? new Branch(undefined, text) : null;
		view.update();
	}
	signal.addEventListener('abort', () => detail.abort());
	view.root.reveal(topic || '');
	view.choose(topic, Boolean(topic));
	split.append(view.tree, side);
	return {elements: [view.notes, split], on_search, filter};
}

export function show({topic, filter, retained}, signal) {
	const body = h('div');
	let shown = new AbortController(), tree = null;
	/* Shows the new or the retained messages of a filter, or without one the tree. */
	function open(filter, is_retained) {
		shown.abort();
		shown = new AbortController();
		tree = filter && !is_retained ? null : show_tree(topic, filter, shown.signal);
		body.replaceChildren(...tree?.elements ?? [show_stream(filter, shown.signal)]);
		toggle.textContent = filter ? 'Show the tree' : 'Watch all';
		if (!tree)
			history.replaceState(null, '', link('topics', {filter}));
	}
	/* No topic has a wildcard, so a text with one is a filter. */
	function on_search(text) {
		const is_filter = /[+#]/.test(text ?? '');
		if (!signal.aborted && (is_filter || !tree || tree.filter))
			open(is_filter && text);
		tree?.on_search(text);
	}
	const input = search('Find a topic, or watch sensors/#', filter, on_search), toggle = button('', () => on_search(input.value = tree && !tree.filter ? '#' : ''));
	signal.addEventListener('abort', () => shown.abort());
	addEventListener('keydown', close_on_escape, {signal});
	open(filter, Boolean(retained));
	return [heading('Topics', 'Retained messages, and what is published while you watch.', input, toggle), body];
}
