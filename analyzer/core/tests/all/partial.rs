//! Tests that logs with missing lines or different time ranges never yield a wrong cause that is marked as certain.

use quorumscope_analysis::{Cause, report};

use crate::{Files, Row, fault, filter_lines, hashicorp, map_lines, read, row, rows};

/// Returns the hashicorp sample without DEBUG lines. The files in `chosen` start at the time of day `time`.
fn hashicorp_from(time: &str, chosen: &[usize]) -> Files {
    let info = filter_lines(&hashicorp(), |line| !line.contains("[DEBUG]"));
    // Compare only minutes and seconds: the third member logs in +0100, where it is already past midnight.
    let kept = |index: usize, line: &str| !chosen.contains(&index) || line[14..19] >= time[3..];
    map_lines(&info, |index, line| if kept(index, line) { format!("{line}\n") } else { String::new() })
}

#[test]
fn later_step_down_does_not_end_earlier_term() {
    let rows = rows(&read(&hashicorp_from("23:29:13", &[0])));
    assert!(matches!(rows[0], Row { term: Some(2), ending: Some((_, false)), .. }), "{rows:?}");
    assert_eq!(rows[2], row(4, "n1", Some((Cause::NetworkCut, true))));
}

#[test]
fn unnamed_author_is_not_considered_removed() {
    let rows = rows(&read(&hashicorp_from("23:29:35", &[0, 1, 2])));
    assert!(rows.iter().all(|row| !matches!(row.ending, Some((Cause::ConfigurationChange, _)))), "{rows:?}");
}

#[test]
fn transfer_missing_from_leader_log_is_uncertain() {
    let mut files = fault("etcd-3.5-restarted");
    let signal = files[0].1.find("received signal").unwrap();
    let end = files[0].1[..signal].rfind('\n').unwrap();
    files[0].1.truncate(end + 1);
    assert!(matches!(rows(&read(&files))[0].ending, Some((_, false))));
}

#[test]
fn interleaved_members_make_cause_uncertain() {
    let files = fault("etcd-3.5-restarted");
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once("\"ts\":").map(|(_, rest)| &rest[..25]));
    assert!(matches!(rows(&read(&[("all".to_owned(), lines.concat())]))[0].ending, Some((_, false))));
}

/// Truncates the log of `member` before the first line that contains `text`.
fn end_before(mut files: Files, member: usize, text: &str) -> Files {
    let log = &mut files[member].1;
    log.truncate(log[..log.find(text).unwrap()].rfind('\n').unwrap() + 1);
    files
}

#[test]
fn log_collected_before_shutdown_makes_kill_uncertain() {
    let analysis = read(&end_before(hashicorp(), 0, "T23:29:43"));
    let ending = analysis.leaders[4].ending.as_ref().unwrap();
    assert_eq!((ending.cause, ending.is_confirmed), (Cause::ProcessEnded, false));
    assert!(ending.advice.starts_with("The log of n1 ends at 23:29:4") && ending.advice.contains("add the rest"));
}

/// A reconnection in the other logs shows that the killed member's log is incomplete.
#[test]
fn kill_is_uncertain_if_peer_reconnects() {
    let files = end_before(fault("etcd-3.4-killed"), 0, "restarting local member");
    assert_eq!(rows(&read(&files))[0].ending, Some((Cause::ProcessEnded, false)));
    let never_back = filter_lines(&files, |line| !line.contains("peer became active"));
    assert_eq!(rows(&read(&never_back))[0].ending, Some((Cause::ProcessEnded, true)));
}

#[test]
fn transfer_after_leader_log_ends_is_uncertain() {
    assert_eq!(rows(&read(&end_before(hashicorp(), 1, "T23:29:33")))[3], row(5, "n2", Some((Cause::Transfer, false))));
}

#[test]
fn shutdown_without_signal_line_is_uncertain() {
    let files =
        filter_lines(&fault("etcd-3.5-restarted"), |line| !line.contains("signal") && !line.contains("closing etcd"));
    assert_eq!(rows(&read(&files))[0].ending, Some((Cause::Shutdown, false)));
}

