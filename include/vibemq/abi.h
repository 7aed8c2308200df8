/* SPDX-License-Identifier: Apache-2.0 */
/* abi.h - the version of the binary interface between the broker and its plugins */
#pragma once

/*
 * The version of the structs and functions in these headers. The broker refuses a plugin that was
 * compiled with another version, and the error message names both. The version is raised when a
 * plugin that was compiled before a change would no longer work after it.
 *
 * Version 5 (not released)
 *	2026-12-17:
 *	VmqThrottle replaces VmqHeld: the broker itself chooses which publishers to throttle.
 *	vmq_retained_scan_new(), _part() and _free() replace vmq_retained_foreach().
 *	vmq_retained_part() and vmq_retained_sums() added.
 *	VmqDraft.repeat, a VmqRepeat, replaces VmqDraft.repeated.
 *	VmqLogLimit and vmq_log_limit_allows() replace VmqLogGate and vmq_log_gate().
 *	vmq_log_limited() and vmq_error_limited(), vmq_warn_limited(), vmq_info_limited() added.
 *	vmq_str_hash(), vmq_bytes_hash() and vmq_bytes() added.
 *	VmqHooks.on_check added.
 *	vmq_tls_new_with_keys(), vmq_stream_start_tls() and vmq_stream_get_key_name() added.
 *	vmq_client_is_certified() added.
 *	VmqConnect.kept and .forget renamed to .plugin_data and .free_plugin_data.
 *	2026-12-23:
 *	vmq_client_get_listener(), vmq_has_listener() and vmq_checks_all() added.
 *	journal.h added: vmq_journal_replay(), _begins_round(), _open(), _set_full(), _copied(),
 *	_mark() and _is_safe().
 *	vmq_journal_exists(), vmq_journal_watch_new() and _free() added.
 *	vmq_sink_keep(), _accept(), _number(), _done() and _note(), VmqSinkOps.get_message and VmqHooks.on_restore added.
 *	VmqConnect.client_data, .free_client_data and .valid_ms, VmqAccess.client_data and .has_lost_data added.
 *	VmqHooks.on_claim, vmq_ticket_take_over() and vmq_retained_newest() added.
 *	group.h added: vmq_group_count(), _set_members(), _name(), _deliver() and _deliver_new().
 *	VmqDraft.group and .n_refusals, vmq_msg_new(), vmq_msg_get_group() and _get_refusals() added.
 *	VmqHooks.on_group_changed and vmq_has_plain_interest() added.
 *	VmqHooks.on_clients_closed and vmq_sessions_foreach() added.
 *	move.h added: vmq_client_worker(), vmq_session_leave(), _leave_again(), _end(), _pack(), _arrive(),
 *	_arrive_again(), _note(), _add(), _give() and _end_move().
 *	VmqDraft.is_will and vmq_msg_is_will() added.
 *	vmq_sink_send(), vmq_sink_send_kept() and vmq_stop_is_requested() added.
 *	vmq_journal_follow(), _follow_begin(), _follow_end(), _follow_safe() and _restore() added, and
 *	VmqJournalCopy.
 *	2026-12-24:
 *	vmq_journal_replay_again() added.
 *	control.h added: vmq_commands_add(), vmq_answer_*(), vmq_request_get(), vmq_ask_*() and
 *	vmq_set_other_nodes().
 *	vmq_stream_connect_inside(), vmq_tls_new_for_server() and VmqTlsServer added.
 *	VmqHooks.on_choose_node and vmq_choose_node() added.
 *	http.h added: vmq_http_parse(), _next_field(), _has_token(), _equals() and _equals_fold().
 *	VmqDraft.has_copy and vmq_set_copy_prefix() added.
 *	VmqMoveOps.each_kept and VmqAccess.is_question added.
 *	2026-12-25:
 *	vmq_journal_is_full() and vmq_set_cut_off() added.
 *	vmq_journal_read_others() and VmqJournalOps.read_others take the name of a node.
 *
 * Version 4 (not released)
 *	2026-12-17:
 *	VmqDraft.repeated added.
 *	VmqDraft.origin is the node that a message was published to, not the one that sent it last.
 *
 * Version 3 (not released)
 *	2026-11-30:
 *	VmqHeld replaces vmq_publisher_hold() and vmq_publisher_release().
 *
 * Version 2 (not released)
 *	2026-11-27:
 *	The first version of these headers.
 */
#define VMQ_ABI_VERSION 5u

/* Makes a symbol visible outside its shared object; all others are hidden. */
#define VMQ_EXPORT __attribute__((visibility("default")))
