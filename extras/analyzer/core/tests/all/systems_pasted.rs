//! Tests short excerpts of the systems in `systems`. The lines have the servers' wording, and made-up names and times.

use quorumscope_analysis::{Analysis, Cause, report};

use crate::{analyze, confirmed, leader_row_without_term, leader_rows, unconfirmed};

/// Analyzes one file whose lines start with seconds. `format_line` formats each such line from its time and text.
fn analyze_lines(lines: &[&str], format_line: fn(&str, &str) -> String) -> Analysis {
    let line = |line: &&str| match line.split_once(' ') {
        Some((time, text)) if line.starts_with(char::is_numeric) => format_line(time, text) + "\n",
        _ => format!("{line}\n"),
    };
    analyze(&[("paste.log".to_owned(), lines.iter().map(line).collect::<String>())])
}

pub fn mongodb_line(time: &str, text: &str) -> String {
    let (id, attributes) = text.split_once(' ').unwrap();
    format!(r#"{{"t":{{"$date":"2026-03-01T10:00:{time}+00:00"}},"id":{id},"msg":"a b","attr":{{{attributes}}}}}"#)
}

pub fn ovsdb_line(time: &str, text: &str) -> String {
    format!("2026-03-01T10:00:{time}Z|00007|{text}")
}

fn zookeeper_line(time: &str, text: &str) -> String {
    format!("2026-03-01 10:00:{} [myid:1] - INFO  [main:QuorumPeer@12] - {text}", time.replace('.', ","))
}

fn kafka_line(time: &str, text: &str) -> String {
    format!("[2026-03-01 10:00:{}] INFO {text} (org.apache.zookeeper.server.quorum.QuorumPeer)", time.replace('.', ","))
}

pub fn ceph_line(time: &str, text: &str) -> String {
    format!("2026-03-01T10:00:{time}+0000 7f1cab8466c0  1 {text}")
}

pub fn nats_line(time: &str, text: &str) -> String {
    format!("[7] 2026/03/01 10:00:{time}000 {text}")
}

pub fn rabbitmq_line(time: &str, text: &str) -> String {
    format!("2026-03-01 10:00:{time}000+00:00 [info] <0.410.0> {text}")
}

#[track_caller]
fn assert_leaderless(analysis: &Analysis, reason: &str) {
    let text = report::text(analysis);
    assert!(analysis.leaderless.as_ref().is_some_and(|leaderless| leaderless.explanation.contains(reason)), "{text}");
    assert!(!text.contains("etcd"), "{text}");
}

#[test]
fn leaderless_mongodb_explains_each_error() {
    let errors = [
        ("Error connecting to b:27017 :: caused by :: Connection refused", "b refuses its connections"),
        ("Couldn't get a connection within the time limit", "time out"),
        ("Could not find address for b:27017: SocketException: Host not found", "cannot resolve the name of b"),
        ("SSL peer certificate validation failed: certificate has expired", "certificate error"),
        ("replica set IDs do not match, ours: 1; remote node's: 2", "its cluster id differs from that of b"),
    ];
    let no_majority = r#"4615655 "reason":"Not standing for election because I cannot see a majority (mask 0x1)""#;
    for (error, reason) in errors {
        let down = format!(r#"01.000 21216 "hostAndPort":"b:27017","heartbeatMessage":"{error}""#);
        assert_leaderless(
            &analyze_lines(&[&down, &format!("05.000 {no_majority}"), &format!("16.000 {no_majority}")], mongodb_line),
            reason,
        );
    }
}

#[test]
fn leaderless_ovsdb_explains_each_error() {
    let errors = [
        ("reconnect|INFO|tcp:10.0.0.2:6643: connection attempt failed (Connection refused)", "refuses"),
        ("reconnect|INFO|ssl:10.0.0.2:6643: connection attempt timed out", "time out"),
        ("stream_ssl|WARN|SSL_connect: error:0A000086:SSL routines::certificate verify failed", "certificate"),
        (
            "raft|INFO|tcp:10.0.0.2:51000: syntax \"{}\": syntax error: Parsing raft hello_request RPC failed: wrong \
             cluster 1111 (expected 2222)",
            "a different cluster id",
        ),
    ];

    for (error, reason) in errors {
        let lines = [
            "01.000 raft|INFO|term 8: 1200 ms timeout expired, starting election (pre-vote)",
            &format!("01.500 {error}"),
            "03.000 raft|INFO|term 8: 1900 ms timeout expired, starting election (pre-vote)",
        ];
        assert_leaderless(&analyze_lines(&lines, ovsdb_line), reason);
    }
}

#[test]
fn zookeeper_error_is_read_from_next_line() {
    let errors = [
        ("java.net.ConnectException: Connection refused (Connection refused)", "server.2 refuses"),
        ("java.net.SocketTimeoutException: connect timed out", "time out"),
        ("java.net.UnknownHostException: zk-1.zk", "cannot resolve the name of server.2"),
        ("javax.net.ssl.SSLHandshakeException: PKIX path building failed", "certificate"),
    ];

    for ((error, reason), format_line) in
        errors.into_iter().zip([zookeeper_line, kafka_line, zookeeper_line, kafka_line])
    {
        let lines = [
            "01.000 New election. My id = 1, proposed zxid=0x0",
            "01.100 Cannot open channel to 2 at election address zk-1.zk/10.0.0.2:3888",
            error,
            "\tat java.base/java.net.Socket.connect(Socket.java:609)",
            "04.000 Notification time out: 3200 ms",
        ];
        let analysis = analyze_lines(&lines, format_line);
        assert_leaderless(&analysis, reason);
        assert!(!analysis.missing.iter().any(|note| note.contains("skipped")), "{:?}", analysis.missing);
    }
}

#[test]
fn leaderless_nats_explains_each_error() {
    let errors = [
        ("Error trying to connect to route (attempt 3): dial tcp 10.0.0.2:6222: i/o timeout", "time out"),
        ("Error trying to connect to route (attempt 1): lookup for host \"b.nats\": no such host", "cannot resolve"),
        ("10.0.0.2:6222 - rid:9 - TLS route handshake error: x509: certificate has expired", "certificate"),
        ("10.0.0.2:6222 - rid:9 - Rejecting connection, cluster name \"x\" does not match \"y\"", "cluster id"),
    ];
    for (error, reason) in errors {
        let lines = ["01.000 [INF] JetStream cluster no metadata leader", &format!("06.000 [ERR] {error}")];
        assert_leaderless(&analyze_lines(&lines, nats_line), reason);
    }
}

#[test]
fn rabbitmq_queue_is_leaderless_after_leader_loss() {
    let lines = [
        "01.000 queue 'q' in vhost '/': Leader monitor down with noconnection, setting election timeout",
        "01.001 node rabbit@b down: connection_closed",
        "09.000 node rabbit@c down: net_tick_timeout",
    ];
    let analysis = analyze_lines(&lines, rabbitmq_line);
    assert_leaderless(&analysis, "lost its leader rabbit@b");
    assert_eq!(leader_rows(&analysis), [leader_row_without_term("rabbit@b", unconfirmed(Cause::ProcessEnded))]);
}

/// A monitor that keeps probing has no leader, whereas a silent peon may have one.
#[test]
fn probing_ceph_monitor_is_certainly_leaderless() {
    let call = "01.000 log_channel(cluster) log [INF] : mon.c calling monitor election";
    let probing = "20.000 mon.c@2(probing) e3 get_health_metrics reporting 4 slow ops";
    let doubts_leaderlessness = |analysis: &Analysis| {
        analysis.leaderless.as_ref().map(|leaderless| leaderless.explanation.contains("may have found a leader"))
    };
    assert_eq!(doubts_leaderlessness(&analyze_lines(&[call, probing], ceph_line)), Some(false));
    assert_eq!(doubts_leaderlessness(&analyze_lines(&[call], ceph_line)), Some(true));
}

#[test]
fn ceph_cluster_log_yields_leaders_without_epochs() {
    let lines = [
        "06.000 mon.b (mon.1) 8 : cluster [INF] mon.b is new leader, mons b,c in quorum (ranks 1,2)",
        "01.000 mon.c (mon.2) 3 : cluster [INF] mon.c calling monitor election",
        "30.000 mon.a (mon.0) 2 : cluster [INF] mon.a is new leader, mons a,b,c in quorum (ranks 0,1,2)",
    ];
    let analysis = analyze_lines(&lines, |time, text| format!("2026-03-01T10:00:{time}123+0000 {text}"));
    let changed = confirmed(Cause::QuorumChanged);
    assert_eq!(
        leader_rows(&analysis),
        [leader_row_without_term("mon.b", changed), leader_row_without_term("mon.a", None)]
    );
}

#[test]
fn only_long_poll_on_ovsdb_main_thread_counts_as_pause() {
    for (thread, cause) in [("timeval", Cause::Paused), ("timeval(log_fsync3)", Cause::Unknown)] {
        let lines = [
            "01.000 raft|INFO|term 3: elected leader by 2+ of 3 servers",
            &format!("20.000 {thread}|WARN|Unreasonably long 5200ms poll interval (5100ms user, 20ms system)"),
            "20.001 raft|INFO|server ab12 is leader for term 4",
        ];
        assert_eq!(leader_rows(&analyze_lines(&lines, ovsdb_line))[0].ending, unconfirmed(cause));
    }
}

#[test]
fn legacy_consul_log_is_not_detected_as_nats() {
    let lines = ["01.000 [ERR] raft: Failed to heartbeat to 10.0.0.2:8300: connection refused"];
    assert_eq!(
        analyze_lines(&lines, |time, text| format!("2026/03/01 10:00:{time} {text}")).formats,
        ["hashicorp/raft log"]
    );
}
