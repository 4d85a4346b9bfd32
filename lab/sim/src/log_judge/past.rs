//! Searches for a history that leads to given logs.
//!
//! The search goes backwards, and undoes one term at a time. A state lists the log that each node needs at that time. A
//! shorter log never prevents an election, so every entry is replicated as late as possible: undoing a term empties
//! each follower whose log is a prefix of the leader's. The nodes that take part in a term are interchangeable before
//! it, so the node that needs the most of the leader's log may as well be the leader.
//!
//! * A term with an entry in some log leaves no choice. Its leader was elected with the entries before that term.
//! * Any other term is *free*. It may have had a leader that only replicated older entries. The search branches on the
//!   choice of that leader.
//!
//! No log of such a history is ever overwritten. That is almost always general enough, but a free term's leader may
//! also have held entries that are in no log now. So before the verdict is "impossible", a second search admits those
//! leaders too. It assumes that their surplus entries can always be removed, and therefore covers every run of Raft. If
//! only this search succeeds, the verdict is "undecided".

use quorumscope_core::types::{LogIndex, Term};

use super::{
    History, Impossibility, Leadership, LogEnd, NodeLog, Verdict, end_before, highest_term, term_ends, votes_needed,
};

/// The work for one verdict, counted in logs examined. It takes some tens of milliseconds in an optimised build.
const MAX_WORK: usize = 2_000_000;

/// Inserting into a sorted list of this length costs about as much as examining one log.
const INSERTION_LENGTH_PER_WORK: usize = 32;

const WORK_LIMIT: &str = "the search has reached its limit";
const OVERWRITE_LIMIT: &str =
    "these logs could only arise if a leader had entries that it lost later, and the search does not cover that case";

/// Decides whether consistent logs can occur with this commit index.
pub(super) fn search(nodes: &[NodeLog], committed: LogIndex) -> Verdict {
    let mut search = Search::new(nodes);
    let verdict = search.decide();
    if committed == LogIndex::ZERO || matches!(verdict, Verdict::Impossible(_)) {
        return verdict;
    }

    let impossible = |reason| {
        let reason = format!("index {} cannot be committed: {reason}", committed.0);
        Verdict::Impossible(Impossibility { node: None, reason })
    };
    let entries = committing_entries(nodes, usize::try_from(committed.0).unwrap_or(usize::MAX));
    if entries.is_empty() {
        return impossible("no quorum of voters has the same entry there");
    }
    let mut verdict = impossible(
        "a leader commits only once a majority has an entry of its own term (§5.4.2), and in no run to these logs \
         does that happen at this index or a later one",
    );
    for entry in entries {
        search.committed = entry;
        match search.decide() {
            possible @ Verdict::Possible(_) => return possible,
            undecided @ Verdict::Undecided(_) => verdict = undecided,
            Verdict::Impossible(_) => {}
        }
    }
    verdict
}

/// Returns the entries by which a leader may have committed `index`: each term's first entry from `index` on, if a
/// majority has it. A committed entry is never removed, so that majority must still exist.
fn committing_entries(nodes: &[NodeLog], index: usize) -> Vec<LogEnd> {
    let mut entries = Vec::new();
    for node in nodes {
        let mut own_entries = Vec::new();
        for end in term_ends(&node.log) {
            let length = index.max(end_before(&node.log, end.term).length + 1);
            let entry = LogEnd { term: end.term, length };
            let copies = nodes.iter().filter(|other| entry.is_in(&other.log)).count();
            if length <= end.length && copies >= votes_needed(nodes) {
                own_entries.push(entry);
            }
        }
        // Two majorities share a node, so all these entries lie on one path.
        if own_entries.len() > entries.len() {
            entries = own_entries;
        }
    }
    entries
}

/// A node's log at some time in the past.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PastLog {
    /// The last entry that is still in one of the given logs.
    end: LogEnd,
    /// The last term of the entries after `end`, which are in none of the given logs; 0 if there are none.
    lost_term: Term,
}

