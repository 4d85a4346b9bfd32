//! Tests that logs with missing lines or different time ranges never yield a wrong cause that is marked as certain.

use quorumscope_analysis::{Cause, report};

use crate::{
    Files, LeaderRow, analyze, confirmed, fault_logs, filter_lines, hashicorp_logs, leader_row, leader_rows, map_lines,
    unconfirmed,
};

/// Returns the hashicorp sample without DEBUG lines. The files in `trimmed_files` start at the time of day `time`.
fn hashicorp_logs_starting_at(time: &str, trimmed_files: &[usize]) -> Files {
    let without_debug = filter_lines(&hashicorp_logs(), |line| !line.contains("[DEBUG]"));
    // Compare only minutes and seconds: the third member logs in +0100, where it is already past midnight.
    let is_kept = |index: usize, line: &str| !trimmed_files.contains(&index) || line[14..19] >= time[3..];
    map_lines(&without_debug, |index, line| if is_kept(index, line) { format!("{line}\n") } else { String::new() })
}

#[test]
fn later_step_down_does_not_end_earlier_term() {
    let rows = leader_rows(&analyze(&hashicorp_logs_starting_at("23:29:13", &[0])));
    assert!(matches!(rows[0], LeaderRow { term: Some(2), ending: Some((_, false)), .. }), "{rows:?}");
    assert_eq!(rows[2], leader_row(4, "n1", confirmed(Cause::NetworkCut)));
}

#[test]
fn unnamed_author_is_not_considered_removed() {
    let rows = leader_rows(&analyze(&hashicorp_logs_starting_at("23:29:35", &[0, 1, 2])));
    assert!(rows.iter().all(|row| !matches!(row.ending, Some((Cause::ConfigurationChange, _)))), "{rows:?}");
}

#[test]
fn transfer_missing_from_leader_log_is_uncertain() {
    let mut files = fault_logs("etcd-3.5-restarted");
    let signal = files[0].1.find("received signal").unwrap();
    let end = files[0].1[..signal].rfind('\n').unwrap();
    files[0].1.truncate(end + 1);
    assert!(matches!(leader_rows(&analyze(&files))[0].ending, Some((_, false))));
}

#[test]
fn interleaved_members_make_cause_uncertain() {
    let files = fault_logs("etcd-3.5-restarted");
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once("\"ts\":").map(|(_, rest)| &rest[..25]));
    assert!(matches!(leader_rows(&analyze(&[("all".to_owned(), lines.concat())]))[0].ending, Some((_, false))));
}

/// Truncates the log of `member` before the first line that contains `text`.
fn truncate_log_before(mut files: Files, member: usize, text: &str) -> Files {
    let log = &mut files[member].1;
    log.truncate(log[..log.find(text).unwrap()].rfind('\n').unwrap() + 1);
    files
}

#[test]
fn log_collected_before_shutdown_makes_kill_uncertain() {
    let analysis = analyze(&truncate_log_before(hashicorp_logs(), 0, "T23:29:43"));
    let ending = analysis.leaders[4].ending.as_ref().unwrap();
    assert_eq!((ending.cause, ending.is_confirmed), (Cause::ProcessEnded, false));
    assert!(ending.advice.starts_with("The log of n1 ends at 23:29:4") && ending.advice.contains("add the rest"));
}

/// A reconnection in the other logs shows that the killed member's log is incomplete.
#[test]
fn kill_is_uncertain_if_peer_reconnects() {
    let files = truncate_log_before(fault_logs("etcd-3.4-killed"), 0, "restarting local member");
    assert_eq!(leader_rows(&analyze(&files))[0].ending, unconfirmed(Cause::ProcessEnded));
    let without_reconnection = filter_lines(&files, |line| !line.contains("peer became active"));
    assert_eq!(leader_rows(&analyze(&without_reconnection))[0].ending, confirmed(Cause::ProcessEnded));
}

#[test]
fn transfer_after_leader_log_ends_is_uncertain() {
    assert_eq!(
        leader_rows(&analyze(&truncate_log_before(hashicorp_logs(), 1, "T23:29:33")))[3],
        leader_row(5, "n2", unconfirmed(Cause::Transfer))
    );
}

#[test]
fn shutdown_without_signal_line_is_uncertain() {
    let files = filter_lines(&fault_logs("etcd-3.5-restarted"), |line| {
        !line.contains("signal") && !line.contains("closing etcd")
    });
    assert_eq!(leader_rows(&analyze(&files))[0].ending, unconfirmed(Cause::Shutdown));
}

