/* SPDX-License-Identifier: Apache-2.0 */
/* publish.js - the page that publishes a message */
import {change, link, may} from './api.js';
import {h, patch} from './dom.js';
import {bytes, clock} from './format.js';
import {field, form, heading, note, pill, section, table} from './parts.js';

const KEPT = 10;

/* Also while other pages are shown. */
let published = [];

export function show({topic}) {
	const head = heading('Publish', 'The broker itself sends the message, so no access rule applies.');
	if (!may('change'))
		return [ head, note('idle', 'Publishing needs the right “change”.') ];
	const earlier = h('div');
	const draw = () => patch(earlier, published.length > 0 && section('Published from here', null, h('div.card.list', table([
		{title: 'Topic', kind: 'main.code', get: (line) => h('a', {href: link('topics', {topic: line.topic})}, line.topic)},
		{title: 'Result', kind: 'bare', get: (line) => line.retained ? pill('good', 'retained') :
			line.has_subscribers ? pill('good', 'has subscribers') : pill('warn', 'no subscribers')},
		{title: 'QoS', kind: 'number', get: (line) => String(line.qos)},
		{title: 'Size', kind: 'number', get: (line) => bytes(line.payload_bytes)},
		{title: 'Time', kind: 'soft.bare.number', get: (line) => clock(line.at_ms).slice(0, 8)},
	], published))));
	async function submit(values) {
		const [line] = (await change('publish', values)).of('published');
		published = [{...line, retained: line.retained && line.payload_bytes > 0, at_ms: Date.now()}, ...published].slice(0, KEPT);
		draw();
	}
	draw();
	return [head, form('card.stack', submit,
		field('Topic', 'topic', {value: topic, required: true, class: 'code', placeholder: 'home/kitchen/light/set'}),
		field('Payload', 'payload', {rows: 7, class: 'code', hint: 'Text. An empty message that is retained clears the topic.'}),
		h('div.inline', field('QoS', 'qos', {choices: {0: '0 – at most once', 1: '1 – at least once', 2: '2 – exactly once'}}),
			field('Retain', 'retain', {type: 'checkbox', value: 'true'}), h('button.primary', 'Publish'))), earlier];
}
