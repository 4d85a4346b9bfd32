//! Request fingerprints, which detect the reuse of a request number.
//!
//! A different request with the same number must not get the cached response.

use std::collections::BTreeMap;

use quorumscope_core::types::{ClientId, Digest};

/// The fingerprint of each session's last request.
#[derive(Clone, Debug, Default, Hash, serde::Serialize, serde::Deserialize)]
pub(super) struct Fingerprints(BTreeMap<ClientId, Digest>);

impl Fingerprints {
    pub(super) fn insert(&mut self, client: ClientId, request: &[u8]) {
        self.0.insert(client, Digest::of(&request));
    }

    pub(super) fn remove(&mut self, client: ClientId) {
        self.0.remove(&client);
    }

    /// Returns whether `request` is known to differ from the client's last request.
    pub(super) fn differs_from_last(&self, client: ClientId, request: &[u8]) -> bool {
        self.0.get(&client).is_some_and(|last| *last != Digest::of(&request))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorumscope_core::executor::LogApplier as _;
    use quorumscope_core::membership::Membership;
    use quorumscope_core::snapshot::{Snapshot, SnapshotMeta};
    use quorumscope_core::types::{NodeId, RequestNumber};

    use super::*;
    use crate::agent::WriteSet;
    use crate::data::{Command, DataGroup, Operation, Outcome, Record};
    use crate::testing::file_backed_blob;
    use crate::types::{AgentId, Epoch, Seq};

    fn append(group: &mut DataGroup, request: &'static str) -> Outcome {
        let record = Record {
            seq: Seq(1),
            state_digest: Digest(0),
            client: ClientId(7),
            number: RequestNumber(1),
            seen: Seq(0),
            request: request.into(),
            change: WriteSet::default(),
            response: Ok(Bytes::new()),
            messages: Vec::new(),
        };
        group.execute(NodeId(1), Command { agent: AgentId(1), epoch: Epoch(0), operation: Operation::Append(record) })
    }

    fn restore_group(data: Bytes) -> DataGroup {
        let mut group = DataGroup::default();
        let (index, term, log_time, digest, subscription) = Default::default();
        let meta = SnapshotMeta {
            index,
            term,
            log_time,
            membership: Membership::from_voters(vec![NodeId(1)]),
            digest,
            subscription,
        };
        group.restore(&Snapshot { meta, data: file_backed_blob(data) }).expect("a state of the data group");
        group
    }

    #[test]
    fn reused_number_is_rejected_after_snapshot() {
        let mut group = DataGroup::default();
        let original_outcome = append(&mut group, "+wash");
        let mut group = restore_group(group.snapshot(None).1);
        assert_eq!([append(&mut group, "+dry"), append(&mut group, "+wash")], [Outcome::Outdated, original_outcome]);
    }
}
