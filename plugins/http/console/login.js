/* SPDX-License-Identifier: Apache-2.0 */
/* login.js - asks for a user and a password, or for a token */
import {add_proof, post, set_token} from './api.js';
import {h} from './dom.js';
import {field, form, note} from './parts.js';

export function use_token(token)
{
	set_token(token);
	location.reload();
}

async function log_in(values, element)
{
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

export const login_card = (problem) => h(
	'div.card.stack.login', h('h1', 'vibemq'), problem && note('bad', problem),
	!isSecureContext &&
		note('warn',
                     'This connection is not encrypted, so others on the network can read what you enter.'),
	form('stack.by-password', log_in,
             field('User', 'user', {required : true, autocomplete : 'username'}),
             field('Password', 'password',
                   {type : 'password', required : true, autocomplete : 'current-password'}),
             h('button.primary', 'Sign in')),
	form('stack.by-token', ({token}) => use_token(token.trim()), field('Or a token', 'token', {
		     type : 'password',
		     required : true,
		     hint : 'A line of a file that the option token_file or tokens of the plugin http names.'
	     }),
             h('button', 'Use the token')));
