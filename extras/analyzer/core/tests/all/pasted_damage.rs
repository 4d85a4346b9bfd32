//! Tests pasted logs that were altered by a mail client, a pager, a log collector or redaction.

use quorumscope_analysis::{Analysis, report};

use crate::{analyze, etcd_logs, hashicorp_logs, leader_rows};

const MEMBER_A: &str = "8e9e05c52164694d";
const MEMBER_B: &str = "91bc3c398fb3c146";

fn analyze_text(text: &str) -> Analysis {
    analyze(&[("incident.log".to_owned(), text)])
}

fn report_text(text: &str) -> String {
    report::text(&analyze_text(text)).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn leader_names(text: &str) -> Vec<String> {
    leader_rows(&analyze_text(text)).into_iter().map(|row| row.leader).collect()
}

/// Formats each message with `template`, at one-second intervals.
fn format_log(template: &str, messages: &[&str]) -> String {
    let line = |(second, message): (usize, &&str)| {
        template.replace("SS", &format!("{second:02}")).replace("TEXT", message) + "\n"
    };
    messages.iter().enumerate().map(line).collect::<String>().replace("$A", MEMBER_A).replace("$B", MEMBER_B)
}

const ZAP_TEMPLATE: &str = r#"{"level":"info","ts":"2030-05-06T10:00:SS.000Z","msg":"TEXT"}"#;
const HCLOG_TEMPLATE: &str = "2030-05-06T10:00:SS.000Z [INFO]  nomad.raft: TEXT";
const ELECTION_MESSAGES: [&str; 3] =
    ["$A became candidate at term 5", "raft.node: $A lost leader $B at term 5", "$A became leader at term 5"];

#[test]
fn wrapped_records_are_rejoined() {
    let wrap_at_column = |line: &str, width: usize| -> String {
        line.chars().collect::<Vec<_>>().chunks(width).map(|part| String::from_iter(part) + "\n").collect()
    };
    let wrap_at_spaces = |line: &str, width: usize| {
        let mut parts = vec![">".to_owned()];
        for word in line.split(' ') {
            if parts.last().is_some_and(|last| last.len() > 1 && last.len() + word.len() >= width) {
                parts.push(">".to_owned());
            }
            *parts.last_mut().unwrap() += &format!(" {word}");
        }
        parts.join("\n") + "\n"
    };

    for (_, text) in [&etcd_logs()[0], &hashicorp_logs()[0]] {
        for width in [72, 80, 120] {
            let hard_wrapped: String = text.lines().map(|line| wrap_at_column(line, width)).collect();
            let soft_wrapped: String = text.lines().map(|line| wrap_at_spaces(line, width)).collect();
            assert_eq!(
                leader_rows(&analyze_text(&hard_wrapped)),
                leader_rows(&analyze_text(text)),
                "at column {width}"
            );
            assert_eq!(
                leader_rows(&analyze_text(&soft_wrapped)),
                leader_rows(&analyze_text(text)),
                "at spaces before {width}"
            );
        }
    }
}

#[test]
fn truncated_line_names_no_member() {
    let truncated =
        format_log(HCLOG_TEMPLATE, &["election won: term=3 tally=2", "entering leader state: leader=\"Node at"]);
    assert_eq!(leader_names(&truncated), ["the writer"]);
    let paged = format_log(
        "May 06 10:00:SS cp1 etcd[3]: TEXT",
        &[ELECTION_MESSAGES[0], "raft.node: $A lost lea>", ELECTION_MESSAGES[2]],
    );
    assert!(report_text(&paged).contains("incident.log:2 is truncated"));
}

#[test]
fn syslog_and_other_wrappers_preserve_leaders() {
    let forms = [
        ("Mon 2030-05-06 10:00:SS UTC cp1 etcd[3]: TEXT", "cp1"),
        ("Mon 2030-05-06 10:00:SS CEST cp1 k3s[3]: TEXT", "cp1"),
        ("<30>May  6 10:00:SS cp1 etcd[3]: TEXT", "cp1"),
        ("<30>1 2030-05-06T10:00:SS.1Z cp1 etcd 3 - - TEXT", "cp1"),
        ("May 6, 2030 @ 10:00:SS.123\tTEXT", "8e9e05c5"),
        (&ZAP_TEMPLATE.replace("msg", "message"), "8e9e05c5"),
        (&ZAP_TEMPLATE.replace('"', "\\\""), "8e9e05c5"),
    ];
    for (template, name) in forms {
        assert_eq!(leader_names(&format_log(template, &ELECTION_MESSAGES)), ["91bc3c39", name], "{template}");
    }
}

#[test]
fn redacted_address_does_not_merge_members() {
    let lines = [
        "peer has newer term, stopping replication: peer=\"{Voter 3f2a HOST:4647}\"",
        "entering follower state: follower=\"Node at HOST:4647 [Follower]\" leader=",
    ];
    for host in ["<redacted>", "x.x.x.x", "10.0.XX.XX", "***"] {
        assert_eq!(leader_names(&format_log(HCLOG_TEMPLATE, &lines).replace("HOST", host)), ["the writer"], "{host}");
    }
}

#[test]
fn discovered_leader_is_not_backdated() {
    let rejection = "$A [logterm: 5, index: 9, vote: 0] ignored MsgVote from $B [logterm: 5, index: 8] at term 5: lease \
                   is not expired (remaining ticks: 4)";
    let heartbeat = "$A [term: 5] received a MsgHeartbeat message with higher term from $B [term: 8]";
    for discovery in [heartbeat, "raft.node: $A elected leader $B at term 8"] {
        let log = format_log(ZAP_TEMPLATE, &[rejection, discovery]);
        let analysis = analyze_text(&log);
        assert_eq!(analysis.leaders[0].from, analysis.begin + 1_000_000);
        assert!(!report_text(&log).contains("starts elections"), "{}", report_text(&log));
    }
}

#[test]
fn finished_transfer_identifies_next_leader() {
    let lines =
        ["$A starts leadership transfer from $A to $B", "$A finished leadership transfer from $A to $B (took 1s)"];
    assert_eq!(
        leader_names(&format_log("2030-05-06 10:00:SS.000000 I | etcdserver: TEXT", &lines)),
        ["8e9e05c5", "91bc3c39"]
    );
}

#[test]
fn health_checks_and_step_down_show_no_leader() {
    assert!(
        report_text(&format_log(ZAP_TEMPLATE, &["serving /health false; no leader"; 3]))
            .starts_with("No leader for at least 2.0 s")
    );
    let lines = ["failed to contact quorum of nodes, stepping down", "failed to dequeue: error=\"No cluster leader\""];
    let explanation = analyze_text(&format_log(HCLOG_TEMPLATE, &lines)).leaderless.unwrap().explanation;
    assert!(explanation.contains("stepped down without a quorum at 10:00:00.000"), "{explanation}");
}
