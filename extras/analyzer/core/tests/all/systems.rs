//! Tests MongoDB, ovsdb-server, ZooKeeper, Ceph, NATS and RabbitMQ logs against the ground truth of real runs.

use quorumscope_analysis::import::Reader;
use quorumscope_analysis::{Analysis, Cause, Lane, Leadership, report, time};

use crate::{Files, analyze, filter_lines, load_samples, map_lines};

const SECOND_US: i64 = 1_000_000;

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
struct RecordedLeadership {
    term: u64,
    leader: String,
    since: String,
    cause: String,
    description: String,
}

impl RecordedLeadership {
    fn allows_cause(&self, cause: Cause) -> bool {
        let mentions = |words: &str| self.description.contains(words);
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
    fn has_leader_named(&self, name: &str) -> bool {
        let names = [name.replace('.', "-"), name.replace("rabbit@", "")];
        names.contains(&self.leader)
    }
}

fn system_logs(system: &str) -> Files {
    let (_, members, _) = SYSTEMS.iter().find(|(name, ..)| *name == system).unwrap();
    load_samples(members.map(|member| format!("systems/{system}/{member}.log")))
}

/// Parses `record.txt`. Returns each group's rows, with a word that identifies the group's name.
fn parse_record(system: &str) -> Vec<(String, Vec<RecordedLeadership>)> {
    let path = format!("{}/../samples/systems/{system}/record.txt", env!("CARGO_MANIFEST_DIR"));
    let mut groups = Vec::<(String, Vec<RecordedLeadership>)>::new();
    let mut name = String::new();
    for line in std::fs::read_to_string(path).unwrap().lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["The", word, ..] => word.clone_into(&mut name),
            ["term", ..] => groups.push((name.clone(), Vec::new())),
            [term, leader, since, cause, ref description @ ..] => {
                groups.last_mut().unwrap().1.push(RecordedLeadership {
                    term: term.parse().unwrap(),
                    leader: leader.to_owned(),
                    since: since.to_owned(),
                    cause: cause.to_owned(),
                    description: description.join(" "),
                })
            }
            _ => panic!("{line}"),
        }
    }
    groups
}

fn find_group<'a>(analysis: &'a Analysis, word: &str) -> Option<&'a Analysis> {
    std::iter::once(analysis).chain(&analysis.other_groups).find(|group| group.group.contains(word))
}

fn leader_name<'a>(analysis: &'a Analysis, leadership: &Leadership) -> &'a str {
    &analysis.lanes[leadership.leader.0 as usize].name
}

fn ending_causes(analysis: &Analysis) -> Vec<(Cause, bool)> {
    analysis
        .leaders
        .iter()
        .filter_map(|leadership| leadership.ending.as_ref())
        .map(|ending| (ending.cause, ending.is_confirmed))
        .collect()
}

#[test]
fn each_system_matches_recorded_leaders_and_causes() {
    for (system, _, min_percent) in SYSTEMS {
        let full = analyze(&system_logs(system));
        assert_eq!(full.problems, [""; 0], "{system}");
        assert_eq!(full.leaderless, None, "{system}");
        for (group_keyword, rows) in parse_record(system) {
            let analysis = find_group(&full, &group_keyword).unwrap();
            assert_eq!(analysis.leaders.len(), rows.len(), "{system} {group_keyword}");
            for (leadership, row) in analysis.leaders.iter().zip(&rows) {
                assert!(
                    row.has_leader_named(leader_name(analysis, leadership)),
                    "{system} {group_keyword} {}",
                    row.term
                );
                assert_eq!(leadership.term, if system == "nats" { None } else { Some(row.term) });
                assert_eq!(
                    time::format_time_of_day(leadership.from)[..11],
                    row.since[..11],
                    "{system} {group_keyword} {}",
                    row.term
                );
            }
            let identified =
                ending_causes(analysis).into_iter().zip(&rows[1..]).filter(|((cause, _), _)| *cause != Cause::Unknown);
            for ((cause, _), row) in identified.clone() {
                assert!(row.allows_cause(cause), "{system} {}: {cause:?}", row.term);
            }
            assert!(100 * identified.count() >= min_percent * (rows.len() - 1), "{system} {group_keyword}");
        }
    }
}

