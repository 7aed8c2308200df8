/* SPDX-License-Identifier: Apache-2.0 */
/* login.js - asks for a user and a password, or for a token, and changes the user's own password */
import {add_proof, change_password, me, post, set_token} from './api.js';
import {ask_first} from './dialogs.js';
import {h} from './dom.js';
import {field, form, note} from './parts.js';

export function use_token(token) {
	set_token(token);
	location.reload();
}

async function log_in(values, element) {
	const submit = element.querySelector('button');
	submit.textContent = 'Signing in…';
	try {
		const {token, proof} = await post('login', values);
		add_proof(proof);
		use_token(token);
	} finally {
		submit.textContent = 'Sign in';
	}
}

const secret = (label, name, autocomplete) => field(label, name, {type: 'password', required: true, autocomplete});

/* The hidden name tells a password manager whose password this is. */
export const ask_for_password = () => ask_first({title: 'Change your password', action: 'Change',
	text: 'You stay signed in here, and are signed out everywhere else. MQTT clients of this user need the new password, too.',
	fields: [h('input', {hidden: true, autocomplete: 'username', value: me.user}), secret('Old password', 'old_password', 'current-password'),
		secret('New password', 'password', 'new-password'), secret('Repeat the new password', 'again', 'new-password')],
	async run({again, ...values}) {
		if (again !== values.password)
			throw new Error('The two new passwords differ.');
		const {warnings} = await change_password(values);
		return {of: () => warnings.map((warning) => ({warning}))};
	},
	done: () => 'Your password was changed.'});

export const login_card = (problem) => h(
	'div.card.stack.login', h('h1', 'vibemq'), problem && note('bad', problem),
	!isSecureContext && note('warn', 'This connection is not encrypted, so others on the network can read what you enter.'),
	form('stack.by-password', log_in,
		field('User', 'user', {required: true, autocomplete: 'username'}),
		field('Password', 'password', {type: 'password', required: true, autocomplete: 'current-password'}),
		h('button.primary', 'Sign in'),
		h('small.soft', 'No user yet? On the broker, run ', h('code', "vibemqctl user add NAME --roles ''"), ' and then ',
			h('code', "vibemqctl user console NAME --rights read"), '. This needs the plugin auth.')),
	form('stack.by-token', ({token}) => use_token(token.trim()),
		field('Or an API token', 'token', {type: 'password', required: true,
			hint: 'An API token from your administrator. Tokens are set in the configuration of the HTTP plugin.'}),
		h('button', 'Use the token')));
