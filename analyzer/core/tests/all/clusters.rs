//! Tests recordings of larger clusters, newer versions and quieter log levels against what really happened.

use quorumscope_analysis::{Analysis, Cause, LaneId};
use serde_json::Value;

use crate::pasted::{assert_reports, report_text};
use crate::{directory, filter_lines, map_lines, read, row, rows, sample_path, sweep};

fn json(name: &str) -> Value {
    serde_json::from_slice(&std::fs::read(sample_path(name)).unwrap()).unwrap()
}

fn side_names(analysis: &Analysis, sides: &[Vec<LaneId>]) -> Vec<Vec<String>> {
    let names = |side: &Vec<LaneId>| {
        let mut names: Vec<_> = side.iter().map(|lane| analysis.lanes[lane.0 as usize].name.clone()).collect();
        names.sort();
        names
    };
    sides.iter().map(names).collect()
}

#[test]
fn split_of_five_names_both_sides() {
    let analysis = read(&directory("pasted/split-of-five"));
    assert_eq!(rows(&analysis)[0], row(6, "box", Some((Cause::NetworkCut, true))));
    assert_reports(&analysis, &["One side had box and oak; the other had ash, elm and fir."]);
}

#[test]
fn etcd_faults_yield_cause_and_sides() {
    for (run, deposes, expected) in [
        ("3.5-split-of-4-1", true, Cause::NetworkCut),
        ("3.5-split-of-7-1", true, Cause::NetworkCut),
        ("3.5-cut-one-way-of-5-2", true, Cause::OneWayCut),
        ("3.5-bridge-of-5-2", true, Cause::NetworkCut),
        ("3.5-bridge-of-5-1", false, Cause::NetworkCut),
        ("3.4-bridge-of-3-1", false, Cause::NetworkCut),
        ("3.5-quota-of-3-1", false, Cause::QuotaReached),
    ] {
        let truth = json(&format!("clusters/etcd-{run}/truth.json"));
        let analysis = read(&directory(&format!("clusters/etcd-{run}")));
        let leadership = analysis.leaders.iter().find(|leadership| leadership.term == truth["term"].as_u64()).unwrap();
        let (cause, sure, sides) = if deposes {
            let ending = leadership.ending.as_ref().expect(run);
            (ending.cause, ending.is_confirmed, &ending.sides)
        } else {
            let impairment = analysis.impairments.first().expect(run);
            (impairment.cause, impairment.is_confirmed, &impairment.sides)
        };
        let true_sides: Vec<Vec<String>> = serde_json::from_value(truth["sides"].clone()).unwrap_or_default();
        assert_eq!((cause, sure, side_names(&analysis, sides)), (expected, true, true_sides), "{run}");
    }
}

#[test]
fn newer_versions_yield_true_leaders_and_causes() {
    for (run, known_causes) in [("etcd-3.7.1", 7), ("nats-2.15.1", 6), ("vault-2.0.1-warn", 4), ("seaweedfs-4.18", 0)] {
        let analysis = read(&directory(&format!("versions/{run}")));
        let truth = json(&format!("versions/{run}/expected.json"));
        let truth = truth.as_array().unwrap();
        let leaders: Vec<_> = rows(&analysis).into_iter().map(|row| row.leader).collect();
        assert_eq!(leaders, Vec::from_iter(truth.iter().map(|row| row["leader"].as_str().unwrap())), "{run}");
        assert_eq!((analysis.lanes.len(), &analysis.leaderless), (3, &None), "{run}");

        let endings = analysis.leaders.iter().filter_map(|leadership| leadership.ending.as_ref()).zip(&truth[1..]);
        let endings: Vec<_> = endings.filter(|(ending, _)| ending.cause != Cause::Unknown).collect();
        assert_eq!(endings.len(), known_causes, "{run}");
        for (ending, next) in endings {
            let is_consistent = match next["cause"].as_str().unwrap() {
                "ended" => matches!(ending.cause, Cause::ProcessEnded | Cause::Shutdown),
                "paused" => matches!(ending.cause, Cause::Paused | Cause::SlowDisk),
                "cut" => ending.cause == Cause::NetworkCut,
                "transfer" => ending.cause == Cause::Transfer,
                // NATS 2.15.1 transfers leadership when its leader is removed, and logs nothing else.
                _ => {
                    ending.cause == Cause::ConfigurationChange
                        || (!ending.is_confirmed && ending.explanation.contains("removal"))
                }
            };
            assert!(is_consistent, "{run}: {next} is not {ending:?}");
        }
    }
}

