//! Tests pasted excerpts: a few lines from one member, often in a wrapper format. `extras/analyzer/samples/pasted/` has one file
//! of each kind.

use quorumscope_analysis::{Analysis, Cause, LogReader, is_log, report};

use crate::{
    Files, LeaderRow, analyze, confirmed, fault_logs, filter_lines, leader_row, leader_row_without_term, leader_rows,
    load_samples, map_lines, unconfirmed,
};

pub fn pasted_sample(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../samples/pasted/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

pub fn analyze_text(text: &str) -> Analysis {
    analyze(&[("incident.log".to_owned(), text)])
}

/// Returns the text report on a single line, so that assertions do not depend on line wrapping.
pub fn report_text(analysis: &Analysis) -> String {
    report::text(analysis).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn assert_reports(analysis: &Analysis, sentences: &[&str]) {
    let text = report_text(analysis);
    for sentence in sentences {
        assert!(text.contains(sentence), "no \"{sentence}\" in:\n{}", report::text(analysis));
    }
}

pub fn map_text_lines(text: &str, change: impl Fn(&str) -> String) -> String {
    text.lines().map(|line| change(line) + "\n").collect()
}

/// Builds a hashicorp/raft log. Each of `lines` starts with the seconds of its timestamp.
fn hashicorp_log(module: &str, lines: &[&str]) -> String {
    let line = |line: &&str| {
        line.split_once(' ').map(|(second, text)| format!("2031-05-06T07:08:{second}Z [INFO]  {module}: {text}\n"))
    };
    lines.iter().filter_map(line).collect()
}

#[test]
fn leaderless_report_lists_candidate_and_missing_votes() {
    let analysis = analyze_text(&pasted_sample("no-leader.log"));
    assert!(report_text(&analysis).starts_with(
        "No leader for at least 7.4 s: a41c07be requested pre-votes 6 times, and both other voters refuse its \
         connections."
    ));
    assert_reports(
        &analysis,
        &[
            "needs 2 votes of 3 but has 1, so it is 1 short.",
            "check that a server is running where a41c07be dials 5d8e2f90 and e7305b6a",
        ],
    );
    assert!(!report_text(&analysis).contains("level INFO") && !report_text(&analysis).contains("may have a leader"));
    assert!(report_text(&analysis).ends_with("Add the log of e7305b6a, starting a minute before 09:10:01.204."));
}

#[test]
fn leaderless_report_explains_connection_error() {
    let errors = [
        ("i/o timeout", "time out", "firewall"),
        ("lookup etcd-1 on 192.0.2.53:53: i/o timeout", "cannot resolve the name", "DNS"),
        ("x509: certificate has expired or is not yet valid", "certificate error", "validity dates"),
        ("cluster ID mismatch", "its cluster id differs from that of", "different cluster"),
    ];
    for (error, reason, advice) in errors {
        let leaderless = analyze_text(&pasted_sample("no-leader.log").replace("connect: connection refused", error))
            .leaderless
            .unwrap();
        assert!(leaderless.explanation.contains(reason) && leaderless.advice.contains(advice), "{leaderless:?}");
        assert!(leaderless.explanation.ends_with("may have a leader."));
    }
}

#[test]
fn leaderless_report_explains_vote_rejections() {
    let election_round = |second: u32| {
        let campaign = format!("entering candidate state: node=\"Node at elm:8300 [Candidate]\" term={second}");
        let rejection = "rejecting vote request since our last index is greater: candidate=elm:8300 last-index=9";
        let timeout = "Election timeout reached, restarting election";
        let lines = [("elm", timeout), ("elm", &campaign), ("fir", rejection)];
        lines.map(|(host, text)| {
            format!("{host} | {}", hashicorp_log("agent.server.raft", &[&format!("{second}.000 {text}")]))
        })
    };
    let analysis = analyze_text(&[election_round(10), election_round(17)].concat().concat());
    assert_reports(
        &analysis,
        &["elm campaigned in terms 10 to 17", "fir rejected elm 2 times, because the log of elm is behind"],
    );
}

#[test]
fn isolated_member_does_not_end_leadership() {
    let analysis =
        analyze(&filter_lines(&fault_logs("etcd-3.4-cut-both-ways"), |line| line[22..43] < *"2026-12-25T22:13:33.6"));
    assert!(analysis.leaderless.is_none() && analysis.leaders.last().unwrap().until.is_none());
    assert_reports(&analysis, &["m1 has no leader from", "but the others have one."]);
}

#[test]
fn lost_leader_line_ends_leadership() {
    let analysis = analyze_text(&pasted_sample("leader-lost.log"));
    assert_eq!(leader_rows(&analysis), [leader_row(8, "a41c07be", unconfirmed(Cause::Unknown))]);
    assert_reports(
        &analysis,
        &["lost its leader a41c07be at 11:30:05.000 and campaigned in terms 9 to 12", "may have a leader"],
    );
}

#[test]
fn leader_only_line_implies_leader() {
    let analysis = analyze_text(&pasted_sample("change-missed.log"));
    assert!(report_text(&analysis).starts_with("safe-0 led until 2031-04-08 16:02:37.815"));
    assert_reports(&analysis, &["safe-0 received a higher term from safe-2", "safe-2 had refused connections"]);
}

#[test]
fn shutdown_is_detected_without_election_line() {
    let analysis = analyze_text(&pasted_sample("stop-missed.log"));
    assert_eq!(
        leader_rows(&analysis),
        [leader_row(20, "oak", confirmed(Cause::Shutdown)), leader_row(21, "yew", None)]
    );
}

#[test]
fn higher_term_identifies_disruptive_member() {
    let analysis = analyze_text(&pasted_sample("higher-term.log"));
    assert_eq!(leader_rows(&analysis), [leader_row(40, "a41c07be", unconfirmed(Cause::Disrupted))]);
    assert_reports(
        &analysis,
        &["the higher term 43", "lagged behind and was denied a vote 3 times", "Next: Find out why e7305b6a"],
    );
    assert!(analysis.confirmation_advice.starts_with("Add the log of e7305b6a"));
}

#[test]
fn slow_sync_before_leader_change_is_reported() {
    let analysis = analyze_text(&pasted_sample("slow-sync.log"));
    assert_eq!(leader_rows(&analysis)[0], leader_row(90, "a41c07be", unconfirmed(Cause::SlowDisk)));
    assert_reports(
        &analysis,
        &["took 1.4 s and ended 1.6 s before the change", "slow fdatasync", "Next: Look at etcd_disk_wal"],
    );
    let long_before = analyze_text(&pasted_sample("slow-sync.log").replace("04:12:40.150", "04:12:10.150"));
    assert_eq!(leader_rows(&long_before)[0].ending, unconfirmed(Cause::Unknown));
}

fn transfer_rows(old: &str, new: &str) -> [LeaderRow; 2] {
    [leader_row(17, old, unconfirmed(Cause::Transfer)), leader_row(18, new, None)]
}

#[test]
fn year_is_assumed_only_if_missing_everywhere() {
    let journal = pasted_sample("journal-no-year.log");
    for text in [journal.clone(), journal.replace("Oct  6", "Oct 6"), journal.replace("etcd[812]", "etcd")] {
        assert_eq!(leader_rows(&analyze_text(&text)), transfer_rows("alder", "birch"));
        assert_reports(&analyze_text(&text), &["the year 2000 is assumed"]);
    }
    let dated =
        "2031-10-06 08:15:22.900000 I | raft: raft.node: e7305b6a8f4c19d2 elected leader 5d8e2f90c1b7a344 at term 18\n";
    let analysis = analyze(&[("journal".to_owned(), journal.as_str()), ("cedar.log".to_owned(), dated)]);
    assert!(analysis.end - analysis.begin < 1_000_000 && !report_text(&analysis).contains("assumed"));
}

#[test]
fn quote_prefix_is_not_a_member() {
    let text = pasted_sample("pasted-quote.log");
    let analysis = analyze_text(&text);
    let plain = analyze_text(&text.replace("\n> ", "\n"));
    assert_eq!(analysis, plain);
    let rows = leader_rows(&analysis);
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.leader.as_str())), ["a41c07be", "5d8e2f90"]);
    assert!(matches!(rows[0].ending, Some((Cause::Paused, _))) && rows[1].ending.is_none(), "{rows:?}");
    assert_reports(&analysis, &["incident.log has 2 lines that were not recognized, the first at line 1"]);
}

