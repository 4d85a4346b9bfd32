//! Tests MongoDB, ovsdb-server, ZooKeeper, Ceph, NATS and RabbitMQ logs against the ground truth of real runs.

use quorumscope_analysis::import::Reader;
use quorumscope_analysis::{Analysis, Cause, Leadership, report, time};

use crate::{Files, filter_lines, load, map_lines, read};

/// For each system: the names of its logs, and the minimum percentage of causes that must be identified.
const SYSTEMS: [(&str, [&str; 3], usize); 6] = [
    ("mongodb", ["m1", "m2", "m3"], 100),
    ("ovsdb", ["db1", "db2", "db3"], 100),
    ("zookeeper", ["zk1", "zk2", "zk3"], 100),
    ("ceph", ["mon-a", "mon-b", "mon-c"], 100),
    ("nats", ["n1", "n2", "n3"], 50),
    ("rabbitmq", ["m1", "m2", "m3"], 50),
];

/// A row of `record.txt`: a leadership, and why the previous one ended.
struct Truth {
    term: u64,
    leader: String,
    since: String,
    cause: String,
    happened: String,
}

impl Truth {
    fn allows(&self, cause: Cause) -> bool {
        let mentions = |words: &str| self.happened.contains(words);
        match cause {
            Cause::ProcessEnded => self.cause == "ended",
            Cause::Shutdown => mentions("SIGTERM"),
            Cause::Paused => self.cause == "paused",
            Cause::NetworkCut => self.cause == "cut",
            Cause::Transfer => self.cause == "transfer",
            Cause::ConfigurationChange => self.cause == "config",
            Cause::Disrupted => mentions("higher term"),
            Cause::QuorumChanged => mentions("lowest rank") || mentions("left out") || mentions("elects again"),
            Cause::SlowDisk | Cause::OneWayCut | Cause::QuorumLost | Cause::Clock | Cause::Unknown => false,
            Cause::DiskFull | Cause::QuotaReached | Cause::FatalError | Cause::Lagging | Cause::LoggedError => false,
        }
    }

    /// Returns whether the lane name `name` matches this leader's file, host or ID.
    fn is_called(&self, name: &str) -> bool {
        let names = [name.replace('.', "-"), name.replace("rabbit@", "")];
        names.contains(&self.leader)
    }
}

fn logs(system: &str) -> Files {
    let (_, members, _) = SYSTEMS.iter().find(|(name, ..)| *name == system).unwrap();
    load(members.map(|member| format!("systems/{system}/{member}.log")))
}

/// Parses `record.txt`. Returns each group's rows, with a word that identifies the group's name.
fn record(system: &str) -> Vec<(String, Vec<Truth>)> {
    let path = format!("{}/../../tests/samples/systems/{system}/record.txt", env!("CARGO_MANIFEST_DIR"));
    let mut groups = Vec::<(String, Vec<Truth>)>::new();
    let mut name = String::new();
    for line in std::fs::read_to_string(path).unwrap().lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["The", word, ..] => word.clone_into(&mut name),
            ["term", ..] => groups.push((name.clone(), Vec::new())),
            [term, leader, since, cause, ref happened @ ..] => groups.last_mut().unwrap().1.push(Truth {
                term: term.parse().unwrap(),
                leader: leader.to_owned(),
                since: since.to_owned(),
                cause: cause.to_owned(),
                happened: happened.join(" "),
            }),
            _ => panic!("{line}"),
        }
    }
    groups
}

fn group<'a>(analysis: &'a Analysis, word: &str) -> Option<&'a Analysis> {
    std::iter::once(analysis).chain(&analysis.other_groups).find(|group| group.group.contains(word))
}

fn name<'a>(analysis: &'a Analysis, leadership: &Leadership) -> &'a str {
    &analysis.lanes[leadership.leader.0 as usize].name
}

fn causes(analysis: &Analysis) -> Vec<(Cause, bool)> {
    analysis
        .leaders
        .iter()
        .filter_map(|leadership| leadership.ending.as_ref())
        .map(|ending| (ending.cause, ending.is_confirmed))
        .collect()
}

