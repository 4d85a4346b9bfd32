//! Tests when a leadership ends, and how the report shows the time without a leader.

use quorumscope_analysis::{Analysis, Cause, SpanKind, report, time};

use crate::systems_pasted::{ceph_line, mongodb_line, nats_line, ovsdb_line, rabbitmq_line};
use crate::{Files, analyze, fault_logs, load_directory, map_lines};

const SECOND_US: i64 = 1_000_000;

/// Formats a line from its seconds and its text.
type FormatLine = fn(&str, &str) -> String;

/// Analyzes the logs of the members a, b and c. Each line starts with its seconds, `@` stands for its writer,
/// and `%` for a literal `@`.
fn analyze_members(logs: [&[&str]; 3], format_line: FormatLine) -> Analysis {
    let mut files = Files::new();
    for (name, lines) in ["a", "b", "c"].into_iter().zip(logs) {
        let mut text = String::new();
        for line in lines {
            let (seconds, message) = line.split_once(' ').unwrap();
            text += &(format_line(seconds, &message.replace('@', name).replace('%', "@")) + "\n");
        }
        files.push((format!("{name}.log"), text));
    }
    analyze(&files)
}

/// Returns the cause and the seconds of the first leadership's end.
#[track_caller]
fn first_end(analysis: &Analysis) -> (Cause, String) {
    let leadership = analysis.leaders.first().unwrap_or_else(|| panic!("{}", report::text(analysis)));
    let ending = leadership.ending.as_ref().unwrap_or_else(|| panic!("{}", report::text(analysis)));
    (ending.cause, time::format_time_of_day(leadership.until.unwrap())[6..].to_owned())
}

fn summary(analysis: &Analysis) -> String {
    report::markdown(analysis).lines().next().unwrap().to_owned()
}

/// Returns the position and the microseconds of the first time of day in `line`.
fn time_of_day(line: &str) -> Option<(usize, i64)> {
    (0..line.len()).find_map(|start| {
        let clock = line.get(start..start + 12).filter(|clock| clock.as_bytes()[2] == b':')?;
        Some((start, time::parse_wall_time(&format!("1970-01-01 {clock}"))?))
    })
}

/// A killed leader's time ends with the closed connection, however long the election then takes.
#[test]
fn delayed_election_prolongs_outage_and_not_leadership() {
    const DELAY_US: i64 = 300 * SECOND_US;

    let systems = ["mongodb", "ovsdb", "zookeeper", "nats", "rabbitmq"].map(|system| format!("systems/{system}"));
    for directory in systems.iter().map(String::as_str).chain(["faults/etcd-3.4-killed", "faults/nomad-json-killed"]) {
        let files = load_directory(directory);
        let original = analyze(&files);
        let mut groups = std::iter::once(&original).chain(&original.other_groups);
        let (group, index) = groups
            .find_map(|group| {
                let mut endings = group.leaders.iter().map(|leadership| leadership.ending.as_ref());
                Some((group, endings.position(|ending| ending.is_some_and(|end| end.cause == Cause::ProcessEnded))?))
            })
            .unwrap();
        let killed = &group.leaders[index];
        let lines = killed.ending.as_ref().unwrap().lines.iter().map(|line| &group.lines[line.0 as usize].text);
        let noticed_at = lines.filter_map(|line| Some(time_of_day(line)?.1)).min().unwrap();

        let delayed = analyze(&map_lines(&files, |_, line| match time_of_day(line) {
            Some((start, at)) if at > noticed_at + SECOND_US / 20 => {
                format!("{}{}{}\n", &line[..start], &time::format_time_of_day(at + DELAY_US)[..8], &line[start + 8..])
            }
            _ => format!("{line}\n"),
        }));
        let delayed = std::iter::once(&delayed).chain(&delayed.other_groups).find(|other| other.group == group.group);
        let delayed = delayed.unwrap();
        let leadership = &delayed.leaders[index];
        let context = format!("{directory}\n{}", report::text(delayed));
        assert!((leadership.until.unwrap() - killed.until.unwrap()).abs() < SECOND_US, "{context}");
        assert_eq!(leadership.ending.as_ref().unwrap().cause, Cause::ProcessEnded, "{context}");
        assert!(report::longest_outage(delayed).unwrap().length_us > DELAY_US, "{context}");
        assert!(summary(delayed).contains(" 5 min "), "{context}");
    }
}