#[test]
fn mongodb_ovsdb_zookeeper_causes_are_certain() {
    for system in ["mongodb", "ovsdb", "zookeeper"] {
        assert!(ending_causes(&analyze(&system_logs(system))).iter().all(|&(_, sure)| sure), "{system}");
    }
}

#[test]
fn ovsdb_one_way_partitions_and_removal_are_identified() {
    use Cause::{ConfigurationChange, Disrupted, NetworkCut, OneWayCut, Paused, ProcessEnded, Shutdown, Transfer};
    let analysis = analyze(&load_samples([1, 2, 3].map(|index| format!("systems/ovsdb-idle/m{index}.log"))));
    // Each member that rejoins after a partition ends a term. The last partition stalled TCP in both directions.
    let faults: [&[Cause]; 5] = [
        &[ProcessEnded, Paused],
        &[OneWayCut, Disrupted, NetworkCut, Disrupted, NetworkCut, Disrupted, OneWayCut, Disrupted],
        &[Paused, Shutdown, Transfer, Disrupted, ProcessEnded],
        &[NetworkCut, Disrupted],
        &[ConfigurationChange],
    ];
    assert_eq!(ending_causes(&analysis), Vec::from_iter(faults.concat().into_iter().map(|cause| (cause, true))));
}

/// Whether `lane`, from an analysis of the file at `path`, is the same member as `real_lane`.
fn is_same_member(lane: &Lane, real_lane: &Lane, path: &str) -> bool {
    let identifiers = [Some(&lane.name), lane.id.as_ref(), lane.address.as_ref()];
    let real_identifiers = [Some(&real_lane.name), real_lane.id.as_ref(), real_lane.address.as_ref()];
    if real_identifiers.iter().any(|identifier| identifier.is_some() && identifiers.contains(identifier)) {
        return true;
    }
    let file_stem = path.rsplit('/').next().unwrap().replace(".log", "");
    lane.name == "the writer" && real_lane.name.replace('.', "-").ends_with(&file_stem)
}

/// Whether `leadership`, which belongs to `analysis`, has the term of `real`, or else about the same time.
fn is_same_period(leadership: &Leadership, analysis: &Analysis, real: &Leadership) -> bool {
    if leadership.term.is_some() {
        return real.term == leadership.term;
    }
    let starts_in_time = real.from <= leadership.until.unwrap_or(analysis.end) + SECOND_US;
    // A leader that does not know of its successor still calls itself the leader.
    let is_recent = real.until.is_none_or(|end| end > leadership.from - 30 * SECOND_US);
    starts_in_time && is_recent
}

/// Asserts that a subset of the logs yields no wrong leader, and no wrong cause that is marked as certain.
fn assert_agrees_with_full_logs(system: &str, files: &[(String, String)], full: &Analysis) {
    let partial = analyze(files);
    let context = || format!("{system} {}\n{}", files[0].0, report::text(&partial));
    for (group_keyword, rows) in parse_record(system) {
        let (Some(analysis), Some(full)) = (find_group(&partial, &group_keyword), find_group(full, &group_keyword))
        else {
            continue;
        };
        assert!(analysis.checks.iter().all(|check| check.holds == Some(true)), "{}", context());
        // A new RabbitMQ node first leads its own metadata store.
        let is_checked = |leadership: &&Leadership| {
            group_keyword != "metadata" || time::format_time_of_day(leadership.from).as_str() > "13:36"
        };
        for leadership in analysis.leaders.iter().filter(is_checked) {
            let lane = &analysis.lanes[leadership.leader.0 as usize];

            // Find the indexes of the leaderships in the full analysis that this one may be.
            let mut counterparts = Vec::new();
            for (index, real) in full.leaders.iter().enumerate() {
                let real_lane = &full.lanes[real.leader.0 as usize];
                if is_same_period(leadership, analysis, real) && is_same_member(lane, real_lane, &files[0].0) {
                    counterparts.push(index);
                }
            }

            assert!(!counterparts.is_empty(), "{} did not lead: {}", lane.name, context());
            if let Some(ending) = leadership.ending.as_ref().filter(|ending| ending.is_confirmed) {
                let is_true = counterparts
                    .iter()
                    .any(|index| rows.get(index + 1).is_some_and(|row| row.allows_cause(ending.cause)));
                assert!(is_true, "{:?} is false: {}", ending.cause, context());
            }
        }
    }
}

