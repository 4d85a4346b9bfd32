//! Tests that a few lines without a cause still give a clue, and no more than they show.

use quorumscope_analysis::{Analysis, Cause};

use crate::pasted::{analyze_text, assert_reports, report_text};

/// Analyzes `messages` as lines that are 100 ms apart.
pub fn analyze_excerpt(messages: &[&str]) -> Analysis {
    let mut log = String::new();
    for (tenths, text) in messages.iter().enumerate() {
        log += &format!("2032-02-17T08:00:{:02}.{}00Z{text}\n", tenths / 10, tenths % 10);
    }
    analyze_text(&log)
}

const LOST_QUORUM_LINES: [&str; 3] = [
    " [WARN]  raft: failed to contact: server-id=ash time=510ms",
    " [WARN]  raft: failed to contact: server-id=elm time=520ms",
    " [WARN]  raft: failed to contact quorum of nodes, stepping down",
];

#[test]
fn step_down_is_explained_without_info_lines() {
    let analysis = analyze_excerpt(&LOST_QUORUM_LINES);
    assert_reports(&analysis, &["lost contact with a quorum", "had not heard from ash and elm"]);
    assert!(!report_text(&analysis).contains("led for"), "the report of an excerpt has no tables");
}

#[test]
fn long_log_keeps_its_tables() {
    assert_reports(
        &analyze_text(&format!("{}2032-02-17T08:00:00.000Z{}\n", "\n".repeat(100), LOST_QUORUM_LINES[2])),
        &["led for"],
    );
}

#[test]
fn non_voting_candidate_gets_membership_advice() {
    let analysis =
        analyze_excerpt(&[" [WARN]  raft: rejecting vote request since node is not a voter: from=10.4.0.7:7000"]);
    assert_reports(&analysis, &["10.4.0.7:7000 is not among its voters", "Compare the member lists"]);
}

#[test]
fn own_vote_request_is_not_a_split_vote() {
    let analysis = analyze_excerpt(&[
        " INFO: 7 became candidate at term 4",
        " INFO: 7 [logterm: 2, index: 9, vote: 7] rejected MsgVote from 7 [logterm: 2, index: 9] at term 4",
    ]);
    assert_reports(&analysis, &["its own vote request came back", "another voter with the address of 7"]);
}

#[test]
fn loopback_voter_is_reported_only_beside_a_remote_one() {
    for (other_address, is_reported) in [("10.4.0.7", true), ("127.0.0.2", false)] {
        let analysis = analyze_excerpt(&[
            " [INFO]  raft: entering candidate state: node=\"Node at 10.4.0.5:7000 [Candidate]\" term=4",
            " [DEBUG] raft: asking for vote: term=4 from=ash address=127.0.0.1:7000",
            &format!(" [DEBUG] raft: asking for vote: term=4 from=elm address={other_address}:7000"),
        ]);
        assert_eq!(report_text(&analysis).contains("loopback address"), is_reported, "{other_address}");
    }
}

#[test]
fn higher_term_is_found_with_a_redacted_peer() {
    let analysis = analyze_excerpt(&[
        " [INFO]  raft: election won: term=4 tally=2",
        " [ERROR] raft: peer x.x.x.x:7000 has newer term, stopping replication",
    ]);
    assert_eq!(analysis.leaders[0].ending.as_ref().map(|ending| ending.cause), Some(Cause::Disrupted));
}

#[test]
fn fault_outranks_its_symptom() {
    let symptom = " [ERROR] store: sync failed: context deadline exceeded";
    for (messages, expected_hint) in [
        (&[symptom][..], "an operation that timed out"),
        (&[symptom, " [WARN]  store: lookup ash: no such host"], "a host name that does not resolve"),
    ] {
        let impairments = analyze_excerpt(messages).impairments;
        assert!(matches!(&impairments[..], [only] if only.explanation.contains(expected_hint)), "{impairments:?}");
    }
}

#[test]
fn blocking_error_needs_neither_level_nor_time() {
    assert_reports(&analyze_text("write segment 4: no space left on device\n"), &["logged a full disk"]);
}

#[test]
fn ovsdb_client_with_a_low_port_is_not_a_member() {
    let analysis = analyze_excerpt(&[
        "|00001|reconnect|INFO|tcp:10.4.0.6:7000: connection attempt failed (Connection refused)",
        "|00002|reconnect|WARN|tcp:10.4.0.7:7000: connection dropped (Broken pipe)",
        "|00003|reconnect|WARN|tcp:10.4.0.8:2817: connection dropped (Broken pipe)",
    ]);
    let addresses: Vec<_> = analysis.lanes.iter().filter_map(|lane| lane.address.as_deref()).collect();
    assert_eq!(addresses, ["10.4.0.6:7000", "10.4.0.7:7000"]);
}

#[test]
fn probing_monitor_gets_advice_only_if_it_keeps_probing() {
    let probing = " 7f2a5c1d8700  1 mon.c@2(probing) e4 handle_auth_request failed to assign global_id";
    assert_reports(&analyze_excerpt(&[probing; 30]), &["probing for the other monitors"]);
    assert!(!report_text(&analyze_excerpt(&[probing])).contains("monmap"));
}

#[test]
fn error_in_a_line_that_also_states_a_role_is_kept() {
    let line = " 7f2a5c1d8700 -1 mon.c@2(electing) e4 store write: (28) No space left on device";
    assert_eq!(analyze_excerpt(&[line]).impairments[0].cause, Cause::DiskFull);
}

#[test]
fn erlang_report_has_its_message_on_the_next_line() {
    let analysis = analyze_text("=ERROR REPORT==== 17-Feb-2032::08:00:00 ===\nThe table is locked\n");
    assert_eq!(analysis.warnings[0].example, "The table is locked");
}

