/* SPDX-License-Identifier: Apache-2.0 */
/* console.d.ts - tells the type checker of the console's own events */
interface WindowEventMap {
	polled: CustomEvent;
}
