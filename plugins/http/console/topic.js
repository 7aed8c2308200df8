/* SPDX-License-Identifier: Apache-2.0 */
/* topic.js - one topic beside the tree: its last value, a chart of its numbers, and its retained message */
import {ask, change, link, may} from './api.js';
import {merge_traffic} from './branch.js';
import {chart} from './chart.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {ago, bytes, count, duration, number, rate} from './format.js';
import {button, errors, facts, field} from './parts.js';
import {numbers, payload} from './payload.js';
import {poll} from './poll.js';

/* At most one is taken in a second. */
const MAX_SAMPLES = 300;

function ask_to_clear(topic, has_own, then) {
	ask_first({title: `Clear the retained ${has_own ? 'message of' : 'messages below'} ${topic}?`, action: 'Clear', is_harmful: true, then,
		text: 'This is done on all nodes, and cannot be undone. Subscribers get an empty message.',
		fields: has_own && field('Also clear all topics below it', 'below', {type: 'checkbox'}),
		run: ({below}) => change('retained', {filter: topic + (below || !has_own ? '/#' : ''), clear: true}),
		done: (answer) => count(answer.of('retained').length, 'retained message') + ' cleared.'});
}

function draw_chart(view, redraw) {
	const paths = [...view.samples.at(-1)?.numbers.keys() || []];
	if (!paths.length)
		return null;
	const path = paths.includes(view.path) ? view.path : paths[0];
	const samples = view.samples.filter((sample) => sample.numbers.has(path)), values = samples.map((sample) => sample.numbers.get(path));
	const least = Math.min(...values), most = Math.max(...values), span_ms = samples.at(-1).at_ms - samples[0].at_ms;
	const pick = (one) => () => {
		view.path = one;
		redraw();
	};
	return h('div.series',
		paths[0] !== '' && h('div.chips', paths.map((one) => h('button.chip', {'aria-pressed': String(one === path), onclick: pick(one)}, one))),
		span_ms > 0 ? [
			chart(samples.map((sample, i) => [(sample.at_ms - samples[0].at_ms) / span_ms, most > least ? (values[i] - least) / (most - least) : .5]), 'accent'),
			h('div.spread.soft', h('small', 'last ', duration(span_ms / 1000)), h('small', `from ${least} to ${most}`))] :
			h('small.soft', 'A chart begins with the next message.'));
}

function draw(view, {topic, redraw, on_cleared}) {
	const {live, retained} = view, last = live || retained;
	const is_same = retained && last.payload_bytes === retained.payload_bytes && last.value === retained.value &&
		last.value_base64 === retained.value_base64;
	return [
		errors(...view.answers),
		last ? [facts({[live ? 'Published' : 'Retained']: ago(last.ago_s), QoS: String(last.qos), Size: bytes(last.payload_bytes),
			Rate: live && rate(live.per_minute), Seen: live && number(live.messages), Node: live?.node}), payload(last)] :
			h('p.soft', 'Nothing has been published to this topic itself while you watched.'),
		draw_chart(view, redraw),
		retained && live && (is_same ? h('small.soft', 'This message is retained.') :
			[h('h3', 'Retained ', h('span.soft', ago(retained.ago_s))), payload(retained)]),
		retained?.expires_after_s != null && h('small.soft', 'The retained message expires in ', duration(retained.expires_after_s), '.'),
		h('footer',
			may('change') && h('a.button.small', {href: link('publish', {topic})}, 'Publish'),
			h('a.button.small', {href: link('trace', {topic: last ? topic : topic + '/#'})}, 'Trace'),
			h('a.button.small', {href: link('why', {topic})}, 'Why'),
			may('change') && (retained || !last) &&
				button(retained ? 'Clear retained' : 'Clear retained below', () => ask_to_clear(topic, Boolean(retained), on_cleared), 'small'))];
}

export function show_topic(topic, signal, on_change, on_close) {
	const view = {samples: []}, body = h('div.stack.loads');
	const redraw = () => patch(body, draw(view, {topic, redraw, on_cleared}));
	function on_cleared() {
		update();
		on_change();
	}
	const update = poll(signal, 1000, async () => {
		const values = may('payloads');
		view.answers = await Promise.all([ask('traffic', {topic, values}), ask('retained', {filter: topic, values, limit: 1})]);
		view.live = merge_traffic(view.answers[0].of('traffic'));
		view.retained = view.answers[1].of('retained')[0];
		const last = view.live || view.retained, messages = view.live?.messages || 0;
		if (last && messages !== view.samples.at(-1)?.messages)
			view.samples = [...view.samples.slice(1 - MAX_SAMPLES), {messages, at_ms: performance.now(), numbers: numbers(last)}];
		redraw();
	});
	return h('article.card.topic', h('header', h('h2.name.code', topic), button('Close', on_close, 'small')), body);
}
