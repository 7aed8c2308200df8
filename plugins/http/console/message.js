/* SPDX-License-Identifier: Apache-2.0 */
/* message.js - one message of the live list: its payload, its properties, and what has changed */
import {may} from './api.js';
import {toast} from './dialogs.js';
import {difference} from './difference.js';
import {h, patch} from './dom.js';
import {bytes, clock} from './format.js';
import {is_cut} from './message_log.js';
import {button, client_link, facts, note} from './parts.js';
import {as_hex, as_text, hex, indent, is_json} from './payload.js';
import {publish_again} from './publish.js';

const FORMS = {JSON: (message) => indent(message.value), Text: as_text, Hex: as_hex};

/* navigator.clipboard exists only with HTTPS or on localhost. */
async function copy(text) {
	const on_copy = (event) => (event.clipboardData.setData('text/plain', text), event.preventDefault());
	document.addEventListener('copy', on_copy);
	const is_done = document.execCommand('copy');
	document.removeEventListener('copy', on_copy);
	if (is_done || await navigator.clipboard?.writeText(text).then(() => true, () => false))
		toast('good', 'Copied.');
	else
		toast('warn', 'The browser does not allow copying. Select the text instead.');
}

function draw_properties(message) {
	const pairs = [
		['Content Type', message.content_type], ['Payload Format', message.utf8 ? 'UTF-8' : null], ['Response Topic', message.response_topic],
		['Correlation Data', message.correlation_data_base64 ? hex(message.correlation_data_base64) : message.correlation_data],
		['Message Expiry', message.expiry_s == null ? null : message.expiry_s + ' s']].filter(([, value]) => value != null);
	const list = (title, pairs) => pairs?.length > 0 && [h('h3', title), h('dl.pairs', pairs.map(([name, value]) => [h('dt.name', name), h('dd.code', value)]))];
	return [list('Properties', pairs), list('User Properties', message.user_properties?.split(',').map((pair) => pair.split('=').map(decodeURIComponent)))];
}

/* `previous` is the message before it with the same topic, if the list has one. `has_gaps`: the list lacks some messages. */
export function show_message(message, previous, has_gaps, on_close) {
	const names = Object.keys(FORMS).filter((name) => name !== 'JSON' || is_json(message)), body = h('div');
	let form;
	function draw_payload(name) {
		form = name;
		patch(body, h('div.chips', names.map((one) => h('button.chip', {'aria-pressed': String(one === name), onclick: () => draw_payload(one)}, one))),
			h('pre.payload', {tabindex: 0, key: name}, FORMS[name](message)));
	}
	draw_payload('value' in message ? names[0] : 'Hex');
	return h('article.card.topic', h('header', h('h2.name.code', message.topic), button('Close', on_close, 'small')), h('div.stack',
		facts({Time: clock(message.at_ms), [message.will ? 'Will of' : 'Client']: message.client ? client_link(message.client) : 'the broker', User: message.user,
			Node: message.node, QoS: String(message.qos), Retain: message.retain ? 'yes' : 'no', Size: bytes(message.payload_bytes)}),
		message.value_is_cut && note('warn', 'This is only the beginning of the payload.'),
		message.header_is_cut && note('warn', 'Its topic, the names of its client or its properties are too long to be shown in full.'),
		message.payload_bytes ? body : h('p.soft', 'The message is empty.'),
		previous ? [h('h3', 'Changes ', h('span.soft', 'since ' + clock(previous.at_ms))), difference(previous, message),
			has_gaps && h('small.soft', 'The list may lack messages between these two.')] : h('small.soft', 'The list has no earlier message of this topic.'),
		draw_properties(message),
		h('footer', button('Copy payload', () => copy(form === 'Hex' ? as_hex(message) : as_text(message)), 'small'),
			button('Copy topic', () => copy(message.topic), 'small'),
			may('change') && !is_cut(message) && button('Publish', () => publish_again(message), 'small'))));
}
