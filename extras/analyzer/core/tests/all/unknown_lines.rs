//! Tests pasted logs whose wording, timestamps or system the pattern tables do not know.

use quorumscope_analysis::import::Reader;
use quorumscope_analysis::{Analysis, Axis, Cause, Level, time};

use crate::pasted::{analyze_text, assert_reports, map_text_lines, pasted_sample, report_text};
use crate::{
    analyze, confirmed, fault_logs, filter_lines, leader_row, leader_row_without_term, leader_rows, load_directory,
    map_lines, unconfirmed,
};

/// Returns enough empty lines that a file is streamed instead of buffered.
fn streaming_padding() -> String {
    "\n".repeat(40_001)
}

#[test]
fn named_leader_without_own_claim_is_not_a_violation() {
    let files = load_directory("pasted/false-leader");
    let analysis = analyze(&files);
    let disrupted = unconfirmed(Cause::Disrupted);
    assert_eq!(
        leader_rows(&analysis),
        [leader_row(25, "fir", disrupted), leader_row(26, "elm", disrupted), leader_row(27, "ash", None)]
    );
    assert_reports(
        &analysis,
        &["election safety passed", "fir received the higher term 26 from box", "term 27 from box"],
    );

    assert_eq!(analyze(&filter_lines(&files, |line| !line.contains("higher term"))).checks[0].holds, Some(true));
    assert!(leader_rows(&analyze(&files[3..4])).iter().all(|row| !row.leader.starts_with("25d6")));
}

#[test]
fn zookeeper_win_is_read_in_older_wording() {
    let log = pasted_sample("other-wording.log");
    assert_eq!(leader_rows(&analyze_text(&log)), [leader_row(5, "server.3", None)]);
    assert_eq!(
        leader_rows(&analyze_text(&log.replace("Have quorum", "Got"))),
        [leader_row_without_term("server.3", None)]
    );
    assert_eq!(analyze_text(&log.replace("Have quorum", "Got").replace("LEADING", "FOLLOWING")).leaderless, None);
    let unknown = analyze_text(&log.replace("Have quorum", "Got").replace("LEADING", "IN CHARGE"));
    assert_reports(&unknown, &["No leader at 14:02:11.206", "may have found a leader afterwards"]);
}