impl PastLog {
    fn new(end: LogEnd) -> Self {
        Self { end, lost_term: Term(0) }
    }

    /// The value by which voters compare this log (§5.4.1).
    fn rank(self) -> LogEnd {
        if self.lost_term == Term(0) { self.end } else { LogEnd { term: self.lost_term, length: 0 } }
    }
}

/// The logs at the end of `term`.
struct State {
    term: Term,
    logs: Vec<PastLog>,
    /// The index in `Search::trail` of the leadership that follows, if any.
    next_leadership: Option<usize>,
}

/// A term that has entries in the given logs.
struct WrittenTerm<'a> {
    /// The term's last entry.
    end: LogEnd,
    /// A node that has this entry.
    holder: &'a NodeLog,
}

/// An election that lacked votes.
#[derive(Clone, Copy)]
struct FailedElection {
    term: Term,
    votes: usize,
}

struct Search<'a> {
    nodes: &'a [NodeLog],
    /// Sorted by term.
    written_terms: Vec<WrittenTerm<'a>>,
    /// An entry that a majority must have had since its own term.
    committed: LogEnd,
    /// The latest term in which each node takes part.
    current_terms: Vec<Term>,
    /// Whether the leader of a free term may have entries that it loses later.
    admits_lost_entries: bool,
    /// The states that remain to be examined.
    pending: Vec<State>,
    /// Each leadership that has been undone, with the index of the leadership that follows it.
    trail: Vec<(Leadership, Option<usize>)>,
    /// The earliest election at which a branch has failed, with the most votes that any branch had there.
    failure: Option<FailedElection>,
    work: usize,
}

impl<'a> Search<'a> {
    fn new(nodes: &'a [NodeLog]) -> Self {
        let mut written_terms: Vec<WrittenTerm<'a>> = Vec::new();
        let mut work = 0;
        for holder in nodes {
            // Beyond the limit, no search starts, so the list may stay incomplete.
            if work > MAX_WORK {
                break;
            }
            for end in term_ends(&holder.log) {
                let position = written_terms.partition_point(|written| written.end.term < end.term);
                match written_terms.get_mut(position) {
                    Some(written) if written.end.term == end.term => {
                        if end > written.end {
                            *written = WrittenTerm { end, holder };
                        }
                    }
                    Some(_) | None => {
                        work += written_terms.len() / INSERTION_LENGTH_PER_WORK;
                        written_terms.insert(position, WrittenTerm { end, holder });
                    }
                }
            }
        }
        Self {
            nodes,
            written_terms,
            committed: LogEnd::EMPTY,
            current_terms: Vec::new(),
            admits_lost_entries: false,
            pending: Vec::new(),
            trail: Vec::new(),
            failure: None,
            work,
        }
    }

    fn decide(&mut self) -> Verdict {
        let highest_term = highest_term(self.nodes);
        if let Some(history) = self.find_history(highest_term, false) {
            return Verdict::Possible(history);
        }

        if let Some(latest_history) = self.find_history(self.last_useful_term(), false) {
            for term in highest_term.0 + 1..latest_history.default_term.0 {
                if let Some(history) = self.find_history(Term(term), false) {
                    return Verdict::Possible(history);
                }
            }
            return Verdict::Possible(latest_history);
        }

        if self.find_history(self.last_useful_term(), true).is_some() {
            return Verdict::Undecided(OVERWRITE_LIMIT);
        }
        match self.explain_failure() {
            Some(impossibility) if self.work <= MAX_WORK => Verdict::Impossible(impossibility),
            Some(_) | None => Verdict::Undecided(WORK_LIMIT),
        }
    }

    /// Each useful free term shortens a log that no other does, so one for each node is enough after the last entry.
    fn last_useful_term(&self) -> Term {
        Term(highest_term(self.nodes).0.saturating_add(self.nodes.len() as u64))
    }

