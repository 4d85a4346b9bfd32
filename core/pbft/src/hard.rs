//! The persistent state of a PBFT replica.
//!
//! A replica persists its view, its stable checkpoint, and the accepted, prepared and executed values after that
//! checkpoint (the message log of PBFT §4.2–§4.4). Each item is persisted before any message that depends on it is
//! sent, so a replica never equivocates after a restart. Writes are incremental, and each value is written once: a
//! later view that proposes it again stores only its hash.

use std::sync::Arc;

use quorumscope_base::crypto::{Hash256, Signature};
use quorumscope_base::storage::{Hard, PayloadVisitor};
use quorumscope_base::types::{LogIndex, Sequence, Term};
use quorumscope_bft::{StableCheckpoint, epoch};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::message::CommitCertificate;
use super::{NewView, Prepared, Value, VoteTarget};

/// The durable state of one sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardSlot {
    /// The most recently accepted pre-prepare, with the primary's signature.
    pub accepted: Option<(VoteTarget, Signature)>,
    /// The prepare certificate of the highest view.
    pub prepared: Option<Arc<Prepared>>,
    /// The commit certificate.
    pub committed: Option<Arc<CommitCertificate>>,
    /// The last log index after this batch, or `None` if the batch has not been executed.
    pub last: Option<LogIndex>,
    /// The bodies of the accepted, prepared and committed values, as far as the replica has received them.
    pub values: SmallVec<Arc<Value>, 1>,
}

impl HardSlot {
    /// The value with this hash, if the replica has its body.
    #[must_use]
    pub fn value(&self, hash: Hash256) -> Option<&Arc<Value>> {
        self.values.iter().find(|value| value.hash() == hash)
    }

    /// Whether the body with this hash is part of an earlier write. A body that is only committed may still be in
    /// memory alone, because it is written when it is executed.
    pub(super) fn has_written(&self, hash: Hash256) -> bool {
        let accepted = self.accepted.map(|(subject, _)| subject.hash);
        let prepared = self.prepared.as_ref().map(|prepared| prepared.subject.hash);
        let executed = self.last.and(self.committed.as_ref()).map(|proof| proof.subject.hash);
        [accepted, prepared, executed].contains(&Some(hash)) && self.value(hash).is_some()
    }

    /// Merges a later write.
    fn merge(&mut self, later: Self) {
        let Self { accepted, prepared, committed, last, values } = later;
        self.accepted = accepted.or(self.accepted);
        self.prepared = prepared.or(self.prepared.take());
        self.committed = committed.or(self.committed.take());
        self.last = last.or(self.last);
        for value in values {
            self.add_body(value);
        }
        self.drop_unused();
    }

    /// Adds a body.
    pub fn add_body(&mut self, value: Arc<Value>) {
        if self.value(value.hash()).is_none() {
            self.values.push(value);
        }
    }

    /// Drops the bodies that the slot no longer refers to.
    pub fn drop_unused(&mut self) {
        let accepted = self.accepted.map(|(subject, _)| subject.hash);
        let prepared = self.prepared.as_ref().map(|prepared| prepared.subject.hash);
        let committed = self.committed.as_ref().map(|proof| proof.subject.hash);
        let named = [accepted, prepared, committed];
        self.values.retain(|value| named.contains(&Some(value.hash())));
    }
}

/// The persistent state of a replica, excluding the log. A write contains only the changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The current view.
    pub view: Term,
    /// Whether a view change to `view` is in progress. The replica no longer participates in earlier views.
    pub changing: bool,
    /// The last view in which the replica has complained. Only recorded with `Settings::complain_on_timeout`.
    pub complained_in: Option<Term>,
    /// The last sequence number whose entries are in the log.
    pub executed: Sequence,
    /// The latest stable checkpoint with its certificate, or `None` before the first one.
    pub stable: Option<Arc<StableCheckpoint>>,
    /// The most recently accepted new-view message, or `None` before the first one.
    pub new_view: Option<Arc<NewView>>,
    /// The slots after the stable checkpoint, sorted by sequence number.
    pub slots: Vec<(Sequence, HardSlot)>,
    /// The epoch, and whether it has ended. The other fields belong to that epoch.
    pub epoch: epoch::HardState,
}

