/* SPDX-License-Identifier: Apache-2.0 */
/* topic.js - one topic beside the tree: its last messages, a chart of their numbers, and its subscribers */
import {ask, change, link, may} from './api.js';
import {merge_traffic} from './branch.js';
import {chart} from './chart.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {export_link, export_names, find_match, read_settings} from './export_settings.js';
import {by, clock, count, duration, number, rate} from './format.js';
import {draw_message, panel, show_message} from './message.js';
import {button, client_link, errors, field} from './parts.js';
import {numbers, preview} from './payload.js';
import {poll} from './poll.js';
import {explain} from './remedy.js';

/* At most one is taken in a second. */
const MAX_SAMPLES = 300;
const MAX_RECENT = 10;
const MAX_SUBSCRIBERS = 20;

function ask_to_clear(topic, has_own, then) {
	ask_first({title: `Clear the retained ${has_own ? 'message of' : 'messages below'} ${topic}?`, action: 'Clear', is_harmful: true, then,
		text: 'This is done on all nodes, and cannot be undone. Subscribers get an empty message.',
		fields: has_own && field('Also clear all topics below it', 'below', {type: 'checkbox'}),
		run: ({below}) => change('retained', {filter: topic + (below || !has_own ? '/#' : ''), clear: true}),
		done: (answer) => count(answer.of('retained').length, 'retained message') + ' cleared.'});
}

function draw_chart(view) {
	const paths = [...view.samples.at(-1)?.numbers.keys() || []];
	if (!paths.length)
		return null;
	const path = paths.includes(view.path) ? view.path : paths[0];
	const samples = view.samples.filter((sample) => sample.numbers.has(path)), values = samples.map((sample) => sample.numbers.get(path));
	const least = Math.min(...values), most = Math.max(...values);
	const pick = (one) => () => {
		view.path = one;
		view.redraw();
	};
	return h('div.series',
		paths[0] !== '' && h('div.chips', paths.map((one) => h('button.chip', {'aria-pressed': String(one === path), onclick: pick(one)}, one))),
		chart(samples.map((sample, i) => [(performance.now() - sample.at_ms) / 1000, values[i]]), 'accent'),
		samples.length > 1 && h('small.soft', `from ${least} to ${most}`));
}

/* The values that the broker knows or the tree has `seen`, the oldest first. The broker's clock may differ, so only ages count. */
function first_samples(view, seen) {
	const {live, retained, recent} = view;
	const sample = (line, ago_ms) => ({messages: live?.messages || 0, at_ms: performance.now() - ago_ms, numbers: numbers(line), is_stored: line === retained});
	const known = live ? [live, ...recent.filter((line) => line.at_ms <= live.at_ms + 1).slice(1)] : [];
	const lines = [...known, ...seen.filter((line) => line.messages <= live?.messages - known.length)];
	const samples = lines.map((line) => sample(line, 1000 * live.ago_s + Math.max(0, live.at_ms - line.at_ms))).reverse();
	const stored = retained && !lines.some((line) => line.value === retained.value) && sample(retained, 1000 * (retained.ago_s ?? 0));
	return stored ? [{...stored, at_ms: Math.min(stored.at_ms, samples[0]?.at_ms ?? Infinity)}, ...samples] : samples;
}

const draw_recent = (lines, open) => lines.length > 1 && [h('h3', 'Last messages'), h('ul.lines.recent', lines.map((line, i) =>
	h('li', h('button', {onclick: () => open(line, lines[i + 1])},
		h('small.soft', clock(line.at_ms).slice(0, 8)), h('span.value', preview(line)), h('small.soft', 'QoS ' + line.qos)))))];

/** @type {(answer: import('./export_settings.js').Answer, topic: string) => Record<string, any>[]} */
const find_exports = (answer, topic) => export_names(answer).map((name) => read_settings(answer, name, undefined))
	.map((one) => ({...one, filter: find_match(one.topics, topic), excluded: find_match(one.exclude, topic)})).filter((one) => one.filter);

/** @type {(exports: Record<string, any>[]) => any} */
const draw_exports = (exports) => exports.length > 0 && [h('h3', 'Exports'), h('ul.lines.exported', exports.map((one) =>
	h('li', export_link(one.export), h('span.value', {title: one.excluded ?? one.filter}, one.excluded ?? one.filter),
		h('small.soft', one.excluded ? 'excluded' : one.has_query ? 'its query may skip it' : 'exported'))))];

