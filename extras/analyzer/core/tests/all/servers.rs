//! Tests server-specific log lines: Vault 2.0.1, an embedded etcd, and the prober of etcd 3.4.23 and 3.5.1.
//!
//! The lines have the servers' wording, and made-up names and times.

use quorumscope_analysis::{Analysis, Cause};

use crate::{analyze, confirmed, fault_logs, leader_row, leader_rows, unconfirmed};

/// Analyzes files whose lines start with minutes and seconds. `format_line` formats each line from its time and text.
fn analyze_lines(files: &[&[&str]], format_line: fn(&str, &str) -> String) -> Analysis {
    let line = |line: &&str| line.split_once(' ').map(|(time, text)| format_line(time, text) + "\n").unwrap();
    let text = |lines: &[&str]| lines.iter().map(line).collect::<String>();
    analyze(&Vec::from_iter(files.iter().enumerate().map(|(index, lines)| (format!("file{index}"), text(lines)))))
}

fn analyze_vault_leader(lines: &[&str]) -> Analysis {
    let start = [
        r#"00:00.000 initial configuration: index=1 servers="[{Suffrage:Voter ID:ash Address:ash:8201}]""#,
        r#"00:05.000 heartbeat timeout reached, starting election: last-leader-addr= last-leader-id="#,
        r#"00:05.000 entering candidate state: node="Node at ash:8201 [Candidate]" term=2"#,
        "00:05.001 election won: term=2 tally=1",
    ];
    analyze_lines(&[&[&start, lines].concat()], |time, text| {
        format!("2026-03-01T10:{time}Z [INFO]  storage.raft: {text}")
    })
}

#[test]
fn vault_initial_restart_is_not_a_kill() {
    let second_startup =
        r#"00:05.300 initial configuration: index=1 servers="[{Suffrage:Voter ID:ash Address:ash:8201}]""#;
    assert_eq!(
        leader_rows(&analyze_vault_leader(&["00:05.200 root token generated", second_startup])),
        [leader_row(2, "ash", confirmed(Cause::Shutdown))]
    );
}

#[test]
fn connection_refused_during_join_is_not_a_crash() {
    let analysis = analyze_vault_leader(&[
        r#"00:06.000 failed to appendEntries to: peer="{Nonvoter elm elm:8201}" error="connect: connection refused""#,
        r#"00:06.300 pipelining replication: peer="{Nonvoter elm elm:8201}""#,
        concat!(
            r#"00:08.000 updating configuration: servers="[{Suffrage:Voter ID:ash Address:ash:8201} "#,
            r#"{Suffrage:Voter ID:elm Address:elm:8201}]""#
        ),
        "00:12.500 failed to contact: server-id=elm time=2.5s",
        "00:12.500 failed to contact quorum of nodes, stepping down",
    ]);
    assert_eq!(leader_rows(&analysis)[0].ending, unconfirmed(Cause::Unknown));
}

#[test]
fn vault_json_startup_line_identifies_author() {
    let lines = [
        r#"00:00.000 "creating Raft","config":"\u0026raft.Config{ProtocolVersion:3, LocalID:\"ash\", NotifyCh:nil}""#,
        r#"00:05.000 "election won","tally":2,"term":7"#,
    ];
    let analysis =
        analyze_lines(&[&lines], |time, text| format!(r#"{{"@timestamp":"2026-03-01T10:{time}Z","@message":{text}}}"#));
    assert_eq!(leader_rows(&analysis), [leader_row(7, "ash", None)]);
}

#[test]
fn unnamed_leader_has_uncertain_cause() {
    let lines = ["00:05.000 election won: term=2 tally=2", "00:09.000 marked as sealed"];
    let analysis = analyze_lines(&[&lines], |time, text| format!("2026-03-01T10:{time}Z [INFO]  core: {text}"));
    assert_eq!(leader_rows(&analysis)[0].ending, unconfirmed(Cause::Shutdown));
}

#[test]
fn embedded_etcd_shutdown_needs_no_signal() {
    let mut files = fault_logs("etcd-3.5-restarted");
    files[0].1 = files[0].1.replace("received signal; shutting down", "closing etcd server");
    assert_eq!(leader_rows(&analyze(&files))[0].ending, confirmed(Cause::Shutdown));
}

#[test]
fn only_new_clock_drift_is_a_cause() {
    let zap: fn(&str, &str) -> String = |time, text| {
        let drift = r#"prober found high clock drift","remote-peer-id":"a1","clock-drift":"42.0039s","rtt":"3.8ms"#;
        format!(r#"{{"level":"warn","ts":"2026-03-01T10:{time}Z","msg":"{}"}}"#, text.replace("drift", drift))
    };
    let capnslog: fn(&str, &str) -> String = |time, text| {
        let drift = "the clock difference against peer a1 is too high [42.0039s > 1s]";
        format!("2026-03-01 10:{time} W | rafthttp: {}", text.replace("drift", drift))
    };
    let leader = [
        "00:00.000 a1 became leader at term 2",
        "05:00.010 a1 [term: 2] received a MsgVote message with higher term from b2 [term: 3]",
        "05:00.010 a1 became follower at term 3",
    ];

    for format_line in [zap, capnslog] {
        for (earlier_line, cause) in [("04:50.000 nothing", Cause::Clock), ("04:20.000 drift", Cause::Unknown)] {
            let follower = [
                "00:00.001 raft.node: b2 elected leader a1 at term 2",
                earlier_line,
                "05:00.000 raft.node: b2 lost leader a1 at term 2",
                "05:00.020 b2 became leader at term 3",
                "05:20.000 drift",
            ];
            assert_eq!(leader_rows(&analyze_lines(&[&leader, &follower], format_line))[0].ending, unconfirmed(cause));
        }
    }
}
