//! Safety and liveness checks. Failure messages include the seed.

use std::collections::BTreeSet;

use quorumscope_base::types::NodeId;
use quorumscope_bft::{ReplicaEvent, Reply};

use super::{Cluster, TestProtocol};

impl<S: TestProtocol> Cluster<S> {
    /// Compares the entries that a replica has just applied with those of the others.
    pub(super) fn check_applied(&mut self, node: NodeId) {
        for entry in std::mem::take(&mut self.node_mut(node).hook.applied) {
            if self.byzantine.contains(&node) {
                continue;
            }
            let first_applied = self.applied.entry(entry.index).or_insert(entry.clone());
            if *first_applied != entry {
                self.contradictions.push(format!("{node} applied a different entry at {}", entry.index));
            }
        }
    }

    /// Asserts that each queue and cache of a replica is within its limit.
    pub fn assert_bounded(&self, node: u32) {
        let mut usage = Vec::new();
        self.replica(node).buffers(&mut usage);
        for buffer in usage {
            assert!(buffer.bytes <= buffer.limit_bytes, "seed {}: n{node} has {buffer:?}", self.seed);
        }
    }

    /// Checks that a message does not conflict with any earlier one from its sender, including those before a restart.
    pub(super) fn check_promise(&mut self, from: NodeId, message: &S::Message) {
        let promise = S::promise(message).or_else(|| S::leaders_promise(message, from, &self.settings.voters));
        let Some((key, statement)) = promise else { return };
        let first_statement = *self.promised.entry((from, key)).or_insert(statement);
        if first_statement != statement && !self.byzantine.contains(&from) {
            self.contradictions.push(format!("{from} contradicted itself: {message:?}"));
        }
    }

    /// Whether honest replicas have applied the same entries and never equivocated, and no replica has halted.
    pub fn has_agreement(&self) -> bool {
        self.contradictions.is_empty() && self.nodes.values().all(|node| node.stop_reason().is_none())
    }

    #[track_caller]
    pub fn assert_agreement(&self) {
        let halted: Vec<_> = self.nodes.iter().filter_map(|(id, node)| Some((id, node.stop_reason()?))).collect();
        assert!(self.has_agreement(), "seed {}: {:?}, stopped: {halted:?}", self.seed, self.contradictions);
    }

    /// Whether all honest voters that are up have the same state.
    pub fn have_equal_states(&self) -> bool {
        let digests: BTreeSet<_> = self.honest_replicas().map(|node| node.machine().digest()).collect();
        digests.len() == 1
    }

    /// Like `have_equal_states`, but also compares applied indexes, because a request without a session leaves the
    /// state unchanged.
    pub fn has_converged(&self) -> bool {
        let applied_indexes: BTreeSet<_> = self.honest_replicas().map(|node| node.applied()).collect();
        applied_indexes.len() == 1 && self.have_equal_states()
    }

    /// Runs for `millis` milliseconds, then asserts that the replicas agree and have identical state.
    #[track_caller]
    pub fn settle(&mut self, millis: u64) {
        self.run_millis(millis);
        self.wait_for(0, Self::have_equal_states);
    }

    /// Asserts that `is_done` holds within `millis` milliseconds, and that the replicas agree.
    #[track_caller]
    pub fn wait_for(&mut self, millis: u64, is_done: impl Fn(&Self) -> bool) {
        let is_in_time = self.run_until(millis, is_done);
        self.assert_agreement();
        let status = self.nodes.iter().map(|(id, node)| format!("\n{id}: {:?}", node.protocol().status()));
        assert!(is_in_time, "seed {}: timed out after {millis} ms{}", self.seed, status.collect::<String>());
    }

    /// The liveness bound for a fault-free cluster, in milliseconds: 2f+3 maximum request timeouts, plus one second for
    /// the client's retry.
    pub(super) fn liveness_timeout_ms(&self) -> u64 {
        let max_faulty = (self.voters().len() as u64 - 1) / 3;
        let (_, max_timeout) = self.settings.request_timeout;
        (2 * max_faulty + 3) * max_timeout.0 / 1_000 + 1_000
    }

    /// Asserts that all requests complete within the liveness bound (see `liveness_timeout_ms`).
    #[track_caller]
    pub fn complete_all(&mut self) {
        self.wait_for(self.liveness_timeout_ms(), Self::all_done);
    }

    /// Asserts that each acknowledged request is still at its log index on every honest voter.
    #[track_caller]
    pub fn assert_acks_retained(&self, accepted: &[Reply]) {
        for reply in accepted {
            let applied_request = self.applied.get(&reply.index).map(|entry| (entry.client, entry.number));
            assert_eq!(applied_request, Some((reply.client, reply.number)), "seed {}: {reply:?}", self.seed);
            assert!(self.honest_replicas().all(|node| node.log().last_index() >= reply.index), "seed {}", self.seed);
        }
    }

    #[track_caller]
    pub fn assert_terms_never_decrease(&self) {
        let terms: Vec<_> = self.applied.values().map(|entry| entry.term).collect();
        assert!(terms.is_sorted(), "seed {}: {terms:?}", self.seed);
    }

    /// The variant names of all events emitted so far, including those before restarts.
    pub fn event_kinds(&self) -> BTreeSet<String> {
        let variant_name = |event: &S::Event| {
            let text = match event {
                ReplicaEvent::Own(event) => format!("{event:?}"),
                event => format!("{event:?}"),
            };
            text.trim_start_matches("Kernel(").split([' ', '{']).next().unwrap_or_default().to_owned()
        };
        let current_events = self.nodes.values().flat_map(|node| &node.hook.events);
        current_events.chain(&self.past_events).map(variant_name).collect()
    }
}
