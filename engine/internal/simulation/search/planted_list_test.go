package search

// foundIn names, for each planted bug, a cheap scenario that finds it. To find one for a new bug:
//
//	go test ./engine/internal/simulation/search -run PlantedAreFound -v -planted NAME -scenario SOME,OTHERS
var foundIn = []bugList{
	{"elect", `
		ack_before_sync commit_past_verified cut_late log_not_compared membership_at_commit
		own_vote_early pre_vote_changes_state vote_before_sync vote_in_memory`},
	{"resend", "cut_early"},
	{"stall", "late_completion"},
	{"sole-voter", "leader_counts_early leader_resumes only_voter_hears_nobody"},
	{"figure-eight", "old_term_by_count"},
	{"late-answer", "stale_ack"},
	{"truncate", "cut_taken_for_lost"},
	{"witness", "witness_unflushed"},
	{"witness-elect", "witness_campaigns"},
	{"few-commit", "elect_by_write_quorum"},
	{"few-elect", "commit_by_election_quorum"},
	{"shrink", `
		joint_kept joint_left_early learner_counted no_joint quorums_not_proven
		removed_leader_counts_itself removed_leader_stays`},
	{"shrink-elect", "membership_not_rolled_back"},
	{"shrink-early", "change_before_own_term"},
	{"part", "leaving_never_campaigns"},
	{"grow-witness", `
		behind_made_voter change_while_uncommitted purge_beyond_snapshot
		purge_forgets_membership`},
	{"move", "joint_elects_by_last"},
	{"replace", "joint_by_last"},
	{"snapshot", "quorum_not_checked"},
	{"late-snapshot", "snapshot_rewinds"},
	{"transfer", "transfer_for_ever"},
	{"read", "read_context_reused"},
	{"read-early", "read_before_own_commit"},
	{"read-learner", "read_by_election_quorum"},
	{"lease", "elect_ignores_lease lease_ignored transfer_unasked"},
	{"lease-early", "lease_before_own_commit"},
	{"lease-transfer", "lease_kept_on_transfer"},
	{"lease-late-answer", "lease_from_receipt"},
	{"lease-late-transfer", "transfer_late"},
	{"import", "import_follows_any_leader unused_import_stays"},
	{"import-ages", "import_awaited_for_ever"},
	{"import-replaced", "import_saved_as_committed"},
	{"restore-pair", "lives_not_compared"},
	{"restore-restart", `
		committed_floor_forgotten committed_not_told elected_without_committed
		progress_not_stored`},
	{"restore-deposed", `
		each_report_begins_epoch restored_acknowledges
		restored_confirms_reads restored_follows_deposed`},
	{"restore-leader", "longest_log_ignored"},
	{"restore-lost-term", "terms_repeat"},
	{"restore-own-vote", "own_vote_hears_nobody"},
	{"restore-hasty", "start_hears_nobody"},
	{"restore-pair-stall", "floor_from_lost_tail"},
	{"restore-winner", "restored_forgets_vote"},
	{"restore-holder", "groups_returned_votes_at_once most_reports_suffice reports_not_awaited"},
	{"restore-voter", "floor_set_late"},
	{"restore-candidate", "wins_below_floor"},
	{"restore-late", "settled_by_catching_up"},
	{"restore-denial", "denial_not_told"},
	{"host-two-lost", "silent_node_ignored"},
	{"forked", "heartbeat_stops_node"},
	{"forked-early", "answers_not_held"},
	{"reused", "ack_not_compared past_not_compared"},
	{"abandoned-later", "abandoned_log_sets_floor"},
}

// outOfReach says why the search does not find the other planted bugs of consensus and peers.
var outOfReach = []bugList{
	{"It has no state machine that is slow, hangs, or keeps its state on disk.", `
		apply_behind_campaigns apply_behind_preferred apply_behind_resumes apply_not_told
		apply_stall_ignored`},
	{"The bug costs only time, memory or disk space, which it does not measure.", `
		disk_not_checked idle_to_commit idle_to_own_flush kept_for_slow_peer not_kept_for_member
		every_winner_waits_longer slow_winner_steps_down
		transfer_before_backlog transfer_incomplete transfer_stops_proposals window_ignored`},
	{"Its faults end, and its transport reports no connections.", `
		lasting_candidate_renews_timeout lasting_longer_log_renews_turn lasting_start_waits_for_ever
		leader_always_returns start_outruns_connected_voter`},
	{"It has no other clusters, emptied disks, or groups that leave a host.", `
		groups_returned_as_rolled_back learner_awaits_all_reports removed_by_strangers stranger_heard_early`},
	{"Its nodes have the same settings, and never learn that a peer's process has ended.", `
		lease_ends_with_connection lease_terms_ignored`},
	{"Its frames have one entry each, and its disks complete records and entries in order.", `
		floor_ends_before_flush frames_not_told_apart`},
	{"The replica refuses the request before the core sees it.", `
		lease_forgotten`},
	{"The bug acts only in runs outside the promise.", `
		ack_beyond_ignored learner_sets_no_floor`},
	{"No run within the bounds needs the rule that the bug removes.", `
		disk_epoch_stands hello_proves_logs silent_voter_removed snapshot_drops_tail witness_cannot_ask`},
}
