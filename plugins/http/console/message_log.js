/* SPDX-License-Identifier: Apache-2.0 */
/* message_log.js - the latest messages of a topic filter, as the broker streams them, in bounded memory */
import {follow, introduce, may} from './api.js';

const MAX_MESSAGES = 5000;
const MAX_CHARACTERS = 8e6;
const RECONNECT_MS = 2000;

/* The broker sends a line at least every 15 seconds. */
const SILENCE_MS = 20000;

/* Times that differ by more come from a wrong clock, so such messages are listed as they arrive. */
const MAX_SKEW_MS = 1000;

const size_of = (message) => Object.values(message).reduce((total, value) => total + (value.length ?? 0), 0);

export const is_cut = (message) => Boolean(message.value_is_cut || message.header_is_cut);

export class MessageLog {
	constructor(filter) {
		this.filter = filter;
		/** @type {'connecting' | 'live' | 'reconnecting' | 'refused' | 'forbidden'} */
		this.state = 'connecting';
		this.errors = new Map();        /* by node, until that node streams again */
		this.clear();
	}

	clear() {
		this.messages = [];             /* the newest first */
		this.n_characters = this.n_received = this.n_left_out = this.n_cut = this.n_interruptions = 0;
	}

	take(lines) {
		for (const line of lines) {
			if (line.type === 'message') {
				this.add(line);
			} else if (line.type === 'stream') {
				this.state = 'live';
				this.n_left_out += line.left_out;
				this.n_interruptions += Number(this.errors.delete(line.node));
			} else if (line.type === 'error') {
				this.errors.set(line.node, line);
			} else if (line.type === 'end' && this.state !== 'live') {
				this.state = 'refused';
			}
		}
	}

	/* Each node sends batches, so a message may belong below those of other nodes. The order of one node is kept. */
	add(message) {
		const i = this.messages.findIndex((other) => other.node === message.node || other.at_ms <= message.at_ms ||
			other.at_ms > message.at_ms + MAX_SKEW_MS);
		this.messages.splice(i < 0 ? this.messages.length : i, 0, message);
		this.n_received++;
		this.n_cut += Number(is_cut(message));
		this.n_characters += size_of(message);
		while (this.messages.length > MAX_MESSAGES || this.n_characters > MAX_CHARACTERS)
			this.n_characters -= size_of(this.messages.pop());
	}

	/* Reads one answer, until it ends, fails or falls silent. */
	async read(signal, on_change) {
		const request = new AbortController(), abort = () => request.abort();
		let timer = setTimeout(abort, SILENCE_MS);
		signal.addEventListener('abort', abort, {signal: request.signal});
		this.errors.clear();
		await follow('trace', {topic: this.filter, values: true}, request.signal, (lines) => {
			clearTimeout(timer);
			timer = setTimeout(abort, SILENCE_MS);
			this.take(lines);
			on_change();
		}).catch(() => null);
		abort();
	}

	interrupt(state) {
		this.n_interruptions += Number(this.state === 'live');
		this.state = state;
	}

	/* Calls on_change() after each change, until `signal` ends the stream or the broker refuses it. It can then be run again. */
	async run(signal, on_change) {
		this.interrupt('connecting');
		while (may('payloads')) {
			await this.read(signal, on_change);
			if (signal.aborted || this.state === 'refused')
				return;
			this.interrupt('reconnecting');
			on_change();
			await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
			/* The broker also closes the stream when the right or the login ends. */
			await introduce().catch(() => null);
			if (signal.aborted)
				return;
		}
		this.state = 'forbidden';
		this.clear();
		on_change();
	}
}
