//! Compares the judge with official answers, and with a search that tries all that the Raft paper's Figure 2
//! allows.
//!
//! `scenario::history` has the tests that need the simulator.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::{History, Leadership, NodeLog, Verdict, candidates, judge, losses, safe_index};

const FIGURE_7: &str = "1 1 1 4 4 5 5 6 6 6 | 1 1 1 4 4 5 5 6 6 | 1 1 1 4 | 1 1 1 4 4 5 5 6 6 6 6 | \
    1 1 1 4 4 5 5 6 6 6 7 7 | 1 1 1 4 4 4 4 | 1 1 1 2 2 2 3 3 3 3 3";

type Log = Vec<Term>;

/// The log of each node, with the last term in which the node takes part. The list is sorted.
type Logs = Vec<(Term, Log)>;

/// Parses logs that are separated by `|`.
fn parse(text: &str) -> Vec<NodeLog> {
    let parse_log = |log: &str| log.split_whitespace().map(|term| Term(term.parse().unwrap())).collect();
    let new_node = |(id, log)| NodeLog { node: NodeId(id), log: parse_log(log), current_term: None };
    (1..).zip(text.split('|')).map(new_node).collect()
}

fn to_nodes(logs: &Logs, has_terms: bool) -> Vec<NodeLog> {
    let mut nodes = Vec::new();
    for (id, (term, log)) in (1..).zip(logs) {
        nodes.push(NodeLog { node: NodeId(id), log: log.clone(), current_term: has_terms.then_some(*term) });
    }
    nodes
}

fn ids(numbers: &[u32]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

#[track_caller]
fn history_of(nodes: &[NodeLog], committed: u64) -> History {
    match judge(nodes, LogIndex(committed)) {
        Verdict::Possible(history) => history,
        other => panic!("{nodes:?}: {other:?}"),
    }
}

#[track_caller]
fn reason_against(text: &str, committed: u64) -> String {
    match judge(&parse(text), LogIndex(committed)) {
        Verdict::Impossible(impossibility) => impossibility.reason,
        other => panic!("{text}: {other:?}"),
    }
}

fn is_up_to_date(candidate: &Log, voter: &Log) -> bool {
    (candidate.last(), candidate.len()) >= (voter.last(), voter.len())
}

/// The index that the leader of `term` can commit in these logs.
fn commit_index<'a>(logs: impl Iterator<Item = &'a Log>, term: Term) -> usize {
    let mut lengths: Vec<usize> = logs.map(|log| if log.last() == Some(&term) { log.len() } else { 0 }).collect();
    lengths.sort_unstable();
    lengths[(lengths.len() - 1) / 2]
}

/// Plays `leaderships` from empty logs, and checks each against Figure 2. Returns the logs and the highest commit
/// index.
fn play(node_count: usize, leaderships: &[Leadership]) -> (Vec<Log>, usize) {
    let position = |node: NodeId| node.0 as usize - 1;
    let mut logs = vec![Log::new(); node_count];
    let mut committed = 0;
    assert!(leaderships.is_sorted_by(|a, b| a.term < b.term), "{leaderships:?}");
    for leadership in leaderships {
        let leader = position(leadership.leader);
        assert!(
            2 * leadership.voters.len() > node_count && leadership.voters.contains(&leadership.leader),
            "{leaderships:?}"
        );
        assert!(
            leadership.voters.iter().all(|voter| is_up_to_date(&logs[leader], &logs[position(*voter)])),
            "{leaderships:?}"
        );
        logs[leader].extend(vec![leadership.term; leadership.appended]);
        for &(follower, length) in &leadership.replicated {
            let prefix = logs[leader][..length].to_vec();
            assert!(
                !logs[position(follower)].starts_with(&prefix),
                "a follower keeps matching entries: {leaderships:?}"
            );
            logs[position(follower)] = prefix;
        }
        committed = committed.max(commit_index(logs.iter(), leadership.term));
    }
    (logs, committed)
}

