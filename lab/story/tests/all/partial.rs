//! Tests that logs with missing lines or different time ranges never yield a wrong cause that is marked as certain.

use quorumscope_story::{Cause, report};

use crate::{Files, Row, edit, fault, hashicorp, keep, read, row, rows};

/// Returns the hashicorp sample without DEBUG lines. The files in `chosen` start at the time of day `time`.
fn hashicorp_from(time: &str, chosen: &[usize]) -> Files {
    let info = keep(&hashicorp(), |line| !line.contains("[DEBUG]"));
    // Compare only minutes and seconds: the third member logs in +0100, where it is already past midnight.
    let kept = |n: usize, line: &str| !chosen.contains(&n) || line[14..19] >= time[3..];
    edit(&info, |n, line| if kept(n, line) { format!("{line}\n") } else { String::new() })
}

#[test]
fn a_step_down_in_a_later_term_does_not_end_an_earlier_one() {
    let rows = rows(&read(&hashicorp_from("23:29:13", &[0])));
    assert!(matches!(rows[0], (Some(2), _, Some((_, false)))), "{rows:?}");
    assert_eq!(rows[2], row(4, "n1", Some((Cause::NetworkCut, true))));
}

#[test]
fn a_writer_without_a_name_is_not_taken_for_removed() {
    let rows = rows(&read(&hashicorp_from("23:29:35", &[0, 1, 2])));
    assert!(rows.iter().all(|row| !matches!(row.2, Some((Cause::ConfigurationChange, _)))), "{rows:?}");
}

#[test]
fn a_handover_that_the_leaders_log_lacks_may_be_a_shutdown() {
    let mut files = fault("etcd-3.5-restarted");
    let signal = files[0].1.find("received signal").unwrap();
    let end = files[0].1[..signal].rfind('\n').unwrap();
    files[0].1.truncate(end + 1);
    assert!(matches!(rows(&read(&files))[0].2, Some((_, false))));
}

#[test]
fn no_cause_is_sure_when_members_alternate_in_one_file() {
    let files = fault("etcd-3.5-restarted");
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once("\"ts\":").map(|(_, rest)| &rest[..25]));
    assert!(matches!(rows(&read(&[("all".to_owned(), lines.concat())]))[0].2, Some((_, false))));
}

/// Truncates the log of `member` before the first line that contains `text`.
fn end_before(mut files: Files, member: usize, text: &str) -> Files {
    let log = &mut files[member].1;
    log.truncate(log[..log.find(text).unwrap()].rfind('\n').unwrap() + 1);
    files
}

#[test]
fn a_log_that_was_collected_before_the_stop_is_no_sure_kill() {
    let story = read(&end_before(hashicorp(), 0, "T23:29:43"));
    let ending = story.leaders[4].ending.as_ref().unwrap();
    assert_eq!((ending.cause, ending.sure), (Cause::ProcessEnded, false));
    assert!(ending.next.starts_with("The log of n1 ends at 23:29:4") && ending.next.contains("add the rest"));
}

/// A reconnection in the other logs shows that the killed member's log is incomplete.
#[test]
fn a_killed_etcd_is_sure_until_the_others_show_that_its_log_lacks_lines() {
    let files = end_before(fault("etcd-3.4-killed"), 0, "restarting local member");
    assert_eq!(rows(&read(&files))[0].2, Some((Cause::ProcessEnded, false)));
    let never_back = keep(&files, |line| !line.contains("peer became active"));
    assert_eq!(rows(&read(&never_back))[0].2, Some((Cause::ProcessEnded, true)));
}

#[test]
fn a_transfer_is_not_sure_if_the_leaders_log_ends_before_it() {
    assert_eq!(rows(&read(&end_before(hashicorp(), 1, "T23:29:33")))[3], row(5, "n2", Some((Cause::Transfer, false))));
}

#[test]
fn a_stop_whose_signal_was_filtered_out_is_no_sure_transfer() {
    let files = keep(&fault("etcd-3.5-restarted"), |line| !line.contains("signal") && !line.contains("closing etcd"));
    assert_eq!(rows(&read(&files))[0].2, Some((Cause::Shutdown, false)));
}