#[test]
fn table_heading_and_lane_agree_on_end() {
    for run in ["etcd-3.4-killed", "etcd-3.4-paused", "consul-paused"] {
        let analysis = analyze(&fault_logs(run));
        let [old, new] = &analysis.leaders[..] else { panic!("{run}") };
        let until = old.until.unwrap();
        assert!(new.from - until > SECOND_US / 2, "{run}");

        let markdown = report::markdown(&analysis);
        let end = time::format(analysis.axis, until);
        let length = time::format_duration(new.from - until);
        assert!(markdown.contains(&format!("| (no leader) | {end} | at least {length} |")), "{markdown}");
        assert!(markdown.lines().any(|line| line.starts_with("###") && line.contains(&end)), "{markdown}");
        assert!(summary(&analysis).contains(&format!("There was no leader for at least {length}, from {end}.")));
        let span = analysis.spans.iter().find(|span| span.kind == SpanKind::Leader && span.lane == old.leader);
        assert_eq!(span.unwrap().until, until, "{run}");
    }
}

#[test]
fn partial_logs_claim_only_no_known_leader() {
    let analysis = analyze(&fault_logs("etcd-3.4-killed")[1..]);
    assert!(summary(&analysis).contains("There was no known leader for"), "{}", summary(&analysis));
}