/// Returns all results of one term: each possible leader appends up to `max_length`, and replicates any prefixes.
fn successors(logs: &Logs, term: Term, max_length: usize) -> BTreeSet<Logs> {
    let mut results = BTreeSet::new();
    for (leader, (last_term, old_log)) in logs.iter().enumerate() {
        let votes = logs.iter().filter(|(last_term, log)| *last_term >= term && is_up_to_date(old_log, log)).count();
        if *last_term < term || 2 * votes <= logs.len() || logs[..leader].contains(&logs[leader]) {
            continue;
        }
        for length in old_log.len()..=max_length {
            let mut new_log = old_log.clone();
            new_log.resize(length, term);
            let mut states = vec![logs.clone()];
            states[0][leader].1.clone_from(&new_log);
            for follower in (0..logs.len()).filter(|node| *node != leader && logs[*node].0 >= term) {
                for mut state in states.clone() {
                    for prefix in (1..=length).map(|end| &new_log[..end]) {
                        if !logs[follower].1.starts_with(prefix) {
                            state[follower].1 = prefix.to_vec();
                            states.push(state.clone());
                        }
                    }
                }
            }
            for mut state in states {
                state.sort();
                results.insert(state);
            }
        }
    }
    results
}

/// Maps all logs that can occur to their highest commit index. `last_terms` is sorted, and has one term for each node.
fn reachable(last_terms: &[u64], max_length: usize) -> BTreeMap<Logs, usize> {
    let empty: Logs = last_terms.iter().map(|term| (Term(*term), Log::new())).collect();
    let mut states = BTreeMap::from([(empty, 0)]);
    for term in (1..=last_terms[last_terms.len() - 1]).map(Term) {
        for (logs, committed) in states.clone() {
            for next in successors(&logs, term, max_length) {
                let now_committed = committed.max(commit_index(next.iter().map(|(_, log)| log), term));
                let highest = states.entry(next).or_default();
                *highest = now_committed.max(*highest);
            }
        }
    }
    states
}

/// Returns all sorted lists of logs whose terms do not decrease and do not exceed `max_term`.
fn all_logs(last_terms: &[u64], max_term: u64, max_length: usize) -> BTreeSet<Logs> {
    let mut single_logs = BTreeSet::from([Log::new()]);
    for _ in 0..max_length {
        for log in single_logs.clone() {
            for term in log.last().map_or(1, |last| last.0)..=max_term {
                single_logs.insert([&log[..], &[Term(term)]].concat());
            }
        }
    }

    let mut lists = BTreeSet::from([Logs::new()]);
    for &last_term in last_terms {
        for list in std::mem::take(&mut lists) {
            for log in &single_logs {
                let longer = [&list[..], &[(Term(last_term), log.clone())]].concat();
                if longer.is_sorted() {
                    lists.insert(longer);
                }
            }
        }
    }
    lists
}

/// Checks the verdict on all logs and commit indexes within the bounds, and plays each history. Without `has_terms`,
/// `last_terms` must leave room after `max_term` for the elections that the logs need.
fn compare_verdicts(last_terms: &[u64], max_term: u64, max_length: usize, has_terms: bool) {
    // A history may pass through longer logs.
    let possible = reachable(last_terms, max_length + 1);
    for logs in all_logs(last_terms, max_term, max_length) {
        let nodes = to_nodes(&logs, has_terms);
        for committed in 0..=max_length {
            let is_possible = possible.get(&logs).is_some_and(|highest| committed <= *highest);
            match judge(&nodes, LogIndex(committed as u64)) {
                Verdict::Possible(history) => {
                    let (played_logs, played_commit) = play(nodes.len(), &history.leaderships);
                    assert!(played_logs.iter().eq(nodes.iter().map(|node| &node.log)), "{logs:?}: {history:?}");
                    assert!(is_possible && played_commit >= committed, "{logs:?}, committed {committed}");
                }
                Verdict::Impossible(_) => assert!(!is_possible, "{logs:?}, committed {committed}"),
                Verdict::Undecided(limit) => panic!("{logs:?}, committed {committed}: {limit}"),
            }
        }
    }
}