    /// Returns a history in which no node without a `current_term` exceeds `default_term`. Returns `None` if there is
    /// none, or if the work exceeds its limit.
    fn find_history(&mut self, default_term: Term, admits_lost_entries: bool) -> Option<History> {
        let last_useful_term = self.last_useful_term();
        let current_term = |node: &NodeLog| node.current_term.unwrap_or(default_term).min(last_useful_term);
        self.current_terms = self.nodes.iter().map(current_term).collect();
        self.admits_lost_entries = admits_lost_entries;
        self.failure = None;
        self.trail.clear();
        self.pending = vec![State {
            term: self.current_terms.iter().copied().max().unwrap_or_default(),
            logs: self.nodes.iter().map(|node| PastLog::new(LogEnd::of(&node.log))).collect(),
            next_leadership: None,
        }];

        let mut visited: Vec<(Term, Vec<PastLog>)> = Vec::new();
        while let Some(state) = self.pending.pop() {
            if self.work > MAX_WORK {
                return None;
            }
            if state.logs.iter().all(|log| log.rank() == LogEnd::EMPTY) {
                return Some(History { leaderships: self.leaderships_from(state.next_leadership), default_term });
            }
            let key = (state.term, state.logs.clone());
            let Err(position) = visited.binary_search(&key) else { continue };
            self.work += self.nodes.len() + visited.len() / INSERTION_LENGTH_PER_WORK;
            visited.insert(position, key);

            if self.written_term(state.term).is_some() {
                self.undo_written_term(&state);
            } else if let Some(leader) = state.logs.iter().position(|log| log.lost_term == state.term) {
                self.undo_lost_entries(&state, leader);
            } else {
                self.undo_free_term(&state);
            }
        }
        None
    }

    /// Undoes a term that has entries in the given logs. Its leader is the node that needs the most of them.
    fn undo_written_term(&mut self, state: &State) {
        let Some(written) = self.written_term(state.term) else { return };
        let after = PastLog::new(written.end);
        let before = PastLog::new(end_before(&written.holder.log, state.term));
        let Some(leader) = state.logs.iter().position(|log| *log == after) else { return };

        let votes = self.undo_leadership(state, leader, before, after);
        let is_furthest = self
            .failure
            .is_none_or(|failure| state.term < failure.term || (state.term == failure.term && votes > failure.votes));
        if votes < votes_needed(self.nodes) && is_furthest {
            self.failure = Some(FailedElection { term: state.term, votes });
        }
    }

    /// Undoes the term in which `leader` appended entries that it lost later.
    fn undo_lost_entries(&mut self, state: &State, leader: usize) {
        let after = state.logs[leader];
        // All entries of one term follow the same prefix.
        if state.logs.iter().all(|log| log.lost_term != state.term || *log == after) {
            for before in self.logs_with_lost_entries(after.end, state.term) {
                self.undo_leadership(state, leader, before, after);
            }
        }
    }

    /// Undoes a term that has no entries. Its leader, if any, replicated entries of earlier terms.
    fn undo_free_term(&mut self, state: &State) {
        if self.admits_lost_entries {
            self.undo_leaders_with_surplus(state);
        }

        // The terms down to `next_term` offer the same choices. If there is one for each log, any order will do.
        let lost_terms = state.logs.iter().map(|log| log.lost_term);
        let next_term = lost_terms.fold(self.previous_boundary(state.term), Term::max);
        let reducible_logs = state.logs.iter().filter(|log| **log != self.minimum(**log, state.term)).count();
        let has_enough_terms = state.term.0 - next_term.0 >= reducible_logs as u64;

        let mut has_leader = false;
        for (leader, &log) in state.logs.iter().enumerate() {
            let followers = self.recipients(state, log);
            let is_first_of_its_log = followers.iter().find(|node| state.logs[**node] == log) == Some(&leader);
            if is_first_of_its_log && followers.len() > 1 {
                has_leader |= self.undo_leadership(state, leader, log, log) >= votes_needed(self.nodes);
                if has_leader && has_enough_terms {
                    return;
                }
            }
        }

        // A leader only shortens the logs that are needed, so a term without one is never the better choice.
        if !has_leader && next_term < state.term {
            self.pending.push(State {
                term: next_term,
                logs: state.logs.clone(),
                next_leadership: state.next_leadership,
            });
        }
    }

