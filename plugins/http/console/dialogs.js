/* SPDX-License-Identifier: Apache-2.0 */
/* dialogs.js - asks before a change, and says afterwards what has happened */
import {h} from './dom.js';
import {button, form, note} from './parts.js';
import {explain} from './remedy.js';

const TOAST_MS = 6000;

export function toast(level, text) {
	const element = h('p.toast.' + level, {onclick: () => element.remove()}, text);
	document.getElementById('toasts').append(element);
	if (level === 'good')
		setTimeout(() => element.remove(), TOAST_MS);
}

/* tell(level, text) shows the result. navigator.clipboard exists only with HTTPS or on localhost. */
export async function copy(text, tell = toast) {
	const on_copy = (event) => (event.clipboardData.setData('text/plain', text), event.preventDefault());
	document.addEventListener('copy', on_copy);
	const is_done = document.execCommand('copy');
	document.removeEventListener('copy', on_copy);
	if (is_done || await navigator.clipboard?.writeText(text).then(() => true, () => false))
		tell('good', 'Copied.');
	else
		tell('warn', 'The browser does not allow copying. Select the text instead.');
}

/* The secret leaves the page when the dialog is closed. */
export function show_secret(title, secret) {
	/* A toast would lie behind the dialog. */
	const result = h('div', {role: 'status'}), tell = (level, text) => result.replaceChildren(note(level, text));
	const dialog = h('dialog.card', {onclose: () => dialog.remove()}, form('stack', () => dialog.close(),
		h('h2.name', title), h('p.soft', 'Copy it now. It cannot be shown again.'), h('div.secret', h('code', secret), result),
		h('footer', button('Copy', () => copy(secret, tell)), h('button.primary', 'Done'))));
	document.body.append(dialog);
	dialog.showModal();
}

/**
 * run(values) makes the change, and returns the answer, or null if there is nothing to change. done(answer) returns a
 * text about it. The dialog stays open if run() throws.
 * @param {{title: string, text?: any, fields?: any, action: string, is_harmful?: boolean, run: Function, done: Function,
 *	then?: Function}} dialog
 */
export function ask_first({title, text, fields, action, is_harmful, run, done, then}) {
	async function submit(values) {
		const answer = await run(values);
		dialog.close();
		toast('good', done(answer, values));
		for (const line of answer?.of('warning') ?? [])
			toast('warn', explain(line.warning, Object.values(values)));
		then?.();
	}
	const dialog = h('dialog.card', {onclose: () => dialog.remove()}, form('stack', submit,
		h('h2.name', title), text && h('p.soft', text), fields,
		h('footer', button('Cancel', () => dialog.close()), h(is_harmful ? 'button.harmful' : 'button.primary', action))));
	document.body.append(dialog);
	dialog.showModal();
}