#[test]
fn verdicts_match_exhaustive_search() {
    compare_verdicts(&[3], 2, 2, false);
    compare_verdicts(&[4; 2], 3, 2, false);
    compare_verdicts(&[5; 3], 4, 2, false);
}

#[test]
#[ignore = "slow without optimisation"]
fn larger_clusters_match_exhaustive_search() {
    compare_verdicts(&[5; 4], 3, 1, false);
    if !crate::sweep::long::is_complete() {
        return;
    }
    compare_verdicts(&[4; 3], 3, 3, false);
    compare_verdicts(&[5; 5], 3, 2, false);
    compare_verdicts(&[1, 2, 3, 3, 3], 3, 2, true);
    compare_losses(5, 3, 2);
}

/// Term 3 needed two voters with empty logs. One got its entry in term 4, and the other from another leader in term 5.
#[test]
fn default_term_leaves_room_for_all_elections() {
    assert_eq!(history_of(&parse("1 | 1 | 2 | 2 | 3"), 0).default_term, Term(5));
}

#[test]
fn verdicts_with_current_terms_match_exhaustive_search() {
    for last_terms in [[1, 1, 3], [1, 3, 3], [2, 3, 4], [3, 3, 3]] {
        compare_verdicts(&last_terms, 3, 2, true);
    }
}

/// The entries that `losses` lists, as pairs of index and term.
fn lost_entries(nodes: &[NodeLog]) -> Vec<(u64, Term)> {
    let mut entries = Vec::new();
    for loss in losses(nodes) {
        entries.extend((loss.first.0..=loss.last.0).map(|index| (index, loss.term)));
    }
    entries.sort_unstable();
    entries
}

/// Plays the run of each loss, and checks that it removes the entries from all logs.
fn check_losses(nodes: &[NodeLog]) {
    let history = history_of(nodes, 0);
    for loss in losses(nodes) {
        let (logs, _) = play(nodes.len(), &loss.leaderships(nodes, &history));
        for index in loss.first.0..=loss.last.0 {
            assert!(logs.iter().all(|log| log.get(index as usize - 1) != Some(&loss.term)), "{nodes:?}: {loss:?}");
        }
    }
}

/// Checks that each listed loss can happen, and that no term changes which entries are safe. By induction, they stay.
fn compare_losses(node_count: usize, max_term: u64, max_length: usize) {
    let next_term = Term(max_term + 1);
    for logs in reachable(&vec![max_term; node_count], max_length).into_keys() {
        let nodes = to_nodes(&logs, false);
        check_losses(&nodes);

        let winner = candidates(&nodes, &[]).iter().position(|candidate| candidate.can_win).unwrap();
        let safe_prefix = &logs[winner].1[..safe_index(&nodes).0 as usize];
        let mut unsafe_entries = BTreeSet::new();
        for (_, log) in &logs {
            let entries = (1..).zip(log.iter().copied());
            unsafe_entries.extend(entries.filter(|(index, term)| safe_prefix.get(*index as usize - 1) != Some(term)));
        }
        assert!(lost_entries(&nodes).iter().eq(&unsafe_entries), "{logs:?}");

        let running: Logs = logs.iter().map(|(_, log)| (next_term, log.clone())).collect();
        for next in successors(&running, next_term, max_length + 1) {
            let next_nodes = to_nodes(&next, false);
            assert!(safe_index(&next_nodes).0 >= safe_prefix.len() as u64, "{logs:?} to {next:?}");
            for (candidate, (_, log)) in candidates(&next_nodes, &[]).iter().zip(&next) {
                assert!(!candidate.can_win || log.starts_with(safe_prefix), "{logs:?} to {next:?}");
            }
        }
    }
}