/// Merges all lines into one file, sorted by the timestamp that follows `key`.
fn interleave_by_timestamp(files: &Files, key: &str) -> Files {
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once(key).and_then(|(_, rest)| rest.get(..26)));
    vec![("all".to_owned(), lines.concat())]
}

#[test]
fn interleaved_hashicorp_text_keeps_leaders() {
    let utc = map_lines(&hashicorp_logs(), |_, line| line.replace("19T00:", "18T23:").replace("+0100", "Z") + "\n");
    let analysis = analyze(&interleave_by_timestamp(&utc, ""));
    let leaders = |rows: Vec<LeaderRow>| Vec::from_iter(rows.into_iter().map(|row| (row.term, row.leader)));
    assert_eq!(leaders(leader_rows(&analysis)), leaders(leader_rows(&analyze(&hashicorp_logs()))));
    assert!(leader_rows(&analysis).iter().all(|row| row.ending.is_none_or(|(_, sure)| !sure)));
    assert!(analysis.problems[0].starts_with("all mixes logs of several members"));
}

#[test]
fn interleaved_hashicorp_json_reports_no_leaders() {
    let analysis = analyze(&interleave_by_timestamp(&fault_logs("nomad-json-killed"), "\"@timestamp\":\""));
    assert!(analysis.problems[0].starts_with("all mixes logs of several members"));
    assert_eq!(leader_rows(&analysis), []);
}

#[test]
fn anonymous_sync_log_joins_remaining_member() {
    let mut files = fault_logs("etcd-3.4-slow-disk");
    let syncs = filter_lines(&files, |line| line.contains("slow fdatasync")).remove(0).1;
    // Shift the timestamps into the period that the other members' logs cover.
    files[0] = ("syncs".to_owned(), syncs.replace("T22:13:1", "T22:13:0"));
    assert_eq!(analyze(&files).lanes.len(), 3);
}

#[test]
fn anonymous_log_is_attributed_by_file_name() {
    let mut files = hashicorp_logs();
    files[0] = ("logs/n1.log".to_owned(), filter_lines(&files, |line| line.contains("caught signal")).remove(0).1);
    assert_eq!(analyze(&files).lanes.len(), 3);
}

#[test]
fn warning_only_logs_suggest_info_level() {
    let text = report::text(&analyze(&filter_lines(&hashicorp_logs(), |line| line.contains("[WARN]"))));
    assert!(text.contains("Elections are logged at level INFO"), "{text}");
}

/// Uses the full logs as the reference, then truncates each file at each line, from either end.
#[test]
fn truncated_log_never_contradicts_full_logs() {
    for run in ["consul-paused", "etcd-3.5-cut-from-leader", "etcd-3.4-cut-both-ways"] {
        let files = fault_logs(run);
        let true_rows = leader_rows(&analyze(&files));
        for (member, (_, text)) in files.iter().enumerate() {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for cut in (1..lines.len()).step_by(crate::sweep::long::stride()) {
                for (half, kept_lines) in [("head", &lines[..cut]), ("tail", &lines[cut..])] {
                    let mut files = files.clone();
                    files[member].1 = kept_lines.concat();
                    for row in leader_rows(&analyze(&files)) {
                        assert!(is_consistent(&row, &true_rows), "{run}, file {member}, {half} at line {cut}: {row:?}");
                    }
                }
            }
        }
    }
}

/// Whether `true_rows` has the term of `row`, and the same cause if `row` is certain of it.
fn is_consistent(row: &LeaderRow, true_rows: &[LeaderRow]) -> bool {
    if row.term.is_none() {
        return true;
    }
    let Some(true_row) = true_rows.iter().find(|true_row| true_row.term == row.term) else { return false };
    match row.ending {
        Some((cause, true)) => true_row.ending.is_some_and(|(true_cause, _)| true_cause == cause),
        Some((_, false)) | None => true,
    }
}

#[test]
fn unlinked_id_and_address_form_one_member() {
    let early = filter_lines(&hashicorp_logs(), |line| ("28:43".."28:49").contains(&&line[14..19]));
    assert_eq!(analyze(&early).lanes.len(), 3);
}

#[test]
fn report_flags_log_that_ends_early() {
    let mut files = hashicorp_logs();
    files[1].1 = files[1].1.split_inclusive('\n').take(77).collect();
    assert!(report::text(&analyze(&files)).contains("The log of n2 ends at"));
    assert!(!report::text(&analyze(&hashicorp_logs())).contains("The log of n2 ends at"));
}
