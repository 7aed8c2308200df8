/* SPDX-License-Identifier: Apache-2.0 */
/* trial.js - takes sample messages of an export, and has the broker run a query on each of them */
import {ask, change, describe_in_form} from './api.js';
import {find_match} from './export_settings.js';
import {MessageLog, is_cut} from './message_log.js';

/** @typedef {import('./export_settings.js').Line} Line */
/** @typedef {{message: Line, is_tried?: boolean, answer?: import('./export_settings.js').Answer, error?: string}} Sample */

export const MAX_SAMPLES = 10;

export class Trial {
	/**
	 * @param {{settings: import('./export_settings.js').Settings, node?: string, is_failing?: boolean}} view
	 *	The export, the node that runs it, and whether its target fails.
	 * @param {() => void} on_change
	 */
	constructor(view, on_change) {
		this.view = view;
		this.on_change = on_change;
		/** @type {Sample[]} */
		this.samples = [];
		/** @type {string[]} Why samples may be missing. */
		this.problems = [];
		this.select = '';
		/** Why the query does not compile. */
		this.mistake = '';
		this.stream = new AbortController();
		this.is_watching = this.is_live = this.is_busy = false;
	}

	stop() {
		this.stream.abort();
		this.samples = [];
	}

	/** @param {Line[]} messages */
	add(messages) {
		this.samples = [...this.samples, ...messages.map((message) => ({message}))].slice(0, MAX_SAMPLES);
	}

	/**
	 * @param {string} source "live FILTER", "queue", "letters" or "text"
	 * @param {Line} pasted
	 */
	async collect(source, pasted) {
		const owner = '$export/' + this.view.settings.export, how = {count: MAX_SAMPLES, values: true};
		if (source === 'text')
			return this.add([pasted]);
		if (source.startsWith('live '))
			return this.watch(source.slice('live '.length));
		/* While the target is down, a short backlog is in flight as a whole. */
		const answer = await (source === 'queue' ? ask('queue-show', {queue: owner, in_flight: true, ...how}) : ask('dead-letters-show', {of: owner, ...how}));
		this.problems = answer.errors.map((error) => describe_in_form(error));
		this.add([...answer.of('queued'), ...answer.of('dead_letter')].map((line) => ({...line, qos: line.published_qos})));
	}

	/** @param {string} filter The stream is closed as soon as there are enough samples. */
	watch(filter) {
		const log = new MessageLog(filter);
		this.is_watching = true;
		log.run(this.stream.signal, () => {
			this.add(log.messages.filter(({topic}) => !find_match(this.view.settings.exclude, topic)).reverse());
			log.clear();
			this.is_live = log.state === 'live';
			this.problems = [...log.errors.values()].map((error) => describe_in_form(error));
			this.is_watching = this.samples.length < MAX_SAMPLES && !['refused', 'forbidden'].includes(log.state);
			if (!this.is_watching)
				this.stream.abort();
			this.work();
		});
	}

	/** @param {string} select Forgets the results of the last query. An empty text stands for no query. */
	async run(select) {
		this.select = select;
		this.mistake = '';
		this.samples = this.samples.map(({message}) => ({message}));
		this.work();
		/* A syntax error is shown without waiting for a message. */
		if (!this.samples.length) {
			await this.try_on({topic: 'sample'}).catch(() => null);
			this.on_change();
		}
	}

	/** @param {Line} message */
	async try_on({topic, value, value_base64, client, user, qos, retain, user_properties}) {
		const {select, view} = this;
		try {
			return await change('export-try', {export: view.settings.export, node: view.node, select,
				topic, payload: value, payload_base64: value_base64, client, user, qos, retain, user_properties});
		} catch (error) {
			if (error.argument !== 'select')
				throw error;
			if (select === this.select)
				this.mistake = error.message;
			return undefined;
		}
	}

	/* Tries one sample at a time. A late result goes to a sample that run() has replaced, and so is never shown. */
	async work() {
		this.on_change();
		const sample = this.samples.find((one) => !one.is_tried);
		if (this.is_busy || this.mistake || !sample)
			return;
		this.is_busy = sample.is_tried = true;
		if (is_cut(sample.message))
			sample.error = 'This message is too large for the console, which has only a part of it.';
		else
			sample.answer = await this.try_on(sample.message).catch((error) => void (sample.error = error.message));
		this.is_busy = false;
		this.work();
	}
}
