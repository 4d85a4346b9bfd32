//! Membership change requests.
//!
//! The [`OPERATOR`] is a client that signs requests with its own key; a replica's signature is never sufficient. A
//! request lists the nodes to add to or remove from the voters. It also specifies its epoch, so a delayed or replayed
//! copy has no effect. Replicas order it like any other request, and the first valid one ends the epoch (see
//! BFT-SMaRt's trusted operator and Lamport's stoppable state machine). The state machine ignores the request.
//!
//! Learners, observers and edges are not supported. A new voter fetches a certified snapshot, so it does not have to
//! catch up in advance, and the other voters do not wait for it.

use quorumscope_base::crypto::Signer;
use quorumscope_base::entry::{DurabilityClass, Entry, Proposal, Tags};
use quorumscope_base::membership::{MAX_MEMBERS, Membership, MembershipChange};
use quorumscope_base::small_sort;
use quorumscope_base::types::{ClientId, NodeId, RequestNumber};
use serde::{Deserialize, Serialize};

use crate::Bundle;
use crate::request::OPERATOR;

/// The payload's prefix. No session payload starts with it.
const PREFIX: [u8; 8] = *b"members\0";

/// The operator's request for a membership change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChangeRequest {
    /// The epoch to which the request applies.
    pub epoch: u64,
    /// The nodes to add to or remove from the voters.
    #[serde(with = "signed_encoding")]
    pub change: MembershipChange,
}

/// The signed encoding of a change. It must never change: replicas of all versions must decode it alike.
mod signed_encoding {
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer};

    use super::MembershipChange;

    pub(super) fn serialize<S: Serializer>(change: &MembershipChange, serializer: S) -> Result<S::Ok, S::Error> {
        let MembershipChange { add, promote, remove, observe, edge, demote } = change;
        // A demotion is encoded as adding a learner, so replicas reject both in the same way.
        let add = [&add[..], demote].concat();
        (add, promote, remove, observe, edge).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MembershipChange, D::Error> {
        let (add, promote, remove, observe, edge) = Deserialize::deserialize(deserializer)?;
        Ok(MembershipChange { add, promote, remove, observe, edge, demote: Vec::new() })
    }
}

impl ChangeRequest {
    /// Wraps this request in a bundle signed by the operator.
    #[must_use]
    pub fn signed(&self, cluster: u64, number: RequestNumber, operator: &dyn Signer) -> Bundle {
        self.signed_as(OPERATOR, cluster, number, operator)
    }

    /// Wraps this request in a bundle signed by `client`. Replicas reject it unless `client` is the operator.
    #[must_use]
    pub fn signed_as(&self, client: ClientId, cluster: u64, number: RequestNumber, signer: &dyn Signer) -> Bundle {
        let encoded = postcard::to_allocvec(self).unwrap_or_default();
        let payload = [&PREFIX[..], &encoded].concat().into();
        let proposal = Proposal { client, number, class: DurabilityClass::Critical, tags: Tags::new(), payload };
        Bundle::signed(cluster, core::iter::once(proposal).collect(), signer)
    }

    /// The reason for rejecting this request after another change has ended `epoch`.
    #[must_use]
    pub fn late_rejection(&self, epoch: u64) -> InvalidChange {
        let current_epoch = if self.epoch > epoch { epoch } else { epoch.saturating_add(1) };
        InvalidChange::OtherEpoch { meant: self.epoch, now: current_epoch }
    }

    /// Decodes the request from a bundle. Returns `None` unless the bundle consists of exactly one membership change.
    #[must_use]
    pub fn in_bundle(bundle: &Bundle) -> Option<Self> {
        let [proposal] = bundle.proposals() else { return None };
        Self::in_payload(&proposal.payload)
    }

    /// Decodes the request from a log entry's payload.
    #[must_use]
    pub fn in_payload(payload: &[u8]) -> Option<Self> {
        let (request, trailing_bytes) = postcard::take_from_bytes(payload.strip_prefix(&PREFIX)?).ok()?;
        if trailing_bytes.is_empty() { Some(request) } else { None }
    }
}

/// Whether a payload is marked as a membership change. The state machine ignores such payloads.
#[must_use]
pub fn is_change(payload: &[u8]) -> bool {
    payload.starts_with(&PREFIX)
}

/// Whether a client other than the operator requests a change. Replicas drop such a bundle.
#[must_use]
pub fn is_unauthorized(bundle: &Bundle) -> bool {
    bundle.client() != OPERATOR && has_change(bundle)
}

/// Whether a bundle contains a payload that is marked as a membership change.
#[must_use]
pub fn has_change(bundle: &Bundle) -> bool {
    bundle.proposals().iter().any(|proposal| is_change(&proposal.payload))
}

