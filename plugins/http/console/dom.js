/* SPDX-License-Identifier: Apache-2.0 */
/* dom.js - makes and renews elements. A text is only ever text: nothing here parses HTML. */

const SVG = new Set(['svg', 'path', 'circle', 'text', 'title']);

const present = (children) => children.flat(Infinity).filter((child) => child != null && child !== false);

/* These characters change the direction of the text behind them, so that one name could pass for another. */
const DIRECTIONAL = /\p{Bidi_Control}/gu;
const reveal = (text) => typeof text === 'string' ? text.replace(DIRECTIONAL, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0')) : text;

/* h('a.button.small', {href, onclick}, 'text', …). The attributes may be left out; `key` is for patch(). */
export function h(selector, ...children) {
	const [tag, ...classes] = selector.split('.');
	const element = SVG.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
	const attributes = children[0]?.constructor === Object ? children.shift() : {};
	for (const [name, value] of Object.entries(attributes)) {
		if (name === 'key' || name.startsWith('on'))
			element[name] = value;
		else if (value != null && value !== false)
			element.setAttribute(name, value === true ? '' : name === 'title' ? reveal(value) : value);
	}
	for (const name of classes.filter(Boolean))
		element.classList.add(name);
	/* The text of a textarea is its value, which is sent back. */
	element.append(...tag === 'textarea' ? present(children) : present(children).map(reveal));
	return element;
}

function renew(old, next) {
	if (old.nodeType === Node.TEXT_NODE) {
		if (old.data !== next.data)
			old.data = next.data;
		return;
	}
	for (const name of old.getAttributeNames())
		if (!next.hasAttribute(name))
			old.removeAttribute(name);
	for (const {name, value} of next.attributes)
		if (old.getAttribute(name) !== value)
			old.setAttribute(name, value);
	old.onclick = next.onclick;
	old.onrenew = next.onrenew;
	patch(old, [...next.childNodes]);
	old.onrenew?.(old);
}

/*
 * Gives an element these children, and keeps those that it has where it can: so the focus and selected text outlast
 * an update. An element with another `key` is replaced; one that is kept is passed to its `onrenew`. Not for inputs.
 */
export function patch(parent, ...children) {
	const wanted = present(children).map((child) => child instanceof Node ? child : new Text(reveal(child)));
	const had = [...parent.childNodes];
	wanted.forEach((next, i) => {
		if (!had[i])
			parent.append(next);
		else if (had[i].nodeName === next.nodeName && had[i].key === next.key)
			renew(had[i], next);
		else
			had[i].replaceWith(next);
	});
	for (const old of had.slice(wanted.length))
		old.remove();
}