    /// Undoes a free term whose leader had a log that no node needs afterwards.
    fn undo_leaders_with_surplus(&mut self, state: &State) {
        for end in self.distinct_prefixes(state.term) {
            let followers = self.recipients(state, PastLog { end, lost_term: state.term });
            if followers.len() < 2 || self.has_leader_among(state, &followers) {
                continue;
            }
            for log in self.logs_with_lost_entries(end, state.term) {
                // The leader's log takes the place of one follower's, so there is no gain with fewer than two.
                if let [leader, _, ..] = self.recipients(state, log)[..] {
                    self.undo_leadership(state, leader, log, log);
                }
            }
        }
    }

    /// Whether one of `followers` can be elected with its own log, and can replicate the logs of all others.
    fn has_leader_among(&mut self, state: &State, followers: &[usize]) -> bool {
        let Some(best) = followers.iter().map(|node| state.logs[*node]).max_by_key(|log| log.rank()) else {
            return false;
        };
        let votes = self.voters(&state.logs, state.term, best).len();
        votes >= votes_needed(self.nodes) && self.recipients(state, best).len() == followers.len()
    }

    /// Returns the prefixes of the given logs that exist before `term` and that a node may need. Any other prefix
    /// behaves like the longest of these that it contains.
    fn distinct_prefixes(&mut self, term: Term) -> Vec<LogEnd> {
        let mut ends: Vec<LogEnd> = self.nodes.iter().map(|node| LogEnd::of(&node.log)).collect();
        ends.push(self.committed);
        for written in &self.written_terms {
            let base = end_before(&written.holder.log, written.end.term);
            ends.push(base);
            ends.push(LogEnd { term: written.end.term, length: base.length + 1 });
        }
        self.work += ends.len() * (1 + ends.len() / INSERTION_LENGTH_PER_WORK);

        let mut distinct = Vec::new();
        for end in ends {
            if end.term < term
                && let Err(position) = distinct.binary_search(&end)
            {
                distinct.insert(position, end);
            }
        }
        distinct
    }

    /// Returns the log that ends at `end`, and its extensions by entries of one free term before `term`. The terms
    /// after the previous boundary are left out, because their leader could itself have replicated the log.
    fn logs_with_lost_entries(&mut self, end: LogEnd, term: Term) -> Vec<PastLog> {
        let mut logs = vec![PastLog::new(end)];
        for lost_term in end.term.0 + 1..=self.previous_boundary(term).0 {
            // The caller examines all logs for each result.
            self.work += self.nodes.len();
            if self.work > MAX_WORK {
                return Vec::new();
            }
            if self.written_term(Term(lost_term)).is_none() {
                logs.push(PastLog { end, lost_term: Term(lost_term) });
            }
        }
        logs
    }

    /// Undoes a leadership that takes the leader's log from `before` to `after`, and returns the leader's votes. If
    /// they are a majority, the resulting state becomes pending.
    fn undo_leadership(&mut self, state: &State, leader: usize, before: PastLog, after: PastLog) -> usize {
        let mut logs = state.logs.clone();
        let mut replicated = Vec::new();
        for follower in self.recipients(state, after) {
            if follower != leader {
                replicated.push((self.nodes[follower].node, logs[follower].end.length));
                logs[follower] = self.minimum(logs[follower], state.term);
            }
        }
        logs[leader] = before;

        let voters = self.voters(&logs, state.term, before);
        if voters.len() >= votes_needed(self.nodes) {
            let leadership = Leadership {
                term: state.term,
                leader: self.nodes[leader].node,
                voters: voters.iter().map(|voter| self.nodes[*voter].node).collect(),
                appended: after.end.length - before.end.length,
                replicated,
            };
            self.pending.push(State { term: Term(state.term.0 - 1), logs, next_leadership: Some(self.trail.len()) });
            self.trail.push((leadership, state.next_leadership));
        }
        voters.len()
    }