#[test]
fn log_subset_agrees_with_full_logs() {
    for (system, ..) in SYSTEMS {
        let files = system_logs(system);
        let full = analyze(&system_logs(system));
        for index in 0..3 {
            assert_agrees_with_full_logs(system, &files[index..=index], &full);
            assert_agrees_with_full_logs(system, &[files[index].clone(), files[(index + 1) % 3].clone()], &full);
        }
    }
}

#[test]
fn silent_ceph_peon_is_not_leaderless() {
    let analysis = analyze(&system_logs("ceph")[2..]);
    assert!(analysis.leaderless.is_none_or(|leaderless| analysis.end - leaderless.since < SECOND_US));
}

#[test]
fn resumed_mongodb_primary_identifies_successor() {
    let analysis = analyze(&system_logs("mongodb")[2..]);
    let names: Vec<&str> = analysis.leaders.iter().map(|leadership| leader_name(&analysis, leadership)).collect();
    assert_eq!(names, ["m1", "m3", "m1", "m2", "m1", "m2", "m1"]);
}

#[test]
fn earlier_peer_fault_is_not_the_cause() {
    assert_eq!(ending_causes(&analyze(&system_logs("nats")[1..2]))[0].0, Cause::Unknown);
}

#[test]
#[ignore = "slow without optimisation"]
fn excerpt_agrees_with_full_logs() {
    for (system, ..) in SYSTEMS {
        let full = analyze(&system_logs(system));
        for (name, text) in system_logs(system) {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for (length, step) in [(6, 5), (30, 11)] {
                for window in lines.windows(length).step_by(step) {
                    assert_agrees_with_full_logs(system, &[(name.clone(), window.concat())], &full);
                }
            }
        }
    }
}

#[test]
fn rotated_logs_still_identify_their_authors() {
    let starts = ["local server ID", "Name: ", "route connections on", "Ra system", "node    ", "Found self"];
    for system in ["ovsdb", "nats", "rabbitmq", "mongodb"] {
        let mut files = filter_lines(&system_logs(system), |line| !starts.iter().any(|start| line.contains(start)));
        for ((name, _), new) in files.iter_mut().zip(["x.log", "y.log", "z.log"]) {
            *name = new.to_owned();
        }
        let analysis = analyze(&files);
        let full = analyze(&system_logs(system));
        assert!(analysis.checks.iter().all(|check| check.holds == Some(true)), "{system}");
        assert_eq!((analysis.lanes.len(), analysis.leaders.len()), (full.lanes.len(), full.leaders.len()), "{system}");
    }
}

#[test]
fn collector_prefix_does_not_change_causes() {
    for (system, ..) in SYSTEMS {
        let files = map_lines(&system_logs(system), |index, line| format!("[pod/server-{index}/main] {line}\n"));
        let stream = files.iter().map(|(_, text)| text.as_str()).collect::<String>();
        assert_eq!(
            ending_causes(&analyze(&[("-".to_owned(), stream)])),
            ending_causes(&analyze(&system_logs(system))),
            "{system}"
        );
    }
}

#[test]
fn all_groups_are_reported_and_saved() {
    let analysis = analyze(&system_logs("rabbitmq"));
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
    let analysis = analyze(&[("n1.log".to_owned(), (0..30).map(line).collect::<String>())]);
    assert_eq!(analysis.other_groups.len(), 23);
    assert!(analysis.problems[0].starts_with("6 groups"), "{:?}", analysis.problems);
}

#[test]
fn advice_never_mentions_other_systems() {
    for (system, ..) in SYSTEMS {
        let text = report::text(&analyze(&system_logs(system)));
        assert!(
            !["etcd", "autopilot", "defragmentation", "Pre-vote keeps", "peer port"]
                .iter()
                .any(|phrase| text.contains(phrase))
        );
    }
}
