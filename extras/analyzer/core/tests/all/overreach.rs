//! Tests that the report of an excerpt states no name, count or order that its lines do not support.

use crate::leads::analyze_excerpt;
use crate::pasted::{analyze_text, assert_reports, report_text};

const CAMPAIGN: &str = " [INFO] raft: Node at 192.0.2.1:8300 [Candidate] entering Candidate state in term 7";

/// Analyzes messages of etcd's Raft library, in which `ME` and `PEER` stand for ids.
fn analyze_etcd_messages(messages: &[&str]) -> quorumscope_analysis::Analysis {
    let with_ids = |text: &&str| {
        format!(" I | raft: {text}").replace("ME", "a41c07be11223344").replace("PEER", "5d8e2f9055667788")
    };
    let lines: Vec<_> = messages.iter().map(with_ids).collect();
    analyze_excerpt(&lines.iter().map(String::as_str).collect::<Vec<_>>())
}

#[test]
fn only_a_host_or_pod_in_a_prefix_names_the_member() {
    for (prefix, suffix, name) in [
        ("févr. 17 08:00:00 oak consul[7]: ", "", "oak"),
        ("INFO ", "", "192.0.2.1:8300"),
        ("[4711] ", "", "192.0.2.1:8300"),
        ("-7> ", "", "192.0.2.1:8300"),
        (r#"{"unit":"a","output":" "#, r#""}"#, "192.0.2.1:8300"),
    ] {
        assert_eq!(
            analyze_text(&format!("{prefix}2032/02/17 08:00:00{CAMPAIGN}{suffix}\n")).lanes[0].name,
            name,
            "{prefix}"
        );
    }
}

#[test]
fn own_id_is_not_reported_as_a_missing_member() {
    let analysis = analyze_excerpt(&[CAMPAIGN, " [DEBUG] raft: Vote granted from oak in term 7. Tally: 1"]);
    assert!(!report_text(&analysis).contains("log of oak"));
}

#[test]
fn missing_route_is_not_counted_as_a_timeout() {
    let failure = |error| format!(" [ERR] raft: Failed to heartbeat to 192.0.2.2:8300: {error}");
    assert_reports(
        &analyze_excerpt(&[&failure("i/o timeout"), &failure("no route to host")]),
        &["once that it cannot reach 192.0.2.2:8300: there is no route"],
    );
}

#[test]
fn silence_has_its_longest_duration() {
    let silence = |time| format!(" [WARN]  raft: failed to contact: server-id=ash time={time}");
    assert_reports(&analyze_excerpt(&[&silence("500ms"), &silence("600ms")]), &["for up to 600 ms"]);
}

#[test]
fn campaign_during_shutdown_does_not_blame_the_leader() {
    let timeout = " [WARN] raft: Heartbeat timeout from \"192.0.2.2:8300\" reached, starting election";
    assert_reports(
        &analyze_excerpt(&[" [INFO] consul: server starting leave", timeout, CAMPAIGN]),
        &["it had begun shutting down"],
    );
}

#[test]
fn pre_candidate_under_an_old_lease_has_no_leader() {
    let analysis = analyze_etcd_messages(&[
        "ME became pre-candidate at term 3",
        "ME [logterm: 3, index: 9, vote: 0] ignored MsgPreVote from PEER [logterm: 3, index: 9] at term 3: lease is \
         not expired",
    ]);
    assert!(analysis.leaderless.is_some());
}

#[test]
fn clipped_round_counts_as_a_term_but_does_not_list_the_voters() {
    let analysis = analyze_etcd_messages(&[
        "ME [logterm: 3, index: 9] sent MsgVote request to PEER at term 4",
        "ME became candidate at term 5",
    ]);
    assert_reports(&analysis, &["campaigned in terms 4 to 5"]);
    assert!(!report_text(&analysis).contains("votes of 2"));
}

#[test]
fn leader_is_discarded_if_its_follower_then_votes_in_that_term() {
    let analysis = analyze_etcd_messages(&[
        "raft.node: ME changed leader from ME to PEER at term 4",
        "ME [logterm: 3, index: 9, vote: 0] cast MsgVote for e7305b6a99001122 [logterm: 3, index: 9] at term 4",
    ]);
    assert!(analysis.leaders.iter().all(|leadership| leadership.term != Some(4)));
}

#[test]
fn simultaneous_zookeeper_claims_are_not_a_leader_change() {
    let claim =
        |id| format!("2032-02-17 08:00:00,000 [myid:{id}] - INFO  [QuorumPeer[myid={id}]:QuorumPeer@1] - LEADING\n");
    assert_eq!(analyze_text(&claim(2)).leaders.len(), 1);
    assert_eq!(analyze_text(&(claim(2) + &claim(3))).leaders.len(), 0);
}

#[test]
fn priority_takeover_is_not_an_outage() {
    let analysis = analyze_excerpt(&[
        " I  ELECTION [replexec-1] Starting an election for a priority takeover",
        " I  ELECTION [replexec-1] conducting a dry run election to see if we could be elected. current term: 2",
    ]);
    assert!(!analysis.marks.is_empty() && analysis.leaderless.is_none());
}

#[test]
fn library_messages_are_read_in_the_layout_of_nats() {
    let line = CAMPAIGN.replace("[INFO]", "[INF] STREAM:");
    assert_reports(&analyze_text(&format!("[1] 2032/02/17 08:00:00.000000{line}\n")), &["campaigned in term 7"]);
}

#[test]
fn failed_campaigns_alone_show_no_partition() {
    let analysis = analyze_excerpt(&[
        " [WARN] raft: Failed to contact quorum of nodes, stepping down",
        " [INFO] raft: Node at 192.0.2.1:8300 [Follower] entering Follower state",
        CAMPAIGN,
        &CAMPAIGN.replace("term 7", "term 8"),
    ]);
    assert_eq!(analysis.leaders[0].ending.as_ref().unwrap().cause, quorumscope_analysis::Cause::Unknown);
}

#[test]
fn ignored_vote_request_is_not_called_rejected() {
    let ignored = "ME [logterm: 4, index: 9, vote: ME] ignored MsgVote from PEER [logterm: 4, index: 7] at term 4: \
                   lease is not expired (remaining ticks: 6)";
    assert_reports(&analyze_etcd_messages(&[ignored, ignored, ignored]), &["a41c07be ignored 5d8e2f90"]);
}

#[test]
fn autopilot_change_shows_that_its_writer_leads() {
    let leader_count_after = |message| analyze_excerpt(&[CAMPAIGN, message]).leaders.len();
    assert_eq!(
        leader_count_after(" [INFO]  nomad.autopilot: Promoting server: id=elm address=192.0.2.2:8300 name=elm"),
        1
    );
    assert_eq!(
        leader_count_after(" [INFO]  nomad.autopilot: Demoting server: id=elm address=192.0.2.2:8300 name=elm"),
        1
    );
    assert_eq!(leader_count_after(" [ERROR] nomad.autopilot: Error when computing next state: error=timeout"), 0);
}

#[test]
fn fraction_of_a_neighbouring_line_is_called_an_estimate() {
    let log = format!("2032-02-17T08:00:00.481Z [INFO]  agent: Synced node info\n2032/02/17 08:00:00{CAMPAIGN}\n");
    assert_reports(&analyze_text(&log), &["their fractions are estimates"]);
}

#[test]
fn advice_for_a_damaged_replica_covers_a_group_of_one() {
    let log = "[1] 2032/02/17 08:00:00.000000 [ERR] RAFT [oak12345 - S-R1F-elm12345] Critical write error: bad\n";
    assert_reports(&analyze_text(log), &["or else from a backup"]);
}

#[test]
fn repeated_announcement_is_one_leadership() {
    let announcement =
        |second| format!("[1] 2032/02/17 08:00:{second} [INF] JetStream cluster new stream leader for 'A > oak'\n");
    let leaders = |second_time| analyze_text(&(announcement("00.000100") + &announcement(second_time))).leaders.len();
    assert_eq!((leaders("00.000500"), leaders("09.000000")), (1, 2));
}

#[test]
fn prefix_from_grep_names_the_member() {
    assert_eq!(analyze_text(&format!("oak.log:[2032/02/17 08:00:00]{CAMPAIGN}\n")).lanes[0].name, "oak");
}

#[test]
fn stale_member_gets_resync_advice() {
    assert_reports(
        &analyze_excerpt(&[" E  REPL     [rsBackgroundSync] too stale to catch up"]),
        &["resynchronize this one"],
    );
}