    /// Returns the nodes that can have received their logs in this term, from a leader with `leader_log`.
    fn recipients(&mut self, state: &State, leader_log: PastLog) -> Vec<usize> {
        self.work += state.logs.len();
        let mut recipients = Vec::new();
        for (node, &log) in state.logs.iter().enumerate() {
            let is_prefix = log.rank() <= leader_log.rank() && self.is_prefix(log.end, leader_log.end);
            if is_prefix && self.current_terms[node] >= state.term && log != self.minimum(log, state.term) {
                recipients.push(node);
            }
        }
        recipients
    }

    /// Returns the nodes that can vote in `term` for a candidate with `candidate_log` (§5.4.1).
    fn voters(&self, logs: &[PastLog], term: Term, candidate_log: PastLog) -> Vec<usize> {
        let can_vote = |node: &usize| self.current_terms[*node] >= term && logs[*node].rank() <= candidate_log.rank();
        (0..logs.len()).filter(can_vote).collect()
    }

    /// Returns the least that a node must have before `term`, if it has `log` after it. The committed entry stays on
    /// all nodes that have it. That prevents no election which a majority of them would not prevent too.
    fn minimum(&self, log: PastLog, term: Term) -> PastLog {
        let keeps_committed = term > self.committed.term && self.is_prefix(self.committed, log.end);
        PastLog::new(if keeps_committed { self.committed } else { LogEnd::EMPTY })
    }

    fn is_prefix(&self, prefix: LogEnd, end: LogEnd) -> bool {
        if prefix == LogEnd::EMPTY {
            return true;
        }
        prefix.length <= end.length && self.written_term(end.term).is_some_and(|term| prefix.is_in(&term.holder.log))
    }

    fn written_term(&self, term: Term) -> Option<&WrittenTerm<'a>> {
        let position = self.written_terms.partition_point(|written| written.end.term < term);
        self.written_terms.get(position).filter(|written| written.end.term == term)
    }

    /// Returns the latest term before `term` that has entries, or that is a node's current term; 0 if there is none.
    fn previous_boundary(&self, term: Term) -> Term {
        let earlier_count = self.written_terms.partition_point(|written| written.end.term < term);
        let last_written = self.written_terms[..earlier_count].last().map_or(Term(0), |written| written.end.term);
        self.current_terms.iter().copied().filter(|current| *current < term).fold(last_written, Term::max)
    }

    fn leaderships_from(&self, mut index: Option<usize>) -> Vec<Leadership> {
        let mut leaderships = Vec::new();
        while let Some((leadership, next)) = index.and_then(|index| self.trail.get(index)) {
            leaderships.push(leadership.clone());
            index = *next;
        }
        leaderships
    }

    /// Describes the election that no branch of the last search got past.
    fn explain_failure(&self) -> Option<Impossibility> {
        let FailedElection { term, votes } = self.failure?;
        let holder = self.written_term(term)?.holder;
        let has_earlier_node = self.current_terms.iter().any(|current| *current < term);
        let reason = format!(
            "term {} starts at index {} in {}'s log, but its leader could not have been elected: it needed {} votes \
             and could get at most {votes}, because the other nodes {}had more up-to-date logs (§5.4.1)",
            term.0,
            end_before(&holder.log, term).length + 1,
            holder.node,
            votes_needed(self.nodes),
            if has_earlier_node { "have not reached that term or " } else { "" }
        );
        Some(Impossibility { node: Some(holder.node), reason })
    }
}