/// The leader a logs no failed connection. The followers' own logs show that they had stopped.
#[test]
fn stopped_followers_are_lost_quorum_in_each_system() {
    // The line of a start, an election, a shutdown and a step-down.
    let systems: [(FormatLine, [&str; 4]); 6] = [
        (
            nats_line,
            [
                "[INF] Starting nats-server",
                "[INF] JetStream cluster new stream leader for '$G > S'",
                "[INF] Initiating Shutdown...",
                "[WRN] JetStream cluster stream '$G > S' has NO quorum, stalled",
            ],
        ),
        (
            nats_line,
            [
                "[INF] Starting nats-server",
                "[INF] Self is new JetStream cluster metadata leader",
                "[INF] Initiating Shutdown...",
                "[INF] JetStream cluster no metadata leader",
            ],
        ),
        (mongodb_line, [r#"4615611 "host":"@""#, r#"21450 "term":2"#, r#"23377 "signal":15"#, "21809 "]),
        (
            ovsdb_line,
            [
                "raft|INFO|local server ID is @@@@",
                "raft|INFO|term 2: elected leader by 2+ of 3 servers",
                "fatal_signal|WARN|terminating with signal 15 (Terminated)",
                "raft|INFO|term 3: 1000 ms timeout expired, starting election",
            ],
        ),
        (
            ceph_line,
            [
                "starting mon.@ rank 0 at public addrs [] fsid 7",
                "log_channel(cluster) log [INF] : mon.a is new leader, mons a,b,c in quorum (ranks 0,1,2)",
                "mon.@%1(peon) e1 *** Got Signal Terminated ***",
                "mon.a%0(leader).paxos(paxos active c 1..9) lease_ack_timeout -- calling new election",
            ],
        ),
        (
            rabbitmq_line,
            [
                "starting Ra system: quorum_queues in directory: /var/lib/rabbitmq/rabbit%@/quorum",
                "queue 'q' in vhost '/': candidate -> leader in term: 2 machine version: 5",
                "SIGTERM received - shutting down",
                "queue 'q' in vhost '/': leader -> follower in term: 2 machine version: 5",
            ],
        ),
    ];
    for (format_line, [start, election, shutdown, step_down]) in systems {
        let start = format!("00.000 {start}");
        let leader = [start.as_str(), &format!("01.000 {election}"), &format!("50.000 {step_down}")];
        let early = [start.as_str(), &format!("02.000 {shutdown}")];
        let late = [start.as_str(), &format!("41.000 {shutdown}")];
        let analysis = analyze_members([&leader, &early, &late], format_line);
        assert_eq!(first_end(&analysis), (Cause::QuorumLost, "41.000".into()), "{}", report::text(&analysis));

        // One stopped follower leaves a quorum.
        let analysis = analyze_members([&leader, &early, &late[..1]], format_line);
        let (cause, end) = first_end(&analysis);
        assert!(cause != Cause::QuorumLost && end == "50.000", "{}", report::text(&analysis));
    }
}

#[test]
fn restart_alone_leaves_lost_quorum_unconfirmed() {
    let start = "00.000 [INF] Starting nats-server";
    let leader = [
        start,
        "01.000 [INF] JetStream cluster new stream leader for '$G > S'",
        "30.000 [WRN] JetStream cluster stream '$G > S' has NO quorum, stalled",
        "55.000 [INF] JetStream cluster new stream leader for '$G > S'",
    ];
    let killed = [start, "50.000 [INF] Starting nats-server"];
    let analysis = analyze_members([&leader, &killed, &killed], nats_line);
    assert_eq!(first_end(&analysis), (Cause::QuorumLost, "30.000".into()));
    assert!(!analysis.leaders[0].ending.as_ref().unwrap().is_confirmed);
}

#[test]
fn group_with_longest_outage_comes_first() {
    let start = "00.000 [INF] Starting nats-server";
    let win =
        |seconds: &str, stream: &str| format!("{seconds} [INF] JetStream cluster new stream leader for '{stream}'");
    let a = [start, &win("01.000", "busy"), &win("01.000", "slow"), "10.000 [INF] Initiating Shutdown..."];
    let b = [start, &win("11.000", "busy"), &win("30.000", "busy"), &win("50.000", "slow")];
    let analysis = analyze_members([&a, &b, &[start, &win("20.000", "busy")]], nats_line);
    let summary = summary(&analysis);
    assert!(summary.starts_with("Stream slow:") && summary.contains("no leader for 40.0 s"), "{summary}");
}

#[test]
fn outage_before_first_leader_ranks_its_group() {
    let win =
        |seconds: &str, stream: &str| format!("{seconds} [INF] JetStream cluster new stream leader for '{stream}'");
    let stalled = "02.000 [WRN] JetStream cluster stream 'slow' has NO quorum, stalled";
    let a = [&win("01.000", "busy"), stalled, "10.000 [INF] Initiating Shutdown..."];
    let b: [&str; 2] = [&win("15.000", "busy"), &win("50.000", "slow")];
    let summary = summary(&analyze_members([&a, &b, &[stalled]], nats_line));
    assert!(summary.starts_with("Stream slow:") && summary.contains("48.0 s"), "{summary}");
}

/// b is cut off for half a minute, which costs the leader nothing. Then the leader's host fails.
#[test]
fn isolated_follower_does_not_end_leadership() {
    let etcd_line: FormatLine =
        |seconds, text| format!(r#"{{"level":"info","ts":"2026-03-01T10:00:{seconds}Z","msg":"{text}"}}"#);
    let follows = "01.001 raft.node: @1 elected leader a1 at term 2";
    let b = [follows, "10.000 b1 became pre-candidate at term 2", "10.000 raft.node: b1 lost leader a1 at term 2"];
    let c = [
        follows,
        "40.000 c1 became pre-candidate at term 2",
        "40.000 raft.node: c1 lost leader a1 at term 2",
        "55.000 c1 became leader at term 3",
    ];
    let analysis = analyze_members([&["01.000 a1 became leader at term 2"], &b, &c], etcd_line);
    assert_eq!(first_end(&analysis).1, "40.000");
}