#[test]
fn losses_match_exhaustive_search() {
    compare_losses(3, 3, 2);
}

/// All winners of the next election have index 2. But n1 can replace the last entry of n2 by one of term 2, after which
/// n2 votes for n4.
#[test]
fn loss_may_need_several_elections() {
    let nodes = parse("1 2 2 4 | 1 2 5 | 1 2 5 | 1 3 | 1");
    let winners: Vec<bool> = candidates(&nodes, &[]).iter().map(|candidate| candidate.can_win).collect();
    assert_eq!(winners, [true, true, true, false, false]);
    assert_eq!(safe_index(&nodes), LogIndex(1));
    let loss = &losses(&nodes)[0];
    assert_eq!((loss.first, loss.last, loss.leader, loss.earlier_elections), (LogIndex(2), LogIndex(2), NodeId(4), 1));
    check_losses(&nodes);

    // Here a second holder of the older entry must first lose it to n3.
    let nodes = parse("1 2 2 4 | 1 2 2 4 | 1 2 5 | 1 3 | 1");
    assert_eq!(losses(&nodes)[0].earlier_elections, 4);
    check_losses(&nodes);
}

#[test]
fn figure_8_is_decided_in_every_state() {
    for (text, default_term, highest_commit, safe) in [
        ("1 2 | 1 2 | 1 | 1 | 1", 2, 1, 1),
        ("1 2 | 1 2 | 1 | 1 | 1 3", 3, 1, 1),
        ("1 2 | 1 2 | 1 2 | 1 | 1 3", 4, 1, 1),
        ("1 2 4 | 1 2 | 1 2 | 1 | 1 3", 4, 1, 1),
        ("1 3 | 1 3 | 1 3 | 1 3 | 1 3", 3, 2, 2),
        ("1 2 4 | 1 2 4 | 1 2 4 | 1 | 1 3", 4, 3, 3),
    ] {
        let nodes = parse(text);
        for committed in 0..=highest_commit {
            assert_eq!(history_of(&nodes, committed).default_term, Term(default_term), "{text}");
        }
        assert!(reason_against(text, highest_commit + 1).contains("cannot be committed"), "{text}");
        assert_eq!(safe_index(&nodes), LogIndex(safe), "{text}");
    }
}

#[test]
fn reason_names_the_election_that_fails() {
    assert_eq!(
        reason_against("1 | 2 | 3 4", 0),
        "term 3 starts at index 1 in n3's log, but its leader could not have been elected: it needed 2 votes and could \
         get at most 1, because the other nodes had more up-to-date logs (§5.4.1)"
    );
}

/// These logs can occur. n2 leads term 1 and again term 4, where it appends an entry. Only with that entry can it win
/// term 7 and replicate index 1, and it loses the entry in term 8.
#[test]
fn history_that_needs_a_lost_entry_is_undecided() {
    let nodes = parse("1 | 3 8 | 1 | 2 | 5 | 3 6 | 3 8");
    let leadership = |term, leader, voters: &[u32], appended, replicated: &[(u32, usize)]| Leadership {
        term: Term(term),
        leader: NodeId(leader),
        voters: ids(voters),
        appended,
        replicated: replicated.iter().map(|(node, length)| (NodeId(*node), *length)).collect(),
    };
    let leaderships = [
        leadership(1, 2, &[1, 2, 3, 4], 1, &[]),
        leadership(2, 4, &[1, 3, 4, 5], 1, &[]),
        leadership(3, 6, &[1, 3, 5, 6], 1, &[]),
        leadership(4, 2, &[1, 2, 3, 5], 1, &[]),
        leadership(5, 5, &[1, 3, 5, 7], 1, &[]),
        leadership(6, 6, &[1, 3, 6, 7], 1, &[(7, 1)]),
        leadership(7, 2, &[1, 2, 3, 7], 0, &[(1, 1), (3, 1)]),
        leadership(8, 7, &[1, 3, 4, 7], 1, &[(2, 2)]),
    ];
    assert!(play(nodes.len(), &leaderships).0.iter().eq(nodes.iter().map(|node| &node.log)));
    assert!(matches!(judge(&nodes, LogIndex::ZERO), Verdict::Undecided(_)));
}