/// The reason why a membership change is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum InvalidChange {
    /// The request is for another epoch, usually one that an earlier change has already ended.
    #[error("the change is for epoch {meant}, but the current epoch is {now}")]
    OtherEpoch {
        /// The request's epoch.
        meant: u64,
        /// The current epoch.
        now: u64,
    },
    /// The change involves learners, observers or edges, which are not supported.
    #[error("this protocol can change only voters: use promote and remove")]
    VotersOnly,
    /// The node to promote is already a voter.
    #[error("{0} is already a voter")]
    IsVoter(NodeId),
    /// The node to remove is not a voter.
    #[error("{0} is not a voter")]
    IsNoVoter(NodeId),
    /// The change would remove all voters.
    #[error("no voters would remain")]
    NobodyVotes,
    /// The change would result in more than `MAX_MEMBERS` voters.
    #[error("a cluster can have at most {MAX_MEMBERS} voters")]
    TooMany,
    /// The change would leave the voters unchanged.
    #[error("the change would have no effect")]
    Nothing,
    /// The cluster has reached `MAX_EPOCH`.
    #[error("the maximum number of epochs has been reached")]
    LastEpoch,
}

/// Returns the membership that results from applying `change` to `members`.
///
/// # Errors
/// Returns the first reason why the change is invalid.
pub fn apply_change(members: &Membership, change: &MembershipChange) -> Result<Membership, InvalidChange> {
    let MembershipChange { add, promote, remove, observe, edge, demote } = change;
    if !add.is_empty() || !observe.is_empty() || !edge.is_empty() || !demote.is_empty() {
        return Err(InvalidChange::VotersOnly);
    }
    if let Some(node) = promote.iter().find(|node| members.is_voter(**node)) {
        return Err(InvalidChange::IsVoter(*node));
    }
    if let Some(node) = remove.iter().find(|node| !members.is_voter(**node)) {
        return Err(InvalidChange::IsNoVoter(*node));
    }

    let remaining = members.voters.iter().filter(|node| !remove.contains(node));
    let voters = small_sort::distinct(remaining.chain(promote).copied());
    if voters.is_empty() {
        return Err(InvalidChange::NobodyVotes);
    }
    if voters.len() > MAX_MEMBERS {
        return Err(InvalidChange::TooMany);
    }
    if voters == members.voters {
        return Err(InvalidChange::Nothing);
    }
    Ok(Membership::from_voters(voters))
}

/// Validates `request` against the current `epoch` and `members`, and returns the resulting membership.
///
/// # Errors
/// Returns the reason why the request is invalid.
pub fn validate(request: &ChangeRequest, epoch: u64, members: &Membership) -> Result<Membership, InvalidChange> {
    if request.epoch != epoch {
        return Err(InvalidChange::OtherEpoch { meant: request.epoch, now: epoch });
    }
    if epoch >= super::MAX_EPOCH {
        return Err(InvalidChange::LastEpoch);
    }
    apply_change(members, &request.change)
}

/// Whether `entry` is a valid change by the operator. If it was ordered in `epoch`, no later batch of that epoch
/// executes.
#[must_use]
pub fn ends_epoch(entry: &Entry, epoch: u64, members: &Membership) -> bool {
    entry.client == OPERATOR
        && ChangeRequest::in_payload(&entry.payload).is_some_and(|request| validate(&request, epoch, members).is_ok())
}

/// Returns the membership after the first valid change in `bundles`. All replicas compute the same result.
///
/// `on_invalid` is called for each invalid change before that one and for every change after it. If
/// `accepts_any_client` is true, changes from any client count; the simulator uses this to disable the operator check.
pub fn first_valid_change<'a>(
    bundles: impl IntoIterator<Item = &'a Bundle>,
    epoch: u64,
    members: &Membership,
    accepts_any_client: bool,
    mut on_invalid: impl FnMut(InvalidChange),
) -> Option<Membership> {
    let mut next_members = None;
    for bundle in bundles {
        if !accepts_any_client && bundle.client() != OPERATOR {
            continue;
        }
        let Some(request) = ChangeRequest::in_bundle(bundle) else { continue };
        if next_members.is_some() {
            on_invalid(request.late_rejection(epoch));
            continue;
        }
        match validate(&request, epoch, members) {
            Ok(members) => next_members = Some(members),
            Err(reason) => on_invalid(reason),
        }
    }
    next_members
}

#[cfg(test)]
mod tests {
    use quorumscope_base::crypto::{Ed25519Signer, Identity};
    use quorumscope_base::membership::Edge;

    use super::*;

    fn voters(ids: &[u32]) -> Membership {
        Membership::from_voters(ids.iter().map(|id| NodeId(*id)).collect())
    }

    fn voter_change(promote: &[u32], remove: &[u32]) -> MembershipChange {
        let ids = |ids: &[u32]| ids.iter().map(|id| NodeId(*id)).collect();
        MembershipChange { promote: ids(promote), remove: ids(remove), ..MembershipChange::default() }
    }

    fn bundle(client: ClientId, epoch: u64, change: MembershipChange) -> Bundle {
        let signer = Ed25519Signer::new(Identity::Client(client), [7; 32]);
        ChangeRequest { epoch, change }.signed_as(client, 1, RequestNumber(1), &signer)
    }

