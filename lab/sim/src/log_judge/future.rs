//! Finds the possible winners of the next election, and the entries that can still be lost.
//!
//! An entry is lost if a node without it is elected. That node need not win the *next* election: a leader can replace a
//! follower's entries by older ones, after which the follower votes for more candidates. `Cluster::open_election` makes
//! such moves for as long as they let a node win that matters. After that, all possible winners share a prefix, and
//! every entry that can replace one of theirs is more up to date than the logs that lack this prefix. So it is safe.
//!
//! All functions expect logs that [`judge`](super::judge) has not found impossible.

use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::{History, Leadership, LogEnd, NodeLog, term_ends, votes_needed};

/// A node's prospects in the next election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// The running nodes whose logs are not more up to date than its own, including itself (Raft §5.4.1).
    pub voters: Vec<NodeId>,
    /// Whether `voters` is a majority of all nodes.
    pub can_win: bool,
}

impl Candidate {
    /// Continues the `history` of `nodes` with this candidate's election. Returns `None` if it cannot win.
    #[must_use]
    pub fn leaderships(&self, nodes: &[NodeLog], history: &History) -> Option<Vec<Leadership>> {
        if !self.can_win {
            return None;
        }
        let mut leaderships = history.leaderships.clone();
        leaderships.push(Leadership {
            term: Term(last_term(nodes, history).0 + 1),
            leader: self.node,
            voters: self.voters.clone(),
            appended: 0,
            replicated: Vec::new(),
        });
        Some(leaderships)
    }
}

/// Consecutive entries of one term that can disappear from all logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The term of the entries.
    pub term: Term,
    /// The index of the first entry.
    pub first: LogIndex,
    /// The index of the last entry.
    pub last: LogIndex,
    /// A node that lacks the entries and can be elected.
    pub leader: NodeId,
    /// The number of elections in the offered history before that one. It is 0 if `leader` can win the next.
    pub earlier_elections: usize,
}

impl Loss {
    /// Continues the `history` of `nodes` until no log has these entries.
    #[must_use]
    pub fn leaderships(&self, nodes: &[NodeLog], history: &History) -> Vec<Leadership> {
        let mut cluster = Cluster::new(nodes, last_term(nodes, history));
        while cluster.leaderships.len() < self.earlier_elections && cluster.open_election() {}
        if let Some(leader) = nodes.iter().position(|node| node.node == self.leader) {
            // The new entry conflicts with every log that continues beyond the leader's.
            let followers: Vec<usize> = (0..nodes.len()).filter(|node| *node != leader).collect();
            cluster.add_leadership(leader, 1, &followers, cluster.nodes[leader].log.len() + 1);
        }
        let mut leaderships = history.leaderships.clone();
        leaderships.append(&mut cluster.leaderships);
        leaderships
    }
}

/// Returns the prospects of each running node in an election for a new term. The nodes in `down` do not vote.
#[must_use]
pub fn candidates(nodes: &[NodeLog], down: &[NodeId]) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for candidate in nodes {
        if !down.contains(&candidate.node) {
            let mut voters = voters_for(nodes, &candidate.log);
            voters.retain(|voter| !down.contains(voter));
            let can_win = voters.len() >= votes_needed(nodes);
            candidates.push(Candidate { node: candidate.node, voters, can_win });
        }
    }
    candidates
}

/// Returns every entry that some continuation removes from all logs. Each entry is listed once.
#[must_use]
pub fn losses(nodes: &[NodeLog]) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (position, node) in nodes.iter().enumerate() {
        let earlier_logs = nodes.iter().take(position);
        let listed = earlier_logs.map(|earlier| shared_length(&earlier.log, &node.log)).max().unwrap_or_default();
        let mut cluster = Cluster::new(nodes, super::highest_term(nodes));
        let mut kept = node.log.len();
        let start = losses.len();
        while kept > listed {
            let Some((shared, leader)) = cluster.winner_with_least_of(&node.log) else { break };
            let mut first = shared.max(listed) + 1;
            let mut insert_at = start;
            for end in term_ends(&node.log[..kept]) {
                if end.length >= first {
                    let loss = Loss {
                        term: end.term,
                        first: LogIndex(first as u64),
                        last: LogIndex(end.length as u64),
                        leader: nodes[leader].node,
                        earlier_elections: cluster.leaderships.len(),
                    };
                    losses.insert(insert_at, loss);
                    insert_at += 1;
                    first = end.length + 1;
                }
            }
            kept = kept.min(shared);
            if !cluster.open_election() {
                break;
            }
        }
    }
    losses
}

/// Returns the index up to which no entry of the possible leaders can be lost. Those entries may be applied.
#[must_use]
pub fn safe_index(nodes: &[NodeLog]) -> LogIndex {
    let mut cluster = Cluster::new(nodes, super::highest_term(nodes));
    while cluster.open_election() {}
    LogIndex(cluster.shared_end(&cluster.winners()).length as u64)
}

/// The latest term that any node has reached at the end of `history`.
fn last_term(nodes: &[NodeLog], history: &History) -> Term {
    nodes.iter().map(|node| node.current_term.unwrap_or(history.default_term)).max().unwrap_or_default()
}