/// Both sets are impossible for the same reason. In the second, too many free terms could have had a leader.
#[test]
fn search_ends_at_its_limit() {
    reason_against("1 | 1 | 9 | 10 | 11", 0);
    let nodes = parse("1 | 1 | 9000000000 | 9000000001 | 9000000002");
    assert!(matches!(judge(&nodes, LogIndex::ZERO), Verdict::Undecided(_)));
}

/// Question 1 of the Raft quiz (Ongaro's thesis, Appendix A.1), parts (a) to (c). It asks about single logs.
#[test]
fn quiz_question_1_has_official_answers() {
    assert!(reason_against("1 1 3 2 2 | |", 0).starts_with("terms must not decrease"));
    history_of(&parse("1 1 2 2 2 3 | |"), 0);
    history_of(&parse("1 1 3 3 5 | |"), 0);
}

/// Question 2 of the Raft quiz: two entries may be applied, because the second server can overwrite the others.
#[test]
fn quiz_question_2_has_official_answer() {
    let nodes = parse("1 1 2 2 2 2 4 | 1 1 1 3 | 1 1 2 2 2 | 1 | 1 1 2 2 2 2");
    history_of(&nodes, 2);
    assert_eq!(safe_index(&nodes), LogIndex(2));
    let winners: Vec<bool> = candidates(&nodes, &[]).iter().map(|candidate| candidate.can_win).collect();
    assert_eq!(winners, [true, true, false, false, true]);
    let loss = &losses(&nodes)[0];
    assert_eq!((loss.first, loss.last, loss.leader), (LogIndex(3), LogIndex(6), NodeId(2)));
}

/// Question 3 of the Raft quiz compares one follower at a time with the leader, in a cluster of six.
#[test]
fn quiz_question_3_has_official_answers() {
    let with_leader = |follower: &str| format!("1 1 3 3 3 5 | {follower} | | | |");
    assert!(reason_against(&with_leader("1 1 2 2 3"), 0).starts_with("term 3 starts at index 3"));
    assert!(reason_against(&with_leader("1 1 2 2 4 5"), 0).ends_with("(Log Matching)"));
    history_of(&parse(&with_leader("1 1 6 6 6 6 6")), 0);
    assert!(reason_against(&with_leader("1 1 3 3 2 2"), 0).starts_with("terms must not decrease"));
    history_of(&parse(&with_leader("1 1 1 1 1 1")), 0);
}

/// MIT 6.5840, 2023, notes of lecture 6: Figure 7 without its leader.
#[test]
fn lecture_question_on_figure_7_has_official_answer() {
    let nodes = parse(FIGURE_7);
    assert_eq!(history_of(&nodes, 0).default_term, Term(7));
    let winners = candidates(&nodes, &[NodeId(1)]).into_iter().filter(|candidate| candidate.can_win);
    assert_eq!(
        winners.map(|winner| (winner.node.0, winner.voters)).collect::<Vec<_>>(),
        [(2, ids(&[2, 3, 6, 7])), (4, ids(&[2, 3, 4, 6, 7])), (5, ids(&[2, 3, 4, 5, 6, 7]))]
    );
}

/// The same notes: both sets of logs can occur, and the longest log of the second cannot win.
#[test]
fn lecture_questions_on_three_logs_have_official_answers() {
    history_of(&parse("3 | 3 3 4 | 3 3 5"), 0);
    let nodes = parse("5 6 7 | 5 8 | 5 8");
    history_of(&nodes, 2);
    let winners: Vec<bool> = candidates(&nodes, &[]).iter().map(|candidate| candidate.can_win).collect();
    assert_eq!(winners, [false, true, true]);
}