#[test]
fn uninterpreted_error_outranks_stock_advice() {
    let error = " [ERROR] agent: the lease table is odd";
    assert_reports(
        &analyze_excerpt(&[" [INFO]  agent.server: shutting down server", error]),
        &["No rule explains the quoted errors"],
    );
    assert_reports(&analyze_excerpt(&[" [WARN]  store: no quorum", error]), &["another warning may state its cause"]);
}

#[test]
fn stated_fault_precedes_a_delay() {
    let impairments =
        analyze_excerpt(&[LOST_QUORUM_LINES[0], " [WARN]  store: x509: certificate has expired"]).impairments;
    assert!(impairments.len() == 2 && impairments[0].explanation.contains("a certificate error"), "{impairments:?}");
}

#[test]
fn timestamp_within_a_quoted_message_starts_no_record() {
    let lines = [
        r#"{"level":"warn","ts":"2032-02-17T08:00:00.000-0700","msg":"slow fdatasync","took":"2s"}"#,
        r#"time="2032-02-17T08:00:01-07:00" level=info msg="Web 2032/02/17 08:00:01 http: tls: bad certificate""#,
    ];
    let analysis = analyze_text(&lines.map(|line| format!("Feb 17 08:00:00 oak k3s[7]: {line}\n")).concat());
    assert_reports(&analysis, &["a certificate error"]);
    assert_eq!(quorumscope_analysis::time::format_time_of_day(analysis.impairments[0].at), "15:00:01.000");
}

#[test]
fn campaigns_before_a_gap_are_counted() {
    let call = "7f2a5c1d8700  0 log_channel(cluster) log [INF] : mon.c calling monitor election";
    let analysis =
        analyze_text(&[10, 30, 50].map(|second| format!("2032-02-17T08:00:{second}.000+0000 {call}\n")).concat());
    assert_reports(&analysis, &["after 2 earlier campaigns since 08:00:10.000"]);
}

#[test]
fn requested_election_is_not_blamed_on_the_network() {
    let analysis = analyze_excerpt(&[
        " I REPL     [conn9] Starting an election due to step up request",
        " I REPL     [conn9] skipping dry run and running for election in term 8",
        " I REPL     [replexec-1] VoteRequester(term 8) received a no vote from elm:27017 with reason \"can see a \
         healthy primary (ash:27017) of equal or greater priority\"; response message: { term: 8 }",
    ]);
    assert_reports(&analysis, &["was asked to take over"]);
    assert!(!report_text(&analysis).contains("does not hear"));
}

#[test]
fn expired_lease_explains_a_monitor_election() {
    let timeout = " 7f2a5c1d8700  1 mon.c@2(peon).paxos(paxos active c 5..9) lease_timeout -- calling new election";
    let call = " 7f2a5c1d8700  0 log_channel(cluster) log [INF] : mon.c calling monitor election";
    assert_reports(&analyze_excerpt(&[timeout, call]), &["a lease from the leader that expired"]);
}

#[test]
fn rate_limit_notice_is_not_an_error() {
    let analysis = analyze_excerpt(&[
        "|00007|raft|INFO|term 12: 1200 ms timeout expired, starting election",
        "|00008|raft|ERR|Dropped 3 log messages in last 9 seconds (most recently, 1 seconds ago) due to excessive rate",
    ]);
    assert!(!report_text(&analysis).contains("quoted errors"));
}

#[test]
fn late_heartbeat_rules_out_an_earlier_exit() {
    let analysis = analyze_text(
        "2032-02-17 08:00:00.100000 I | raft: raft.node: a1a1a1a1a1a1a1a1 elected leader b2b2b2b2b2b2b2b2 at term 4\n\
         2032-02-17 08:00:30.100000 I | raft: raft.node: a1a1a1a1a1a1a1a1 lost leader b2b2b2b2b2b2b2b2 at term 5\n\
         2032-02-17 08:00:30.200000 I | raft: raft.node: a1a1a1a1a1a1a1a1 elected leader c3c3c3c3c3c3c3c3 at term 5\n\
         2032-02-17 08:00:31.500000 I | raft: a1a1a1a1a1a1a1a1 [term: 5] ignored a MsgHeartbeat message with lower \
         term from b2b2b2b2b2b2b2b2 [term: 4]\n",
    );
    assert_reports(&analysis, &["still arrived"]);
    assert!(!report_text(&analysis).contains("restart"));
}

#[test]
fn unknown_connection_error_is_not_blamed_on_the_peer() {
    let error = " [ERROR] raft: failed to heartbeat to: peer=10.4.0.7:8300 error=\"protocol not available\"";
    assert_reports(&analyze_excerpt(&[error]), &["on either end"]);
}

#[test]
fn line_with_an_unknown_prefix_is_not_called_skipped() {
    let line = "Feb 17 08:00:00 ip-10-200-100-77.eu-central-1.compute.example.org nats-a[4100]: [4100] 2032/02/17 \
                08:00:00.100000 [WRN] JetStream stream 'A > orders' is not current\n";
    assert!(!report_text(&analyze_text(line)).contains("skipped"));
}

#[test]
fn one_of_two_voters_cannot_lead_alone() {
    let election_round = |term| {
        let prefix = format!("2032-02-17 08:00:0{term}.100000 I | raft: a1a1a1a1a1a1a1a1");
        format!(
            "{prefix} became candidate at term {term}\n\
             {prefix} [logterm: 2, index: 9] sent MsgVote request to b2b2b2b2b2b2b2b2 at term {term}\n"
        )
    };
    let analysis = analyze_text(&[3, 4, 5].map(election_round).concat());
    assert_reports(&analysis, &["needs 2 votes of 2"]);
    assert!(!report_text(&analysis).contains("may have a leader"));
}