#[test]
fn each_system_matches_recorded_leaders_and_causes() {
    for (system, _, share) in SYSTEMS {
        let whole = read(&logs(system));
        assert_eq!(whole.problems, [""; 0], "{system}");
        assert_eq!(whole.leaderless, None, "{system}");
        for (word, rows) in record(system) {
            let analysis = group(&whole, &word).unwrap();
            assert_eq!(analysis.leaders.len(), rows.len(), "{system} {word}");
            for (leadership, row) in analysis.leaders.iter().zip(&rows) {
                assert!(row.is_called(name(analysis, leadership)), "{system} {word} {}", row.term);
                assert_eq!(leadership.term, if system == "nats" { None } else { Some(row.term) });
                assert_eq!(time::format_time_of_day(leadership.from)[..11], row.since[..11], "{system} {word} {}", row.term);
            }
            let named = causes(analysis).into_iter().zip(&rows[1..]).filter(|((cause, _), _)| *cause != Cause::Unknown);
            for ((cause, _), row) in named.clone() {
                assert!(row.allows(cause), "{system} {}: {cause:?}", row.term);
            }
            assert!(100 * named.count() >= share * (rows.len() - 1), "{system} {word}");
        }
    }
}

#[test]
fn mongodb_ovsdb_zookeeper_causes_are_certain() {
    for system in ["mongodb", "ovsdb", "zookeeper"] {
        assert!(causes(&read(&logs(system))).iter().all(|&(_, sure)| sure), "{system}");
    }
}

#[test]
fn ovsdb_one_way_partitions_and_removal_are_identified() {
    use Cause::{ConfigurationChange, Disrupted, NetworkCut, OneWayCut, Paused, ProcessEnded, Shutdown, Transfer};
    let analysis = read(&load([1, 2, 3].map(|index| format!("systems/ovsdb-idle/m{index}.log"))));
    // Each member that rejoins after a partition ends a term. The last partition stalled TCP in both directions.
    let faults: [&[Cause]; 5] = [
        &[ProcessEnded, Paused],
        &[OneWayCut, Disrupted, NetworkCut, Disrupted, NetworkCut, Disrupted, OneWayCut, Disrupted],
        &[Paused, Shutdown, Transfer, Disrupted, ProcessEnded],
        &[NetworkCut, Disrupted],
        &[ConfigurationChange],
    ];
    assert_eq!(causes(&analysis), Vec::from_iter(faults.concat().into_iter().map(|cause| (cause, true))));
}

/// Asserts that a subset of the logs yields no wrong leader, and no wrong cause that is marked as certain.
fn assert_agrees_with_full_logs(system: &str, files: &[(String, String)], whole: &Analysis) {
    let part = read(files);
    let context = || format!("{system} {}\n{}", files[0].0, report::text(&part));
    for (word, rows) in record(system) {
        let (Some(analysis), Some(whole)) = (group(&part, &word), group(whole, &word)) else { continue };
        assert!(analysis.checks.iter().all(|check| check.holds == Some(true)), "{}", context());
        // A new RabbitMQ node first leads its own metadata store.
        for leadership in analysis
            .leaders
            .iter()
            .filter(|leadership| word != "metadata" || time::format_time_of_day(leadership.from).as_str() > "13:36")
        {
            let lane = &analysis.lanes[leadership.leader.0 as usize];
            let texts = [Some(&lane.name), lane.id.as_ref(), lane.address.as_ref()];
            let is_unnamed = lane.name == "the writer";
            let is_same = |other: &Leadership| {
                let other = &whole.lanes[other.leader.0 as usize];
                let stem = files[0].0.rsplit('/').next().unwrap().replace(".log", "");
                let known = [Some(&other.name), other.id.as_ref(), other.address.as_ref()];
                known.iter().any(|text| text.is_some() && texts.contains(text))
                    || (is_unnamed && other.name.replace('.', "-").ends_with(&stem))
            };

            let is_same_period = |&(_, other): &(usize, &Leadership)| match leadership.term {
                Some(_) => other.term == leadership.term,
                None => other.from <= leadership.until.unwrap_or(analysis.end) + 1_000_000,
            };
            let counterparts: Vec<_> = whole
                .leaders
                .iter()
                .enumerate()
                .filter(is_same_period)
                .filter(|(_, candidate)| is_same(candidate))
                .collect();

            // A leader that does not know of its successor still calls itself the leader.
            let is_recent =
                |(_, other): &&(usize, &Leadership)| other.until.is_none_or(|at| at > leadership.from - 30_000_000);
            let mut counterparts =
                counterparts.iter().filter(|candidate| leadership.term.is_some() || is_recent(candidate)).peekable();
            assert!(counterparts.peek().is_some(), "{} did not lead: {}", lane.name, context());
            if let Some(ending) = leadership.ending.as_ref().filter(|ending| ending.is_confirmed) {
                let is_true =
                    counterparts.any(|(index, _)| rows.get(index + 1).is_some_and(|row| row.allows(ending.cause)));
                assert!(is_true, "{:?} is false: {}", ending.cause, context());
            }
        }
    }
}