#[test]
fn nats_pause_is_the_same_in_every_group() {
    let analysis = read(&directory("versions/nats-2.15.1"));
    assert_eq!(rows(&analysis.other_groups[0])[2].ending, Some((Cause::Paused, false)));
}

#[test]
fn logs_without_info_give_lower_bounds() {
    let text = report_text(&read(&directory("versions/vault-2.0.1-warn")));
    assert!(text.starts_with("The leader changed at least 4 times. The input has no consensus lines at level INFO"));
    assert!(!text.contains("Add the log of") && text.contains("m2 by 2026-12-28 14:15:18.744 ?"), "{text}");

    let warnings = filter_lines(&directory("nomad"), |line| line.contains("[WARN]") || line.contains("[ERROR]"));
    assert_eq!(read(&warnings).leaderless, None);
    let warnings = filter_lines(&directory("versions/nats-2.15.1"), |line| line.contains("[WRN]"));
    assert!(!report_text(&read(&warnings)).contains("No leader at 13:44"));
}

#[test]
fn partial_logs_give_no_wrong_side_or_direction() {
    for run in ["split-of-4-1", "split-of-7-1", "cut-one-way-of-5-2", "bridge-of-5-2"] {
        let truth = json(&format!("clusters/etcd-3.5-{run}/truth.json"));
        let files = directory(&format!("clusters/etcd-3.5-{run}"));
        let subset = |bits: usize| {
            files.iter().enumerate().filter(|(index, _)| bits >> index & 1 == 1).map(|(_, file)| file.clone()).collect()
        };
        let filtered =
            filter_lines(&files, |line| ["leader", "elect", "became", "quorum"].iter().any(|word| line.contains(word)));
        for part in (1..1 << files.len()).step_by(sweep::stride()).map(subset).chain([filtered]) {
            let analysis = read(&part);
            let leadership = analysis.leaders.iter().find(|leadership| leadership.term == truth["term"].as_u64());
            let Some(ending) = leadership.and_then(|leadership| leadership.ending.as_ref()) else { continue };
            let is_one_way = run.starts_with("cut-one-way");
            assert!(is_one_way || ending.cause != Cause::OneWayCut, "{run}: {ending:?}");
            assert!(!is_one_way || !ending.explanation.contains("neither"), "{run}: {ending:?}");
            assert!(run.starts_with("bridge") || !ending.explanation.contains("with both"), "{run}: {ending:?}");
            for (index, side) in side_names(&analysis, &ending.sides).iter().enumerate() {
                let opposite = truth["sides"][1 - index].as_array().unwrap();
                assert!(side.iter().all(|name| !opposite.contains(&name.as_str().into())), "{run}: {ending:?}");
            }
        }
    }
}

#[test]
fn removal_ends_leadership_in_own_log() {
    let analysis = read(&directory("versions/etcd-3.7.1")[..1]);
    assert_eq!(rows(&analysis).pop(), Some(row(8, "m1", Some((Cause::ConfigurationChange, true)))));
}

/// RabbitMQ 4.3.6 names the dead leader with its old term, and 4.2.5 with the new one.
#[test]
fn rabbitmq_dead_leader_with_old_term_is_not_new() {
    let files = directory("systems/rabbitmq");
    let newer = map_lines(&files, |_, line| {
        line.replace("orders',rabbit@m1} in term 2", "orders',rabbit@m1} in term 1") + "\n"
    });
    assert_ne!(newer, files);
    assert_eq!(rows(&read(&newer)), rows(&read(&files)));
}