#[test]
fn fatal_line_outranks_inferred_cause() {
    let files = load_directory("pasted/stated-error");
    let analysis = analyze(&files);
    assert_eq!(leader_rows(&analysis)[0], leader_row(2, "bay", confirmed(Cause::DiskFull)));
    assert_reports(&analysis, &[r#"bay.log:11: {"level":"fatal""#, "Free or add space"]);
    assert!(!report_text(&analysis).contains("out-of-memory"));

    let replace_with_panic =
        |_, line: &str| format!("{}\n", if line.contains("fatal") { "panic: lease table is odd" } else { line });
    let analysis = analyze(&map_lines(&files, replace_with_panic));
    assert_eq!(leader_rows(&analysis)[0], leader_row(2, "bay", confirmed(Cause::FatalError)));
    assert_reports(&analysis, &["“lease table is odd”"]);
}

#[test]
fn fatal_line_of_another_program_is_not_the_cause() {
    let to_journal_line = |index, line: &str| {
        let foreign_line = "F1228 13:32:22.189000 9 main.go:1] giving up";
        let (program, line) = if line.contains("fatal") { ("kubelet", foreign_line) } else { ("etcd", line) };
        format!("Dec 28 13:32:22 host{index} {program}[9]: {line}\n")
    };
    let analysis = analyze(&map_lines(&load_directory("pasted/stated-error"), to_journal_line));
    assert!(matches!(leader_rows(&analysis)[0].ending, Some((Cause::ProcessEnded, _))));
    assert_reports(&analysis, &["A process in bay.log logged a fatal error"]);
}

#[test]
fn unknown_warning_is_quoted_near_the_change() {
    let reword = |_, line: &str| line.replace("fatal", "warn").replace("no space left on device", "odd") + "\n";
    let analysis = analyze(&map_lines(&load_directory("pasted/stated-error"), reword));
    let nearby = &analysis.leaders[0].ending.as_ref().unwrap().nearby;
    assert!(analysis.lines[nearby[0].0 as usize].text.contains("failed to commit tx"));
}

#[test]
fn stuck_member_reports_its_applied_index() {
    let log = pasted_sample("stuck-member.log");
    assert_reports(
        &analyze_text(&log),
        &["applied nothing in the metadata group for 20.0 s", "stays at index 7302", "rises to 7531"],
    );
    let advancing = analyze_text(&log.replace("7531 != applied 7302", "7531 != applied 7500"));
    assert!(report_text(&advancing).starts_with("The writer logged that it is behind"));
}

#[test]
fn announcement_in_same_second_does_not_last() {
    assert_reports(
        &analyze_text(&pasted_sample("old-news.log")),
        &["No leader for at least 55.0 s", "because it knows no peers"],
    );
}

#[test]
fn close_after_election_suggests_shutdown() {
    assert_eq!(
        leader_rows(&analyze_text(&pasted_sample("handover-as-crash.log")))[0].ending,
        unconfirmed(Cause::Shutdown)
    );
}

#[test]
fn loss_of_unnamed_leader_is_reported() {
    let expected = "server.1 lost its leader at 16:33:20.419: the connection is closed. That was probably server.3";
    assert_reports(&analyze_text(&pasted_sample("nameless-leader.log")), &[expected]);
}

#[test]
fn misplaced_or_partial_timestamps_are_read() {
    let log = pasted_sample("time-on-its-own-line.log");
    let joined = log.replace("Z\n", "Z ");
    let undated = joined.replace("2032-02-17T", "");
    let over_midnight =
        undated.replace("19:52:04", "23:59:59").replace("19:52:05", "00:00:00").replace("19:52:07", "00:00:02");
    for text in [&log, &log.replace("Z\n", "Z"), &joined.replace("2032", "4be19d07|2032"), &undated, &over_midnight] {
        assert_reports(
            &analyze_text(text),
            &["2.9 s: 4be19d07 requested pre-votes 3 times, and 91c6e0f2 refuses its connections"],
        );
    }
}

#[test]
fn line_order_replaces_missing_times() {
    let analysis = analyze_text(&pasted_sample("time-missing.log"));
    assert_eq!((analysis.axis, analysis.begin, analysis.end), (Axis::Step, 1, 6));
    assert_reports(&analysis, &["No leader: safe-0 campaigned in terms 5 to 7, and safe-1 refuses its connections"]);

    let untimed = map_text_lines(&crate::hashicorp_logs()[1].1, |line| line.split_once(' ').unwrap().1.to_owned());
    for analysis in [analysis, analyze_text(&untimed)] {
        assert!(
            !report_text(&analysis).contains("1970") && !report_text(&analysis).contains("00:00:"),
            "{}",
            report_text(&analysis)
        );
    }
}

#[test]
fn long_prefix_does_not_join_lines() {
    let analysis = analyze_text(&map_text_lines(
        &pasted_sample("stuck-member.log").replace(" with the meta leader", &" ".repeat(36)),
        |line| format!("{} | {line}", "h".repeat(70)),
    ));
    assert_eq!(analysis.warnings.iter().map(|warning| warning.count).sum::<u64>(), 6);
}

#[test]
fn zoneless_lines_take_their_writers_zone() {
    let log = pasted_sample("two-zones.log");
    let in_utc = log.replace("T10:", "T08:").replace("+0200", "Z");
    for text in [log.clone() + &streaming_padding(), log, in_utc] {
        let analysis = analyze_text(&text);
        assert_eq!(time::format_duration(analysis.end - analysis.leaders[0].from), "8.0 s");
    }
}

#[test]
fn stray_timestamp_does_not_stretch_timeline() {
    let files = fault_logs("etcd-3.4-slow-disk");
    let range_and_leaders = |analysis: &Analysis| (analysis.begin, analysis.end, leader_rows(analysis));
    let expected = range_and_leaders(&analyze(&files));
    let length = files[0].1.lines().count();
    for (position, time) in
        [(0, "1970-01-02T00"), (9, "2026-12-25T20"), (9, "2027-01-04T00"), (length, "2038-01-01T00")]
    {
        let stray = format!(r#"{{"level":"warn","ts":"{time}:00:00.000Z","msg":"odd clock"}}"#);
        let mut lines: Vec<&str> = files[0].1.lines().collect();
        lines.insert(position, &stray);
        for end in ["\n".to_owned(), streaming_padding()] {
            let mut files = files.clone();
            files[0].1 = lines.join("\n") + &end;
            let analysis = analyze(&files);
            assert_eq!(range_and_leaders(&analysis), expected, "{time}, {} line feeds", end.len());
            assert_reports(&analysis, &["1 isolated timestamp", "1 × warning: odd clock"]);
        }
    }
}

#[test]
fn unsupported_system_is_named_and_summarized() {
    let analysis = analyze_text(&pasted_sample("other-system.log"));
    assert_reports(&analysis, &["Kafka, which is unsupported", "to node 2", "to node 3", "Election has timed out"]);
    assert_eq!((analysis.warnings[0].level, analysis.warnings[0].count), (Level::Warning, 2));
}

#[test]
fn summary_survives_saving() {
    for analysis in
        [analyze_text(&pasted_sample("stuck-member.log")), analyze_text("ERROR shard 4 is gone\nFATAL giving up\n")]
    {
        let mut reader = Reader::default();
        reader.push(&serde_json::to_vec(&analysis).unwrap());
        assert_eq!((analysis.impairments.len(), analysis.warnings.len()), (1, 2));
        assert_eq!(reader.finish(), analysis);
    }
}

#[test]
fn connection_error_keeps_its_port_and_reason() {
    let log = pasted_sample("retold-error.log");
    let text = report_text(&analyze_text(&log));
    assert!(text.contains("192.0.2.73:3888") && !text.contains("2888"), "{text}");
    let text = report_text(&analyze_text(
        &log.replace("SocketTimeoutException: Connect timed out", "NoRouteToHostException: No route to host"),
    ));
    assert!(text.contains("no route") && !text.contains("timed out") && !text.contains("times out"), "{text}");
}

#[test]
fn unusual_clocks_keep_durations() {
    let won = "[info] 4be19d07c3a2f586 became leader at term 4";
    let lost = "[info] 4be19d07c3a2f586 became follower at term 5";
    for text in [
        format!("{won}\n2032-02-17T08:00:00Z\n{lost}\n2032-02-17T21:00:00Z\n"),
        format!("08:00:00 {won}\n21:00:00 {lost}\n"),
        format!("2032-02-17 08:00:00 AM {won}\n2032-02-17 09:00:00 PM {lost}\n"),
    ] {
        let leadership = &analyze_text(&text).leaders[0];
        assert_eq!(time::format_duration(leadership.until.unwrap() - leadership.from), "13 h 0 min", "{text}");
    }

    assert_reports(
        &analyze_text(&format!("2032-02-17T08:00:00Z {won}\n{lost}\n")),
        &["Skipped 1 election message without a timestamp"],
    );
    let files = [("a".to_owned(), won), ("b".to_owned(), lost)];
    assert_reports(&analyze(&files), &["only one file was searched"]);
}

#[test]
fn errors_about_something_else_are_not_diagnosed() {
    for message in
        ["RPC failed to server in DC: error=\"No cluster leader\"", "inotify_add_watch: no space left on device"]
    {
        let analysis = analyze_text(&format!("2032-02-17T08:00:00Z [ERROR] agent: {message}\n"));
        assert_eq!((analysis.leaderless, analysis.impairments.len(), analysis.warnings.len()), (None, 0, 1));
    }
}

#[test]
fn zookeeper_elected_without_quorum_is_not_a_leader() {
    let log = pasted_sample("other-wording.log");
    let failed = map_text_lines(&log, |line| {
        line.split_once("Have quorum").map_or(line.to_owned(), |(head, _)| format!("{head}LOOKING"))
    });
    assert_eq!(analyze_text(&failed).leaders, []);
}

#[test]
fn embedded_raft_library_is_not_called_etcd() {
    let analysis = analyze_text("2032/02/17 08:00:00 raft.go:9: INFO: 2 no leader at term 6; dropping proposal\n");
    assert_eq!(analysis.formats, ["etcd-io/raft log"]);
    let text = report_text(&analysis);
    assert!(!text.contains("etcdctl") && !text.contains("no consensus lines"), "{text}");
}

#[test]
fn writer_is_found_by_its_local_address() {
    let analysis = analyze_text(concat!(
        "2032/02/17 08:00:00 [WARN] raft: Rejecting vote request from 192.0.2.2:8300 since we have a leader: ",
        "192.0.2.1:8300\n",
        "2032/02/17 08:00:01 [ERR] raft: Failed to heartbeat to 192.0.2.2:8300: ",
        "read tcp 192.0.2.1:40000->192.0.2.2:8300: i/o timeout\n"
    ));
    assert_eq!(analysis.lanes.len(), 2);
    assert_reports(&analysis, &["192.0.2.2:8300 campaigned, and 192.0.2.1:8300 rejected"]);
}

#[test]
fn excerpt_reports_failed_terms_and_sole_voter() {
    let id = "2032-02-17T08:00:00Z [info] 4be19d07c3a2f586";
    let request = "[logterm: 3, index: 9] sent MsgVote request to 91c6e0f25d7b3a48 at term 90";
    assert_reports(
        &analyze_text(&format!("{id} became candidate at term 90\n{id} {request}\n")),
        &["87 terms past its last log entry"],
    );
    assert_reports(
        &analyze_text("2032-02-17T08:00:00Z [INFO]  raft: election won: term=2 tally=1\n"),
        &["with its own vote alone"],
    );
}

#[test]
fn refusing_follower_explains_step_down_in_excerpt() {
    let lines = [
        "failed to heartbeat to: peer=192.0.2.2:8201 error=\"connection refused\"",
        "failed to contact: server-id=oak time=2.5s",
        "failed to contact quorum of nodes, stepping down",
    ];
    let analysis = analyze_text(&lines.map(|line| format!("2032-02-17T08:00:00.100Z [WARN]  raft: {line}\n")).concat());
    assert_eq!(leader_rows(&analysis)[0].ending, unconfirmed(Cause::QuorumLost));
}

#[test]
fn viewers_time_zone_is_not_a_member() {
    let log = pasted_sample("stuck-member.log");
    assert_eq!(
        report_text(&analyze_text(&map_text_lines(&log, |line| format!("2032-04-02 17:15:02.511 JST{line}")))),
        report_text(&analyze_text(&log))
    );
}

#[test]
fn repeated_nats_complaints_are_one_period() {
    let lines = ["00:00", "00:20", "00:45"]
        .map(|at| format!("[1] 2032/04/02 08:{at}.000000 [INF] JetStream cluster no metadata leader\n"));
    assert_reports(
        &analyze_text(&lines.concat()),
        &["No leader for at least 45.0 s: the writer logged at least 3 times"],
    );
}

#[test]
fn ovsdb_is_read_from_syslog() {
    let line = "Feb 17 08:00:00 oak ovsdb-server[9]: ovs|00031|raft|INFO|term 6: elected leader by 2+ of 3 servers\n";
    assert_eq!(leader_rows(&analyze_text(line)), [leader_row(6, "oak", None)]);
}

#[test]
fn member_that_has_not_voted_is_not_a_leader() {
    let lines = [
        "[logterm: 3, index: 9, vote: 0] ignored MsgVote from 91c6e0f25d7b3a48 [logterm: 3, index: 8] at term 5",
        "[term: 5] received a MsgAppResp message with higher term from 91c6e0f25d7b3a48 [term: 6]",
    ];
    assert_eq!(
        analyze_text(&lines.map(|line| format!("2032-02-17T08:00:00Z [info] 4be19d07c3a2f586 {line}\n")).concat())
            .leaders,
        []
    );
}

#[test]
fn stated_reason_for_a_failed_connection_is_the_cause() {
    let line = "2032-02-17 08:00:00.0 E | rafthttp: failed to dial 91c6e0f25d7b3a48 on stream Message";
    let analysis = analyze_text(&format!("{line} (the member has been permanently removed from the cluster)\n"));
    assert_eq!(
        Vec::from_iter(analysis.impairments.iter().map(|impairment| impairment.cause)),
        [Cause::ConfigurationChange]
    );
}