    #[test]
    fn change_promotes_and_removes_voters() {
        let members = voters(&[1, 2, 3, 4]);
        let changed = |promote: &[u32], remove: &[u32]| apply_change(&members, &voter_change(promote, remove));
        assert_eq!(changed(&[5, 5], &[1]), Ok(voters(&[2, 3, 4, 5])));
        assert_eq!(changed(&[5, 6, 7, 8], &[1, 2, 3, 4]), Ok(voters(&[5, 6, 7, 8])));
        assert_eq!(changed(&[4], &[]), Err(InvalidChange::IsVoter(NodeId(4))));
        assert_eq!(changed(&[4], &[4]), Err(InvalidChange::IsVoter(NodeId(4))), "the change is ambiguous");
        assert_eq!(changed(&[], &[5]), Err(InvalidChange::IsNoVoter(NodeId(5))));
        assert_eq!(changed(&[5], &[5]), Err(InvalidChange::IsNoVoter(NodeId(5))));
        assert_eq!(changed(&[], &[1, 2, 3, 4]), Err(InvalidChange::NobodyVotes));
        assert_eq!(changed(&[], &[]), Err(InvalidChange::Nothing));
        let too_many: Vec<u32> = (5..5 + MAX_MEMBERS as u32).collect();
        assert_eq!(changed(&too_many, &[]), Err(InvalidChange::TooMany));
    }

    #[test]
    fn change_rejects_non_voter_roles() {
        let members = voters(&[1, 2, 3, 4]);
        let node = NodeId(5);
        for change in [
            MembershipChange { add: vec![node], ..voter_change(&[6], &[1]) },
            MembershipChange { observe: vec![node], ..voter_change(&[6], &[1]) },
            MembershipChange { demote: vec![node], ..voter_change(&[6], &[1]) },
            MembershipChange { edge: vec![Edge::new(node, [1])], ..voter_change(&[6], &[1]) },
        ] {
            assert_eq!(apply_change(&members, &change), Err(InvalidChange::VotersOnly));
        }
    }

    #[test]
    fn only_first_valid_change_takes_effect() {
        let members = voters(&[1, 2, 3, 4]);
        let requests = [
            bundle(ClientId(7), 3, voter_change(&[9], &[1])),
            bundle(OPERATOR, 2, voter_change(&[8], &[1])),
            bundle(OPERATOR, 3, voter_change(&[], &[9])),
            bundle(OPERATOR, 3, voter_change(&[5], &[1])),
            bundle(OPERATOR, 3, voter_change(&[6], &[2])),
        ];

        let mut reasons = Vec::new();
        let next_members = first_valid_change(&requests, 3, &members, false, |invalid| reasons.push(invalid));
        assert_eq!(next_members, Some(voters(&[2, 3, 4, 5])));
        let late = InvalidChange::OtherEpoch { meant: 3, now: 4 };
        assert_eq!(
            reasons,
            [InvalidChange::OtherEpoch { meant: 2, now: 3 }, InvalidChange::IsNoVoter(NodeId(9)), late]
        );
        assert_eq!(first_valid_change(&requests, 3, &members, true, |_| ()), Some(voters(&[2, 3, 4, 9])), "any signer");
        assert!(is_unauthorized(&requests[0]) && !is_unauthorized(&requests[1]) && has_change(&requests[1]));
    }

    #[test]
    fn change_encoding_is_stable() {
        let request =
            |change| postcard::to_allocvec(&ChangeRequest { epoch: 3, change }).expect("numbers always encode");
        assert_eq!(request(voter_change(&[5], &[1])), [3, 0, 1, 5, 1, 1, 0, 0]);
        let demoted = bundle(OPERATOR, 3, MembershipChange { demote: vec![NodeId(1)], ..voter_change(&[5], &[]) });
        let decoded = ChangeRequest::in_bundle(&demoted).expect("the bundle holds a change");
        assert_eq!(validate(&decoded, 3, &voters(&[1, 2, 3, 4])), Err(InvalidChange::VotersOnly));
    }

    #[test]
    fn change_is_rejected_in_last_epoch() {
        let request = ChangeRequest { epoch: super::super::MAX_EPOCH, change: voter_change(&[5], &[1]) };
        assert_eq!(validate(&request, request.epoch, &voters(&[1, 2, 3, 4])), Err(InvalidChange::LastEpoch));
    }

    #[test]
    fn decode_rejects_malformed_change() {
        let valid = bundle(OPERATOR, 3, voter_change(&[5], &[1]));
        assert!(ChangeRequest::in_bundle(&valid).is_some());
        let decode_changed = |change: fn(&mut Vec<u8>)| {
            let mut proposal = valid.proposals()[0].clone();
            let mut payload = proposal.payload.to_vec();
            change(&mut payload);
            proposal.payload = payload.into();
            let signer = Ed25519Signer::new(Identity::Client(OPERATOR), [7; 32]);
            ChangeRequest::in_bundle(&Bundle::signed(1, core::iter::once(proposal).collect(), &signer))
        };
        assert_eq!(decode_changed(|payload| payload.push(0)), None);
        assert_eq!(decode_changed(|payload| payload.truncate(9)), None);
        assert_eq!(decode_changed(|payload| payload[0] ^= 1), None);
    }
}