function draw_subscribers(answer, exports) {
	const lines = answer.of('subscription').sort(by('client'));
	return [h('h3', 'Subscribers'), errors(answer), h('ul.lines.subscribers',
		lines.slice(0, MAX_SUBSCRIBERS).map((line) =>
			h('li', client_link(line.client), h('span.value', {title: line.filter}, line.filter), h('small.soft', 'QoS ' + line.qos))),
		!answer.lines.length && h('li.soft', exports.some((one) => !one.excluded) ? 'Only exports receive this topic.' : 'No subscription matches this topic.'),
		answer.lines.length > MAX_SUBSCRIBERS && h('li.soft', explain('There are more; `vibemqctl subscriptions --topic TOPIC` lists all.')))];
}

function draw(view, {topic, open, on_cleared}) {
	const {live, retained} = view, last = live || retained;
	const is_same = retained && last.payload_bytes === retained.payload_bytes && last.value === retained.value &&
		last.value_base64 === retained.value_base64;
	return [
		errors(...view.answers),
		last ? draw_message(last, view, live && {Rate: rate(live.per_minute), Messages: number(live.messages)}) :
			h('p.soft', 'No message has been published to this exact topic since you opened the page.'),
		draw_chart(view),
		retained && live && (is_same ? h('small.soft', 'This message is retained.') : [h('h3', 'Retained message'), draw_message(retained, view)]),
		retained?.expires_after_s != null && h('small.soft', 'The retained message expires in ', duration(retained.expires_after_s), '.'),
		draw_recent(view.recent, open), view.subscribers && [draw_subscribers(view.subscribers, view.exports), draw_exports(view.exports)],
		h('footer',
			may('payloads') && h('a.button.small', {href: link('topics', {filter: last ? topic : topic + '/#'})}, 'Watch messages'),
			may('change') && h('a.button.small', {href: link('publish', {topic})}, 'Publish'),
			h('a.button.small', {href: link('trace', {topic: last ? topic : topic + '/#'})}, 'Trace'),
			h('a.button.small', {href: link('why', {topic})}, 'Delivery check'),
			may('change') && (retained || !last) &&
				button(retained ? 'Clear retained' : 'Clear retained below', () => ask_to_clear(topic, Boolean(retained), on_cleared), 'small'))];
}

export function show_topic(topic, signal, on_change, on_close, seen = []) {
	const body = h('div.stack.loads'), card = panel(topic, body, on_close), root = h('div', card);
	const redraw = () => view.answers && patch(body, draw(view, {topic, open, on_cleared})), view = {samples: [], redraw};
	/* One of the last messages covers the topic until it is closed. */
	function open(line, previous) {
		root.append(show_message({...line, topic}, previous, false, () => {
			root.lastChild.remove();
			card.hidden = false;
		}));
		card.hidden = true;
		root.parentElement.scrollTop = 0;
	}
	function on_cleared() {
		update();
		on_change();
	}
	const update = poll(signal, 1000, async () => {
		const values = may('payloads');
		view.answers = await Promise.all([ask('traffic', {topic, values}), ask('retained', {filter: topic, values, limit: 1}),
			ask('recent', {topic, values})]);
		view.recent = view.answers[2].of('recent').sort((a, b) => b.at_ms - a.at_ms).slice(0, MAX_RECENT);
		view.live = merge_traffic(view.answers[0].of('traffic'));
		view.retained = view.answers[1].of('retained').map((line) => ({...line, retain: true, node: null}))[0];
		const last = view.live || view.retained, messages = view.live?.messages || 0;
		/* A retained message may be days old, and would squeeze the others into a corner. */
		if (view.samples.length > MAX_RECENT && view.samples[0].is_stored)
			view.samples.shift();
		if (!view.samples.length)
			view.samples = first_samples(view, seen);
		else if (last && messages !== view.samples.at(-1)?.messages)
			view.samples = [...view.samples.slice(1 - MAX_SAMPLES), {messages, at_ms: performance.now(), numbers: numbers(last)}];
		redraw();
	});
	poll(signal, 10000, async () => {
		const [subscribers, shown] = await Promise.all([ask('subscriptions', {topic, limit: MAX_SUBSCRIBERS + 1}), ask('export-show')]);
		Object.assign(view, {subscribers, exports: find_exports(shown, topic)});
		redraw();
	});
	return root;
}