fn voters_for(nodes: &[NodeLog], candidate_log: &[Term]) -> Vec<NodeId> {
    let mut voters = Vec::new();
    for voter in nodes {
        if LogEnd::of(&voter.log) <= LogEnd::of(candidate_log) {
            voters.push(voter.node);
        }
    }
    voters
}

/// The length of the longest common prefix.
fn shared_length(first: &[Term], second: &[Term]) -> usize {
    first.iter().zip(second).take_while(|(a, b)| a == b).count()
}

/// The logs after some further leaderships.
struct Cluster {
    nodes: Vec<NodeLog>,
    term: Term,
    leaderships: Vec<Leadership>,
}

impl Cluster {
    fn new(nodes: &[NodeLog], term: Term) -> Self {
        Self { nodes: nodes.to_vec(), term, leaderships: Vec::new() }
    }

    fn end(&self, node: usize) -> LogEnd {
        LogEnd::of(&self.nodes[node].log)
    }

    /// The nodes that can win the next election.
    fn winners(&self) -> Vec<usize> {
        let can_win = |node: &usize| voters_for(&self.nodes, &self.nodes[*node].log).len() >= votes_needed(&self.nodes);
        (0..self.nodes.len()).filter(can_win).collect()
    }

    /// Returns the length of the shortest prefix of `log` that a possible winner has, and that winner.
    fn winner_with_least_of(&self, log: &[Term]) -> Option<(usize, usize)> {
        self.winners().into_iter().map(|winner| (shared_length(&self.nodes[winner].log, log), winner)).min()
    }

    /// The last entry that all of `nodes` have.
    fn shared_end(&self, nodes: &[usize]) -> LogEnd {
        let Some(first) = nodes.first() else { return LogEnd::EMPTY };
        let log = &self.nodes[*first].log;
        let length = nodes.iter().map(|node| shared_length(&self.nodes[*node].log, log)).min();
        LogEnd::of_prefix(log, length.unwrap_or_default())
    }

    /// The entry that follows `prefix` in a node's log, if it has both.
    fn entry_after(&self, node: usize, prefix: LogEnd) -> Option<LogEnd> {
        let log = &self.nodes[node].log;
        let has_entry = log.len() > prefix.length && prefix.is_in(log);
        has_entry.then(|| LogEnd::of_prefix(log, prefix.length + 1))
    }

    /// Adds leaderships after which one more node can win. That node lacks the prefix that all winners share, or has an
    /// older entry after it than any of them. Returns `false` if no such node can ever win.
    fn open_election(&mut self) -> bool {
        let winners = self.winners();
        let shared = self.shared_end(&winners);

        // No leader can leave a winner's log less up to date than the oldest entry after the shared prefix.
        let entries = winners.iter().filter_map(|winner| Some((self.entry_after(*winner, shared)?, *winner)));
        let Some((oldest, holder)) = entries.min() else { return false };
        let Some(&rival) = winners.iter().find(|winner| !oldest.is_in(&self.nodes[**winner].log)) else { return false };

        // The most up-to-date of the nodes that matter goes first, so that the logs of the others stay as they are.
        let mut target = None;
        for (position, node) in self.nodes.iter().enumerate() {
            let has_older_entry = self.entry_after(position, shared).is_some_and(|entry| entry < oldest);
            if (has_older_entry || !shared.is_in(&node.log)) && self.end(position) > oldest {
                target = target.max(Some(self.end(position)));
            }
        }
        let Some(target) = target else { return false };

        let is_obstacle = |node: &usize| *node != holder && self.end(*node) > target;
        let obstacles: Vec<usize> = (0..self.nodes.len()).filter(is_obstacle).collect();
        let has_oldest = |node: &usize| oldest.is_in(&self.nodes[*node].log);
        let other_holders: Vec<usize> = obstacles.iter().copied().filter(has_oldest).collect();
        if !other_holders.is_empty() {
            // A follower that has `oldest` keeps its later entries, so the rival must first overwrite them. Its new
            // entry makes sure of a conflict, and the holder's newer one lets the holder win again afterwards.
            self.add_leadership(rival, 1, &[], 0);
            self.add_leadership(holder, 1, &[], 0);
            self.add_leadership(rival, 0, &other_holders, oldest.length);
        }
        self.add_leadership(holder, 0, &obstacles, oldest.length);
        true
    }

    /// Elects `leader`, which appends entries and then replicates the first `length` of its log to `followers`.
    fn add_leadership(&mut self, leader: usize, appended: usize, followers: &[usize], length: usize) {
        self.term = Term(self.term.0 + 1);
        let voters = voters_for(&self.nodes, &self.nodes[leader].log);
        for _ in 0..appended {
            self.nodes[leader].log.push(self.term);
        }

        let mut prefix = self.nodes[leader].log.clone();
        prefix.truncate(length);
        let mut replicated = Vec::new();
        for &follower in followers {
            self.nodes[follower].log.clone_from(&prefix);
            replicated.push((self.nodes[follower].node, length));
        }
        self.leaderships.push(Leadership {
            term: self.term,
            leader: self.nodes[leader].node,
            voters,
            appended,
            replicated,
        });
    }
}
