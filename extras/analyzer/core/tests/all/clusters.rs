//! Tests recordings of larger clusters, newer versions and quieter log levels against what really happened.

use quorumscope_analysis::{Analysis, Cause, LaneId};
use serde_json::Value;

use crate::pasted::{assert_reports, report_text};
use crate::{
    analyze, confirmed, filter_lines, leader_row, leader_rows, load_directory, map_lines, sample_path, sweep,
    unconfirmed,
};

fn load_json(name: &str) -> Value {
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
    let analysis = analyze(&load_directory("pasted/split-of-five"));
    assert_eq!(leader_rows(&analysis)[0], leader_row(6, "box", confirmed(Cause::NetworkCut)));
    assert_reports(&analysis, &["One side had box and oak; the other had ash, elm and fir."]);
}

#[test]
fn etcd_faults_yield_cause_and_sides() {
    for (run, deposes_leader, expected) in [
        ("3.5-split-of-4-1", true, Cause::NetworkCut),
        ("3.5-split-of-7-1", true, Cause::NetworkCut),
        ("3.5-cut-one-way-of-5-2", true, Cause::OneWayCut),
        ("3.5-bridge-of-5-2", true, Cause::NetworkCut),
        ("3.5-bridge-of-5-1", false, Cause::NetworkCut),
        ("3.4-bridge-of-3-1", false, Cause::NetworkCut),
        ("3.5-quota-of-3-1", false, Cause::QuotaReached),
    ] {
        let truth = load_json(&format!("clusters/etcd-{run}/truth.json"));
        let analysis = analyze(&load_directory(&format!("clusters/etcd-{run}")));
        let leadership = analysis.leaders.iter().find(|leadership| leadership.term == truth["term"].as_u64()).unwrap();
        let (cause, sure, sides) = if deposes_leader {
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
        let analysis = analyze(&load_directory(&format!("versions/{run}")));
        // The truth for NATS is that of the metadata group.
        let metadata_group = analysis.other_groups.iter().find(|group| group.group == "the metadata group");
        let analysis = metadata_group.unwrap_or(&analysis).clone();
        let truth = load_json(&format!("versions/{run}/expected.json"));
        let truth = truth.as_array().unwrap();
        let leaders: Vec<_> = leader_rows(&analysis).into_iter().map(|row| row.leader).collect();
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
    let analysis = analyze(&load_directory("versions/nats-2.15.1"));
    assert!(analysis.group.starts_with("stream "));
    assert_eq!(leader_rows(&analysis)[2].ending, unconfirmed(Cause::Paused));
}

#[test]
fn logs_without_info_give_lower_bounds() {
    let text = report_text(&analyze(&load_directory("versions/vault-2.0.1-warn")));
    assert!(text.starts_with("The leader changed at least 4 times. The input has no consensus lines at level INFO"));
    assert!(!text.contains("Add the log of") && text.contains("m2 by 2026-12-28 14:15:18.744 ?"), "{text}");

    let warnings = filter_lines(&load_directory("nomad"), |line| line.contains("[WARN]") || line.contains("[ERROR]"));
    assert_eq!(analyze(&warnings).leaderless, None);
    let warnings = filter_lines(&load_directory("versions/nats-2.15.1"), |line| line.contains("[WRN]"));
    assert!(!report_text(&analyze(&warnings)).contains("No leader at 13:44"));
}

#[test]
fn partial_logs_give_no_wrong_side_or_direction() {
    for run in ["split-of-4-1", "split-of-7-1", "cut-one-way-of-5-2", "bridge-of-5-2"] {
        let truth = load_json(&format!("clusters/etcd-3.5-{run}/truth.json"));
        let files = load_directory(&format!("clusters/etcd-3.5-{run}"));
        // Bit `i` of the mask selects file `i`.
        let subset = |mask: usize| {
            let mut selected = Vec::new();
            for (index, file) in files.iter().enumerate() {
                if mask & (1 << index) != 0 {
                    selected.push(file.clone());
                }
            }
            selected
        };
        let election_lines_only =
            filter_lines(&files, |line| ["leader", "elect", "became", "quorum"].iter().any(|word| line.contains(word)));

        for partial_logs in
            (1..1 << files.len()).step_by(sweep::long::stride()).map(subset).chain([election_lines_only])
        {
            let analysis = analyze(&partial_logs);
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
    let analysis = analyze(&load_directory("versions/etcd-3.7.1")[..1]);
    assert_eq!(leader_rows(&analysis).pop(), Some(leader_row(8, "m1", confirmed(Cause::ConfigurationChange))));
}

/// RabbitMQ 4.3.6 names the dead leader with its old term, and 4.2.5 with the new one.
#[test]
fn rabbitmq_dead_leader_with_old_term_is_not_new() {
    let files = load_directory("systems/rabbitmq");
    let newer = map_lines(&files, |_, line| {
        line.replace("orders',rabbit@m1} in term 2", "orders',rabbit@m1} in term 1") + "\n"
    });
    assert_ne!(newer, files);
    assert_eq!(leader_rows(&analyze(&newer)), leader_rows(&analyze(&files)));
}
