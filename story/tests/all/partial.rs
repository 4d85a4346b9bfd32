//! Logs that cover different times, or lack lines, must not give a cause that is sure and wrong.

use quorumscope_story::{Cause, report};

use crate::{Files, edit, fault, hashicorp, keep, read, row, rows};

/// The hashicorp sample at INFO. The chosen files begin at a time of day.
fn hashicorp_from(time: &str, chosen: &[usize]) -> Files {
    let info = keep(&hashicorp(), |line| !line.contains("[DEBUG]"));
    // The third member writes its times in +0100, which is after midnight.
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

#[test]
fn logs_of_warnings_only_ask_for_the_level_info() {
    let text = report::text(&read(&keep(&hashicorp(), |line| line.contains("[WARN]"))));
    assert!(text.contains("No line tells of a new role"), "{text}");
}