#[test]
fn log_subset_agrees_with_full_logs() {
    for (system, ..) in SYSTEMS {
        let files = logs(system);
        let whole = read(&logs(system));
        for index in 0..3 {
            assert_agrees_with_full_logs(system, &files[index..=index], &whole);
            assert_agrees_with_full_logs(system, &[files[index].clone(), files[(index + 1) % 3].clone()], &whole);
        }
    }
}

#[test]
fn silent_ceph_peon_is_not_leaderless() {
    let analysis = read(&logs("ceph")[2..]);
    assert!(analysis.leaderless.is_none_or(|leaderless| analysis.end - leaderless.since < 1_000_000));
}

#[test]
fn resumed_mongodb_primary_identifies_successor() {
    let analysis = read(&logs("mongodb")[2..]);
    let names: Vec<&str> = analysis.leaders.iter().map(|leadership| name(&analysis, leadership)).collect();
    assert_eq!(names, ["m1", "m3", "m1", "m2", "m1", "m2", "m1"]);
}

#[test]
fn earlier_peer_fault_is_not_the_cause() {
    assert_eq!(causes(&read(&logs("nats")[1..2]))[0].0, Cause::Unknown);
}

#[test]
fn excerpt_agrees_with_full_logs() {
    for (system, ..) in SYSTEMS {
        let whole = read(&logs(system));
        for (name, text) in logs(system) {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for (length, step) in [(6, 5), (30, 11)] {
                for window in lines.windows(length).step_by(step) {
                    assert_agrees_with_full_logs(system, &[(name.clone(), window.concat())], &whole);
                }
            }
        }
    }
}

#[test]
fn rotated_logs_still_identify_their_authors() {
    let starts = ["local server ID", "Name: ", "route connections on", "Ra system", "node    ", "Found self"];
    for system in ["ovsdb", "nats", "rabbitmq", "mongodb"] {
        let mut files = filter_lines(&logs(system), |line| !starts.iter().any(|start| line.contains(start)));
        for ((name, _), new) in files.iter_mut().zip(["x.log", "y.log", "z.log"]) {
            *name = new.to_owned();
        }
        let analysis = read(&files);
        let whole = read(&logs(system));
        assert!(analysis.checks.iter().all(|check| check.holds == Some(true)), "{system}");
        assert_eq!(
            (analysis.lanes.len(), analysis.leaders.len()),
            (whole.lanes.len(), whole.leaders.len()),
            "{system}"
        );
    }
}

#[test]
fn collector_prefix_does_not_change_causes() {
    for (system, ..) in SYSTEMS {
        let files = map_lines(&logs(system), |index, line| format!("[pod/server-{index}/main] {line}\n"));
        let stream = files.iter().map(|(_, text)| text.as_str()).collect::<String>();
        assert_eq!(causes(&read(&[("-".to_owned(), stream)])), causes(&read(&logs(system))), "{system}");
    }
}

#[test]
fn all_groups_are_reported_and_saved() {
    let analysis = read(&logs("rabbitmq"));
    let text = report::markdown(&analysis);
    assert!(text.starts_with("Queue 'orders' in vhost '/': The leader changed 7 times."), "{text}");
    assert!(text.contains("- The metadata store: The leader changed 4 times."));
    assert!(text.contains("## Leaders of the metadata store"));
    let mut reader = Reader::default();
    reader.push(serde_json::to_string(&analysis).unwrap().as_bytes());
    assert_eq!(reader.finish().other_groups, analysis.other_groups);
}

#[test]
fn groups_over_limit_are_counted() {
    let line = |index| {
        format!("[7] 2026/03/01 10:00:00.000000 [INF] JetStream cluster new stream leader for 'A > S{index}'\n")
    };
    let analysis = read(&[("n1.log".to_owned(), (0..30).map(line).collect::<String>())]);
    assert_eq!(analysis.other_groups.len(), 23);
    assert!(analysis.problems[0].starts_with("6 groups"), "{:?}", analysis.problems);
}

#[test]
fn advice_never_mentions_other_systems() {
    for (system, ..) in SYSTEMS {
        let text = report::text(&read(&logs(system)));
        assert!(
            !["etcd", "autopilot", "defragmentation", "Pre-vote keeps", "peer port"]
                .iter()
                .any(|phrase| text.contains(phrase))
        );
    }
}