/// Merges all lines into one file, sorted by the timestamp that follows `key`.
fn mix(files: &Files, key: &str) -> Files {
    let mut lines: Vec<&str> = files.iter().flat_map(|(_, text)| text.split_inclusive('\n')).collect();
    lines.sort_by_key(|line| line.split_once(key).and_then(|(_, rest)| rest.get(..26)));
    vec![("all".to_owned(), lines.concat())]
}

#[test]
fn hashicorps_mixed_text_keeps_its_leaders() {
    let utc = edit(&hashicorp(), |_, line| line.replace("19T00:", "18T23:").replace("+0100", "Z") + "\n");
    let story = read(&mix(&utc, ""));
    let leaders = |rows: Vec<Row>| Vec::from_iter(rows.into_iter().map(|(term, name, _)| (term, name)));
    assert_eq!(leaders(rows(&story)), leaders(rows(&read(&hashicorp()))));
    assert!(rows(&story).iter().all(|row| row.2.is_none_or(|(_, sure)| !sure)));
    assert!(story.problems[0].starts_with("all mixes members"));
}

#[test]
fn hashicorps_mixed_json_says_so_and_claims_nothing() {
    let story = read(&mix(&fault("nomad-json-killed"), "\"@timestamp\":\""));
    assert!(story.problems[0].starts_with("all mixes members"));
    assert_eq!(rows(&story), []);
}

#[test]
fn a_file_of_slow_syncs_belongs_to_the_member_without_another_log() {
    let mut files = fault("etcd-3.4-slow-disk");
    let syncs = keep(&files, |line| line.contains("slow fdatasync")).remove(0).1;
    // Shift the timestamps into the period that the other members' logs cover.
    files[0] = ("syncs".to_owned(), syncs.replace("T22:13:1", "T22:13:0"));
    assert_eq!(read(&files).lanes.len(), 3);
}

#[test]
fn a_file_without_a_writer_belongs_to_the_member_of_its_name() {
    let mut files = hashicorp();
    files[0] = ("logs/n1.log".to_owned(), keep(&files, |line| line.contains("caught signal")).remove(0).1);
    assert_eq!(read(&files).lanes.len(), 3);
}

#[test]
fn logs_of_warnings_only_ask_for_the_level_info() {
    let text = report::text(&read(&keep(&hashicorp(), |line| line.contains("[WARN]"))));
    assert!(text.contains("No line tells of a new role"), "{text}");
}

/// Uses the full logs as the reference, then truncates each file at each line, from either end.
#[test]
fn no_cut_of_one_log_gives_another_sure_cause_or_another_leader() {
    for run in ["consul-paused", "etcd-3.5-cut-from-leader", "etcd-3.4-cut-both-ways"] {
        let files = fault(run);
        let truth = rows(&read(&files));
        for (member, (_, text)) in files.iter().enumerate() {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for (cut, head) in
                (1..lines.len()).step_by(crate::sweep::stride()).flat_map(|cut| [(cut, true), (cut, false)])
            {
                let mut files = files.clone();
                files[member].1 = if head { lines[..cut].concat() } else { lines[cut..].concat() };
                for (term, _, cause) in rows(&read(&files)).into_iter().filter(|row| row.0.is_some()) {
                    let whole = truth.iter().find(|row| row.0 == term);
                    let fits =
                        |row: &Row| cause.is_none_or(|(cause, sure)| !sure || row.2.is_some_and(|is| is.0 == cause));
                    assert!(whole.is_some_and(fits), "{run}, file {member}, line {cut}, {head}: {term:?} {cause:?}");
                }
            }
        }
    }
}

#[test]
fn a_leader_that_no_line_gives_both_id_and_address_is_one_member() {
    let early = keep(&hashicorp(), |line| ("28:43".."28:49").contains(&&line[14..19]));
    assert_eq!(read(&early).lanes.len(), 3);
}

#[test]
fn a_log_that_ends_before_a_later_election_is_named() {
    let mut files = hashicorp();
    files[1].1 = files[1].1.split_inclusive('\n').take(77).collect();
    assert!(report::text(&read(&files)).contains("The log of n2 ends at"));
    assert!(!report::text(&read(&hashicorp())).contains("The log of n2 ends at"));
}
