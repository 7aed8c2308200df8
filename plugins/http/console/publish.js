/* SPDX-License-Identifier: Apache-2.0 */
/* publish.js - the page that publishes a message */
import {change, link, may} from './api.js';
import {h, patch} from './dom.js';
import {bytes, clock} from './format.js';
import {field, form, heading, note, pill, section, table} from './parts.js';
import {as_bytes} from './payload.js';

const KEPT = 10;

/* Also while other pages are shown. */
let published = [];

const PROPERTIES = ['expiry_s', 'utf8', 'content_type', 'response_topic', 'correlation_data', 'correlation_data_base64', 'user_properties'];

/* The message that fills the form when the page opens next. It is not in the address, which browsers remember. */
let draft = null;

export function publish_again(message) {
	draft = message;
	location.hash = link('publish', {topic: message.topic});
}

export function show({topic}) {
	const original = draft ?? {value: ''}, properties = Object.entries(original).filter(([name]) => PROPERTIES.includes(name));
	const is_text = original.value?.includes('\r') === false;        /* a text field would lose that character */
	draft = null;
	const head = heading('Publish', 'The broker itself sends the message, so no access rule applies.');
	if (!may('change'))
		return [ head, note('idle', 'Publishing needs the right “change”.') ];
	const earlier = h('div');
	const draw = () => patch(earlier, published.length > 0 && section('Published from here', null, h('div.card.list', table([
		{title: 'Topic', kind: 'main.code', get: (line) => h('a', {href: link('topics', {topic: line.topic})}, line.topic)},
		{title: 'Result', kind: 'bare', get: (line) => line.taken ? pill('good', 'handled by a plugin') :
			line.retained ? pill('good', 'retained') :
			line.has_subscribers ? pill('good', 'has subscribers') : pill('warn', 'no subscribers')},
		{title: 'QoS', kind: 'number', get: (line) => String(line.qos)},
		{title: 'Size', kind: 'number', get: (line) => bytes(line.payload_bytes)},
		{title: 'Time', kind: 'soft.bare.number', get: (line) => clock(line.at_ms).slice(0, 8)},
	], published))));
	async function submit({payload, encoding, with_properties, ...values}) {
		const [line] = (await change('publish', {...values, [encoding]: payload, ...with_properties && Object.fromEntries(properties)})).of('published');
		published = [{...line, retained: line.retained && line.payload_bytes > 0, at_ms: Date.now()}, ...published].slice(0, KEPT);
		draw();
	}
	draw();
	return [head, form('card.stack', submit,
		field('Topic', 'topic', {value: topic, required: true, class: 'code', placeholder: 'home/kitchen/light/set'}),
		field('Payload', 'payload', {rows: 7, class: 'code', hint: 'An empty payload with Retain deletes the topic’s retained message.',
			value: is_text ? original.value : btoa(String.fromCharCode(...as_bytes(original)))}),
		properties.length > 0 && field('With the properties of the original message', 'with_properties', {type: 'checkbox', checked: true}),
		h('div.inline', field('Payload encoding', 'encoding', {value: is_text ? 'payload' : 'payload_base64', choices: {payload: 'text', payload_base64: 'Base64'}}),
			field('QoS', 'qos', {value: String(original.qos), choices: {0: '0 – at most once', 1: '1 – at least once', 2: '2 – exactly once'}}),
			field('Retain', 'retain', {type: 'checkbox', value: 'true', checked: original.retain}), h('button.primary', 'Publish'))), earlier];
}