impl HardState {
    /// The sequence number of the stable checkpoint.
    #[must_use]
    pub fn low_watermark(&self) -> Sequence {
        self.stable.as_ref().map_or(Sequence(0), |stable| stable.checkpoint.sequence)
    }
}

impl Hard for HardState {
    fn merge(&mut self, later: Self) {
        if self.epoch.is_superseded_by(&later.epoch) {
            *self = Self { epoch: std::mem::take(&mut self.epoch), ..Self::default() };
        }
        let Self { view, changing, complained_in, executed, stable, new_view, slots, epoch } = later;
        self.epoch.merge(epoch);
        self.view = view;
        self.changing = changing;
        self.executed = executed;
        self.complained_in = complained_in.or(self.complained_in);
        self.new_view = new_view.or(self.new_view.take());
        for (sequence, slot) in slots {
            match self.slots.binary_search_by_key(&sequence, |(known, _)| *known) {
                Ok(at) => self.slots[at].1.merge(slot),
                Err(at) => self.slots.insert(at, (sequence, slot)),
            }
        }
        if stable.is_some() {
            self.stable = stable;
            let low = self.low_watermark();
            self.slots.retain(|(sequence, _)| *sequence > low);
        }
    }

    fn visit_payloads(&self, visit: PayloadVisitor<'_>) {
        for value in self.slots.iter().flat_map(|(_, slot)| &slot.values) {
            value.batch().visit_payloads(visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_base::types::WallTime;
    use quorumscope_bft::Batch;

    use super::*;

    fn value(time: u64) -> Arc<Value> {
        Arc::new(Value::new(Term(1), Batch::new(Some(WallTime(time)), Vec::new())))
    }

    fn accepts(view: u64, sequence: u64, value: &Arc<Value>) -> HardState {
        let subject = VoteTarget { view: Term(view), sequence: Sequence(sequence), hash: value.hash() };
        let slot = HardSlot {
            accepted: Some((subject, Signature([0; 64]))),
            values: [Arc::clone(value)].into_iter().collect(),
            ..HardSlot::default()
        };
        HardState { view: Term(view), slots: vec![(Sequence(sequence), slot)], ..HardState::default() }
    }

    #[test]
    fn write_of_new_epoch_replaces_previous_state() {
        let mut hard = accepts(3, 2, &value(1));
        let begun = epoch::HardState { number: 1, ..epoch::HardState::default() };
        let later = HardState { executed: Sequence(2), epoch: begun, ..HardState::default() };
        hard.merge(later.clone());
        assert_eq!(hard, later);
        hard.merge(accepts(1, 3, &value(2)));
        assert_eq!((hard.epoch, hard.slots.len(), hard.view), (later.epoch, 1, Term(1)));
    }

    #[test]
    fn absorb_merges_only_written_slots() {
        let first = value(1);
        let second = value(2);
        let mut hard = accepts(0, 2, &first);
        hard.merge(accepts(0, 1, &first));
        let prepared = Prepared { subject: hard.slots[0].1.accepted.unwrap().0, certificate: Default::default() };
        let proof = HardSlot { prepared: Some(Arc::new(prepared)), ..HardSlot::default() };
        hard.merge(HardState { slots: vec![(Sequence(1), proof)], ..HardState::default() });
        hard.merge(accepts(3, 1, &second));
        assert_eq!(hard.slots.iter().map(|(sequence, _)| sequence.0).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(hard.slots[0].1.values.as_slice(), [Arc::clone(&first), Arc::clone(&second)], "one prepared value");
        hard.merge(accepts(4, 2, &second));
        assert_eq!((hard.slots[1].1.values.as_slice(), hard.view), ([second].as_slice(), Term(4)));
    }
}
