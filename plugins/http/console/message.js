/* SPDX-License-Identifier: Apache-2.0 */
/* message.js - the panel beside the tree or the stream, and a message in it: its payload, its properties, and what has changed */
import {may} from './api.js';
import {copy} from './dialogs.js';
import {difference} from './difference.js';
import {h, patch} from './dom.js';
import {ago, bytes, clock, node_name} from './format.js';
import {is_cut} from './message_log.js';
import {button, client_link, facts, note} from './parts.js';
import {as_hex, as_text, has_value, hex, indent, is_json} from './payload.js';
import {publish_again} from './publish.js';

const FORMS = {JSON: (message) => indent(message.value), Text: as_text, Hex: as_hex};

/* The first one is shown until another is chosen. */
const forms_of = (message) => is_json(message) ? ['JSON', 'Text', 'Hex'] : 'value' in message ? ['Text', 'Hex'] : ['Hex', 'Text'];

function draw_properties(message) {
	const pairs = [
		['Content Type', message.content_type], ['Payload Format', message.utf8 ? 'UTF-8' : null], ['Response Topic', message.response_topic],
		['Correlation Data', message.correlation_data_base64 ? hex(message.correlation_data_base64) : message.correlation_data],
		['Message Expiry', message.expiry_s == null ? null : message.expiry_s + ' s']].filter(([, value]) => value != null);
	const list = (title, pairs) => pairs?.length > 0 && [h('h3', title), h('dl.pairs', pairs.map(([name, value]) => [h('dt.name', name), h('dd.code', value)]))];
	return [list('Properties', pairs), list('User Properties', message.user_properties?.split(',').map((pair) => pair.split('=').map(decodeURIComponent)))];
}

function draw_payload(message, form, view) {
	if (!message.payload_bytes)
		return h('p.soft', 'The message is empty.');
	if (!has_value(message))
		return h('p.soft', 'To see payloads, you need the right “payloads”.');
	const pick = (name) => () => {
		view.form = name;
		view.redraw();
	};
	return h('div', h('div.chips', forms_of(message).map((name) => h('button.chip', {'aria-pressed': String(name === form), onclick: pick(name)}, name))),
		h('pre.payload.' + (form === 'JSON' && !isNaN(message.value) ? 'large' : ''), {tabindex: 0, key: form}, FORMS[form](message)),
		!('value' in message) && h('small.soft', 'The payload is not UTF-8 text.'));
}

/*
 * Only a message of the stream (type "message") has a client and properties. `view` keeps the `form` that was chosen for
 * the payload, and has redraw(). `more` are further facts, and `changes` stand below the payload.
 */
export function draw_message(message, view, more, changes) {
	const forms = forms_of(message), form = forms.includes(view.form) ? view.form : forms[0];
	const time = message.ago_s == null ? {Time: clock(message.at_ms)} : {[message.retain ? 'Retained' : 'Published']: ago(message.ago_s)};
	const origin = message.type === 'message' && {[message.will ? 'Last will of' : 'Client']: message.client ? client_link(message.client) : 'the broker',
		User: message.user, Retain: message.retain ? 'yes' : 'no'};
	return [facts({...time, ...origin, QoS: String(message.qos), Size: bytes(message.payload_bytes), ...more, Node: node_name(message.node)}),
		message.value_is_cut && note('warn', 'This is only the beginning of the payload.'),
		message.header_is_cut && note('warn', 'Its topic, the names of its client or its properties are too long to be shown in full.'),
		draw_payload(message, form, view), changes, draw_properties(message),
		has_value(message) && h('footer', button('Copy payload', () => copy(form === 'Hex' ? as_hex(message) : as_text(message)), 'small'),
			button('Copy topic', () => copy(message.topic), 'small'),
			may('change') && !is_cut(message) && button('Publish again', () => publish_again(message), 'small'))];
}

/* If a button opens the panel by the keyboard, it gets the focus back when the panel is closed. */
export function panel(topic, body, on_close) {
	/** @type {HTMLElement} */
	const opener = document.querySelector('button:focus-visible');
	function close() {
		on_close();
		opener?.focus();
	}
	return h('article.card.topic', {tabindex: -1}, h('header', h('h2.name.code', topic), button('Close', close, 'small.close')), body);
}

/* Escape closes the visible panel, unless it is meant for a dialog or clears a search. */
export function close_on_escape({key, target}) {
	/** @type {HTMLElement} */
	const close = document.querySelector('.topic:not([hidden]) .close');
	if (key === 'Escape' && !target.value && !document.querySelector('dialog'))
		close?.click();
}

/* A panel for a message of a list. `previous` is the one before it with the same topic, if any. `has_gaps`: the list lacks some messages. */
export function show_message(message, previous, has_gaps, on_close) {
	const changes = () => previous ? [h('h3', 'Changes ', h('span.soft', 'since ' + clock(previous.at_ms))), difference(previous, message),
		has_gaps && h('small.soft', 'Messages between these two may be missing from the list.')] : h('small.soft', 'The list has no earlier message of this topic.');
	const body = h('div.stack'), card = panel(message.topic, body, on_close);
	const view = {redraw: () => patch(body, draw_message(message, view, null, has_value(message) && changes()))};
	view.redraw();
	if (document.querySelector('button:focus-visible'))
		queueMicrotask(() => card.focus({preventScroll: true}));
	return card;
}