#[test]
fn newest_first_log_is_reversed() {
    let analysis = analyze_text(&pasted_sample("pasted-newest-first.log"));
    assert_reports(&analysis, &["9 min 30 s transfer (unconfirmed)", "it was read in reverse"]);
}

#[test]
fn long_newest_first_log_reports_problem() {
    let line = |number: u32| {
        format!(
            "{{\"ts\":{}.5,\"msg\":\"a1 became leader at term {number} {:900}\"}}\n",
            1_797_634_418 + number / 2,
            ""
        )
    };
    let mut logs = LogReader::default();
    for number in (1..2500).rev() {
        logs.push(line(number).as_bytes());
    }
    assert!(logs.finish().problems[0].contains("newest line first and is too long to reverse"));
}

#[test]
fn concatenated_logs_match_separate_files() {
    let text = pasted_sample("pasted-sections.log");
    let (first, second) = text.split_once("second member:\n").unwrap();
    let separate = analyze(&[("1".to_owned(), first), ("2".to_owned(), second)]);
    let records_only = |text: &str| {
        text.lines().filter(|line| line.starts_with('{')).map(|line| format!("{line}\n")).collect::<String>()
    };
    for text in [text.clone(), records_only(&text), records_only(second) + &records_only(first)] {
        let analysis = analyze_text(&text);
        assert_eq!((leader_rows(&analysis), analysis.problems.len()), (leader_rows(&separate), 0));
        assert_reports(&analysis, &["a41c07be sent no heartbeats for 1.8 s", "a slow disk is also possible"]);
    }
}

