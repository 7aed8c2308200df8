/* SPDX-License-Identifier: Apache-2.0 */
/* branch.js - one open level of the tree of topics: a page of its retained messages, merged with its live traffic */
import {ask, may} from './api.js';
import {by, sum} from './format.js';
import {Paging} from './paging.js';

/* Retained messages are counted by visiting them, so they are asked for seldom. What changes comes as traffic. */
const RETAINED_MS = 10000;
const RETAINED_PAUSE = 50;

/* So many values are kept of each topic on the page, for the start of its chart. */
const MAX_SEEN = 30;

/* Each worker of each node reports what its own clients have published. Undefined: none has a message. */
export function merge_traffic(lines) {
	const own = lines.filter((line) => line.messages);
	const last = own.reduce((a, b) => b.at_ms > a.at_ms ? b : a, own[0]);
	return last && {...last, messages: sum(own, 'messages'), per_minute: sum(own, 'per_minute')};
}

function merge_topic(lines) {
	const stored = lines.find((line) => line.type === 'topic'), live = lines.filter((line) => line.type === 'traffic');
	return {
		topic: lines[0].topic, key: lines[0].key,
		retained: stored?.payload_bytes ? stored : undefined,
		live: merge_traffic(live),
		per_minute: sum(live, 'branch_per_minute'),
		below: Math.max((stored?.below || 0) + sum(live, 'unretained_below'), ...live.map((line) => line.below)),
		/* Several workers, and the retained messages, may have the same topics. */
		is_estimate: live.filter((line) => line.unretained_below).length + Boolean(stored?.below) > 1,
	};
}

export class Branch {
	/* `topic` is undefined for the first level. With a `text`, the rows are topics of any level. */
	constructor(topic, text) {
		this.topic = topic;
		this.text = text;
		this.paging = new Paging(50);
		this.open = new Map();          /* the children that are open, by topic */
		this.page = null;               /* nothing has come yet */
		this.forget_retained();
	}

	forget_retained() {
		this.stored = null;
		for (const child of this.open.values())
			child.forget_retained();
	}

	async ask_retained(command, values) {
		const started = performance.now();
		if (this.stored && this.stored.after === this.paging.after && started < this.stored.until)
			return this.stored.answer;
		const stored = this.stored = {after: this.paging.after, until: 0};
		stored.answer = await ask(command, values);
		stored.until = performance.now() + Math.max(RETAINED_MS, RETAINED_PAUSE * (performance.now() - started));
		return stored.answer;
	}

	/* Also updates the open children that are on the page. */
	async update() {
		const values = {branch: this.topic, text: this.text, after: this.paging.after, count: this.paging.count, values: may('payloads')};
		const live = await ask('traffic', values), stored = await this.ask_retained('topics', values);
		const topics = new Map();
		for (const line of [...stored.of('topic'), ...live.of('traffic')])
			topics.set(line.topic, [...topics.get(line.topic) || [], line]);
		this.answers = [stored, live];
		this.left_out = sum(live.of('page'), 'left_out');
		const before = new Map(this.page?.rows.map((row) => [row.topic, row.seen]));
		this.page = this.paging.merge([...topics.values()].map(merge_topic), [...stored.of('page'), ...live.of('page')]);
		for (const row of this.page.rows) {
			const seen = before.get(row.topic) ?? [];
			row.seen = row.live && row.live.messages !== seen[0]?.messages ? [row.live, ...seen].slice(0, MAX_SEEN) : seen;
		}
		for (const row of this.page.rows)
			await this.open.get(row.topic)?.update();
	}

	toggle(topic) {
		if (!this.open.delete(topic))
			this.open.set(topic, new Branch(topic));
	}

	/* Opens the levels above a topic. */
	reveal(topic) {
		let branch = this;
		for (let end = topic.indexOf('/'); end >= 0; end = topic.indexOf('/', end + 1)) {
			branch.toggle(topic.slice(0, end));
			branch = branch.open.get(topic.slice(0, end));
		}
	}
}

/* The retained messages that match the filter in `text`. The command has no pages, so each request begins with the first message. */
export class RetainedList extends Branch {
	async update() {
		const first = this.paging.keys.length * this.paging.count;
		const answer = await this.ask_retained('retained', {filter: this.text, limit: first + this.paging.count + 1, values: may('payloads')});
		this.answers = [answer];
		this.page = this.paging.cut(answer.of('retained').slice(first).map((line) => ({topic: line.topic, retained: line, per_minute: 0})), (row) => row.topic);
		this.page.rows.sort(by('topic'));
	}
}