/// Merges all lines into one file, sorted by the timestamp that follows `key`.
fn mix(files: &Files, key: &str) -> Files {
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once(key).and_then(|(_, rest)| rest.get(..26)));
    vec![("all".to_owned(), lines.concat())]
}

#[test]
fn interleaved_hashicorp_text_keeps_leaders() {
    let utc = map_lines(&hashicorp(), |_, line| line.replace("19T00:", "18T23:").replace("+0100", "Z") + "\n");
    let analysis = read(&mix(&utc, ""));
    let leaders = |rows: Vec<Row>| Vec::from_iter(rows.into_iter().map(|row| (row.term, row.leader)));
    assert_eq!(leaders(rows(&analysis)), leaders(rows(&read(&hashicorp()))));
    assert!(rows(&analysis).iter().all(|row| row.ending.is_none_or(|(_, sure)| !sure)));
    assert!(analysis.problems[0].starts_with("all mixes logs of several members"));
}

#[test]
fn interleaved_hashicorp_json_reports_no_leaders() {
    let analysis = read(&mix(&fault("nomad-json-killed"), "\"@timestamp\":\""));
    assert!(analysis.problems[0].starts_with("all mixes logs of several members"));
    assert_eq!(rows(&analysis), []);
}

#[test]
fn anonymous_sync_log_joins_remaining_member() {
    let mut files = fault("etcd-3.4-slow-disk");
    let syncs = filter_lines(&files, |line| line.contains("slow fdatasync")).remove(0).1;
    // Shift the timestamps into the period that the other members' logs cover.
    files[0] = ("syncs".to_owned(), syncs.replace("T22:13:1", "T22:13:0"));
    assert_eq!(read(&files).lanes.len(), 3);
}

#[test]
fn anonymous_log_is_attributed_by_file_name() {
    let mut files = hashicorp();
    files[0] = ("logs/n1.log".to_owned(), filter_lines(&files, |line| line.contains("caught signal")).remove(0).1);
    assert_eq!(read(&files).lanes.len(), 3);
}

#[test]
fn warning_only_logs_suggest_info_level() {
    let text = report::text(&read(&filter_lines(&hashicorp(), |line| line.contains("[WARN]"))));
    assert!(text.contains("Elections are logged at level INFO"), "{text}");
}

/// Uses the full logs as the reference, then truncates each file at each line, from either end.
#[test]
fn truncated_log_never_contradicts_full_logs() {
    for run in ["consul-paused", "etcd-3.5-cut-from-leader", "etcd-3.4-cut-both-ways"] {
        let files = fault(run);
        let truth = rows(&read(&files));
        for (member, (_, text)) in files.iter().enumerate() {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for (cut, keeps_head) in
                (1..lines.len()).step_by(crate::sweep::stride()).flat_map(|cut| [(cut, true), (cut, false)])
            {
                let mut files = files.clone();
                files[member].1 = if keeps_head { lines[..cut].concat() } else { lines[cut..].concat() };
                for Row { term, ending: cause, .. } in rows(&read(&files)).into_iter().filter(|row| row.term.is_some())
                {
                    let whole = truth.iter().find(|row| row.term == term);
                    let is_consistent = |row: &Row| {
                        cause.is_none_or(|(cause, sure)| {
                            !sure || row.ending.is_some_and(|(true_cause, _)| true_cause == cause)
                        })
                    };
                    assert!(
                        whole.is_some_and(is_consistent),
                        "{run}, file {member}, line {cut}, {keeps_head}: {term:?} {cause:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn unlinked_id_and_address_form_one_member() {
    let early = filter_lines(&hashicorp(), |line| ("28:43".."28:49").contains(&&line[14..19]));
    assert_eq!(read(&early).lanes.len(), 3);
}

#[test]
fn report_flags_log_that_ends_early() {
    let mut files = hashicorp();
    files[1].1 = files[1].1.split_inclusive('\n').take(77).collect();
    assert!(report::text(&read(&files)).contains("The log of n2 ends at"));
    assert!(!report::text(&read(&hashicorp())).contains("The log of n2 ends at"));
}