#[test]
fn all_log_wrapper_formats_are_parsed() {
    let logfmt = pasted_sample("wrapper-logfmt.log");
    let wrappers: [fn(&str, &str, &str) -> String; 9] = [
        |host, time, text| format!("{host} | [2031/09/09 {time} +02:00] [INFO] [raft.go:70] [\"{text}\"] [key=1]"),
        |host, time, text| format!("{host} | [2031-09-09 {time}] [info] [raft] {text}"),
        |host, time, text| format!("{host} | I0909 {time}    1 raft.go:70] {text}"),
        |host, time, text| format!("{host} | 2031/09/09 {time} raft.go:70: INFO: {text}"),
        |host, time, text| format!("{host} | INFO[2031-09-09T{time}Z] {text}   module=raft"),
        |host, time, text| format!("{host} | 2031-09-09T{time}Z  info  raft/raft.go:70  {text}  {{\"key\": 1}}"),
        |host, time, text| format!(r#"{host} | {{"level":"info","msg":"{text}","time":"2031-09-09T{time}Z"}}"#),
        |host, time, text| format!(r#"{{"pod":"{host}","line":"2031-09-09 {time} I | raft: {text}"}}"#),
        |host, time, text| format!("2031-09-09 {time}\t{host}\t{{\"ts\":\"2031-09-09T{time}Z\",\"msg\":\"{text}\"}}"),
    ];

    assert_eq!(leader_rows(&analyze_text(&logfmt)), transfer_rows("alder", "birch"));
    for wrap in wrappers {
        let text = map_text_lines(&logfmt, |line| {
            let host = &line[25..30];
            let time = &line[62..77];
            let message = line.split('"').nth(3).unwrap();
            wrap(host, time, message)
        });
        assert_eq!(leader_rows(&analyze_text(&text)), transfer_rows("alder", "birch"), "{text}");
        assert!(is_log(text.as_bytes()));
    }
}

#[test]
fn colour_escapes_are_stripped_in_all_encodings() {
    for escape in ["\x1b", "^[", "\\x1b", "#033", "\u{fffd}", ""] {
        assert_eq!(
            leader_rows(&analyze_text(&pasted_sample("wrapper-colour.log").replace('\x1b', escape))),
            transfer_rows("alder-1", "birch-1")
        );
    }
}

#[test]
fn csv_parses_with_or_without_header() {
    let text = pasted_sample("wrapper-csv.csv");
    for text in [&text, text.split_once('\n').unwrap().1, &text.replace("\",\"", "\";\"")] {
        let analysis = analyze_text(text);
        assert_reports(
            &analysis,
            &["elm was running, lost contact with a quorum, and stepped down", "fir lost its leader", "won term 9"],
        );
        assert_eq!(analysis.problems, [""; 0]);
    }
}

#[test]
fn source_location_may_precede_hashicorp_module() {
    let text = pasted_sample("stop-missed.log");
    assert_eq!(
        leader_rows(&analyze_text(&text.replace("]  agent", "]  raft/raft.go:88: agent"))),
        leader_rows(&analyze_text(&text))
    );
}

#[test]
fn trailing_newline_is_optional() {
    for name in ["journal-no-year.log", "change-missed.log", "leader-lost.log"] {
        assert_eq!(analyze_text(pasted_sample(name).trim_end()), analyze_text(&pasted_sample(name)), "{name}");
    }
}

#[test]
fn member_is_named_after_its_address() {
    let lines =
        ["01.000 election won: term=4 tally=2", "01.000 entering leader state: leader=\"Node at ADDRESS [Leader]\""];
    for (address, name) in [("192.0.2.7:8300", "192.0.2.7:8300"), ("safe-0.example.test:8201", "safe-0")] {
        assert_eq!(
            leader_rows(&analyze_text(&hashicorp_log("raft", &lines).replace("ADDRESS", address))),
            [leader_row(4, name, None)]
        );
    }
}

#[test]
fn advice_names_product_specific_command() {
    let timeout = ["01.000 Election timeout reached, restarting election"];
    for (module, command) in [("nomad.raft", "`nomad "), ("storage.raft", "`vault "), ("agent.server.raft", "`consul ")]
    {
        assert!(analyze_text(&hashicorp_log(module, &timeout)).confirmation_advice.contains(command), "{module}");
    }
    assert!(!report_text(&analyze(&nomad_logs())).contains("defragmentation"));
}

fn nomad_logs() -> Files {
    load_samples([1, 2, 3].map(|number| format!("nomad/m{number}.log")))
}

#[test]
fn nomad_sample_yields_all_leaders_and_causes() {
    let analysis = analyze(&nomad_logs());
    let causes = [Cause::ProcessEnded, Cause::Paused, Cause::NetworkCut, Cause::Shutdown, Cause::Transfer];
    let mut endings = Vec::from_iter(causes.map(confirmed));
    endings.extend([confirmed(Cause::ConfigurationChange), None]);
    let leaders = [1, 3, 1, 2, 1, 2, 3].map(|number| format!("m{number}.global"));

    let mut expected = Vec::new();
    for (term, (leader, ending)) in (2..).zip(leaders.iter().zip(endings)) {
        expected.push(leader_row(term, leader, ending));
    }
    assert_eq!(leader_rows(&analysis), expected);
    assert_reports(&analysis, &["nomad.operator: transferred leadership"]);
}

#[test]
fn later_campaign_is_not_evidence_of_isolation() {
    // m1 steps down and follows m2 without a line. Its next campaign comes after m2 has stopped.
    let is_in_quiet_period = |line: &str| ("13:21:05.5".."13:21:40").contains(&line.get(15..27).unwrap_or_default());
    let files = map_lines(&nomad_logs(), |number, line| {
        if is_in_quiet_period(line) && (number == 0 || line.contains("failed to")) {
            String::new()
        } else {
            format!("{line}\n")
        }
    });
    let analysis = analyze(&files);
    let ending = analysis.leaders[2].ending.as_ref().unwrap();
    assert_eq!((ending.cause, ending.is_confirmed), (Cause::NetworkCut, false));
    assert!(!ending.explanation.contains("still isolated"));
    assert!(ending.lines.iter().all(|id| !analysis.lines[id.0 as usize].text.contains("T13:21:4")));
}

#[test]
fn consul_leader_name_does_not_duplicate_leader() {
    let lines = [
        "01.000 failed to contact quorum of nodes, stepping down",
        "01.000 entering follower state: follower=\"Node at 192.0.2.1:8300 [Follower]\" leader=",
        "03.000 New leader elected: payload=yew",
        "09.000 rejecting vote request since we have a leader: from=192.0.2.3:8300 leader=192.0.2.2:8300",
    ];
    let leaders = |lines| {
        Vec::from_iter(
            leader_rows(&analyze_text(&hashicorp_log("agent.server", lines))).into_iter().map(|row| row.leader),
        )
    };
    assert_eq!(leaders(&lines[..3]), ["192.0.2.1:8300", "yew"]);
    assert_eq!(leaders(&lines), ["192.0.2.1:8300", "192.0.2.2:8300"]);
}

#[test]
fn paste_may_start_mid_record() {
    let text = pasted_sample("higher-term.log").replacen('\n', "", 1);
    assert_reports(
        &analyze_text(&text[200..]),
        &["denied a vote 2 times", "unrecognized part of 1 line in incident.log"],
    );
}

#[test]
fn summary_without_leader_change_names_main_problem() {
    let line = "Jul 20 17:50:43 u2 etcd[5]: request sent was ignored (cluster ID mismatch: peer[5d8e2f90c1b7a344]=2e, local=7c)\n";
    let analysis = analyze_text(&line.repeat(3));
    assert_reports(
        &analysis,
        &["u2 logged at least 3 times that it cannot replicate with 5d8e2f90: the cluster ids differ."],
    );
    assert!(analysis.impairments[0].advice.contains("different cluster"));
    let won = r#"{"ts":"2031-03-04T09:10:09.204Z","msg":"a41c07be93d2f615 became leader at term 13"}"#;
    assert_reports(
        &analyze_text(&(pasted_sample("no-leader.log") + won)),
        &["in term 13.", "The election took 8.0 s."],
    );
}

#[test]
fn distant_campaigns_are_separate_leaderless_periods() {
    let text = pasted_sample("no-leader.log");
    let analysis = analyze_text(&(text.replace("T09:10", "T09:04") + &text));
    assert!(report_text(&analysis).starts_with("No leader for at least 7.4 s"));
}

#[test]
fn vote_rejections_identify_member_to_inspect() {
    let analysis = analyze_text(&String::from_iter(pasted_sample("higher-term.log").split_inclusive('\n').take(3)));
    assert!(
        analysis.confirmation_advice.starts_with("Add the log of e7305b6a.")
            && !report_text(&analysis).contains("level INFO")
    );
}

#[test]
fn application_level_leadership_loss_is_reported() {
    let lines = ["01.000 cluster leadership lost", "02.000 heartbeat timeout reached, starting election: last-leader="];
    let analysis = analyze_text(&map_text_lines(&hashicorp_log("server", &lines), |line| {
        format!("May 6 07:08:02 elm nomad[7]: {line}")
    }));
    assert_eq!(leader_rows(&analysis), [leader_row_without_term("elm", unconfirmed(Cause::Unknown))]);
    assert!(analysis.leaderless.unwrap().advice.contains("`nomad "));
}

#[test]
fn stale_heartbeat_response_implies_former_leader() {
    let line = "2031-03-13 20:18:41.100000 I | raft: a41c07be93d2f615 [term: 9] ignored a KIND message with lower term \
                from 5d8e2f90c1b7a344 [term: 7]\n";
    assert_eq!(
        leader_rows(&analyze_text(&line.replace("KIND", "MsgHeartbeatResp"))),
        [leader_row(7, "a41c07be", unconfirmed(Cause::Unknown))]
    );
    assert_eq!(leader_rows(&analyze_text(&line.replace("KIND", "MsgAppResp"))), []);
}

#[test]
fn mongodb_legacy_text_format_is_parsed() {
    let lines = [
        "01.000 This node is elm:27017 in the config",
        "02.000 election succeeded, assuming primary role in term 4",
        "20.000 Error in heartbeat (requestId: 7) to fir:27017, response status: HostUnreachable: Connection refused",
        "21.000 can't see a majority of the set, relinquishing primary",
        "21.001 transition to SECONDARY from PRIMARY",
        "31.000 Starting an election, since we've seen no PRIMARY in the past 10000ms",
        "31.000 conducting a dry run election to see if we could be elected. current term: 4",
        "31.010 VoteRequester(term 4 dry run) received a no vote from oak:27017 with reason \"candidate's data is staler\"",
    ];

    let analysis = analyze_text(&hashicorp_log("x", &lines).replace("Z [INFO]  x:", "+0000 I  REPL     [replexec-1]"));
    assert_reports(
        &analysis,
        &[
            "The last known leader was elm in term 4.",
            "fir refuses its connections",
            "because the log of elm is behind",
        ],
    );
    assert!(analysis.lines.iter().all(|line| line.text.contains("[replexec-1]")));
}

#[test]
fn sentence_about_unnamed_author_is_capitalized() {
    let analysis = analyze_text(&hashicorp_log("raft", &["01.000 failed to contact quorum of nodes, stepping down"]));
    assert!(report_text(&analysis).contains(". The writer was running"));
    assert!(analysis.leaders[0].ending.as_ref().unwrap().explanation.starts_with("The writer was running"));
}

#[test]
fn comment_is_not_parsed_as_csv_header_or_member() {
    let text = pasted_sample("slow-sync.log");
    for remark in ["I read etcd.log, and found this\n", "this is in the log: "] {
        assert_eq!(
            leader_rows(&analyze_text(&format!("{remark}{text}"))),
            leader_rows(&analyze_text(&text)),
            "{remark}"
        );
    }
}

#[test]
fn missing_votes_are_conditional_without_voter_list() {
    let failed_request_line = |peer: &str| {
        format!(
            "01.100 failed to make requestVote RPC: target=\"{{Voter {peer} {peer}:8201}}\" error=\"x509: unknown authority\""
        )
    };
    let campaign = "01.000 entering candidate state: node=\"Node at elm:8201 [Candidate]\" term=4";
    let analysis = analyze_text(&hashicorp_log(
        "storage.raft",
        &[campaign, &failed_request_line("fir"), &failed_request_line("oak")],
    ));
    assert_reports(
        &analysis,
        &["TLS with fir and oak fails", "If there are no other voters, elm needs 2 votes of 3 and is 1 short."],
    );
}

#[test]
fn earlier_startup_does_not_end_leadership() {
    let files = fault_logs("etcd-3.5-cut-from-leader");
    let first_lines =
        |file: usize, lines: usize| String::from_iter(files[file].1.split_inclusive('\n').take(lines).skip(1));
    let analysis = analyze_text(&format!("first member:\n{}second member:\n{}", first_lines(1, 9), first_lines(0, 30)));
    assert!(
        matches!(leader_rows(&analysis)[0], LeaderRow { term: Some(2), ending: Some((_, false)), .. }),
        "{:?}",
        leader_rows(&analysis)
    );
}

#[test]
fn zookeeper_votes_do_not_leak_between_members() {
    let files = load_samples([1, 2, 3].map(|number| format!("systems/zookeeper/zk{number}.log")));
    let part = |file: usize, from: usize, lines: usize| {
        String::from_iter(files[file].1.split_inclusive('\n').skip(from - 1).take(lines))
    };
    let third = part(2, 118, 14);
    let first = part(0, 117, 40);
    let joined = analyze_text(&format!("first member:\n{third}second member:\n{first}"));
    for analysis in [joined, analyze(&[("3".to_owned(), &third), ("1".to_owned(), &first)])] {
        assert_eq!(leader_rows(&analysis)[0].leader, "192.0.2.2:2888");
    }
}
