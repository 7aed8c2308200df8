/* SPDX-License-Identifier: Apache-2.0 */
/* poll.js - asks again and again, and less often for what takes the broker long */

/* The pause after an update is this many times as long as the update, within bounds. */
const PAUSE = 5;
const MAX_PAUSE_MS = 10000;

/*
 * Calls `update` every `ms` while the page is visible, until `signal` ends it. Returns a function that asks for an
 * update at once. Two updates never overlap, so an old answer cannot replace a newer one.
 */
export function poll(signal, ms, update) {
	let timer, is_running = false, is_wanted = false;
	const report = (error) => dispatchEvent(new CustomEvent('polled', {detail: {poll: once, error}}));
	async function once() {
		clearTimeout(timer);
		is_wanted = is_running;
		if (is_running || signal.aborted)
			return;
		is_running = true;
		const started = performance.now();
		let error = null;
		await update().catch((thrown) => error = thrown);
		is_running = false;
		report(signal.aborted ? null : error);
		const pause_ms = Math.max(ms, Math.min(PAUSE * (performance.now() - started), MAX_PAUSE_MS));
		timer = setTimeout(() => document.hidden || once(), is_wanted ? 0 : pause_ms);
	}
	document.addEventListener('visibilitychange', () => document.hidden || once(), {signal});
	signal.addEventListener('abort', () => report(null));
	queueMicrotask(once);
	return once;
}
