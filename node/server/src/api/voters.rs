//! `POST /raft/members` and `GET /raft/backup` for Byzantine protocols.

use bytes::Bytes;
use quorumscope_core::crypto::Signature;
use quorumscope_core::driver::ProposeError;
use quorumscope_core::membership::MembershipChange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::KvService;
use super::admin::MembersResponse;
use super::body::{self, Response};
use super::problem::Problem;
use super::status::MemberLists;
use quorumscope_node::runtime::byzantine::Epoch;
use quorumscope_node::runtime::byzantine::change::VoterChange;

/// The signature of `ca.key` on the membership change that ends `epoch`. `quorumscope admin` creates it.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OperatorSignature {
    #[schema(maximum = 18_446_744_073_709_551_615_u64)]
    epoch: u64,
    #[schema(maximum = 18_446_744_073_709_551_615_u64)]
    number: u64,
    #[schema(value_type = String, pattern = "^[0-9a-f]{128}$")]
    signature: Signature,
}

impl KvService {
    pub(super) async fn change_voters(
        &self,
        requested: MembershipChange,
        operator: Option<OperatorSignature>,
    ) -> Result<Response, Problem> {
        let config = &self.context.config;
        let node = &self.context.node;
        let kind = config.cluster.kind();
        let MembershipChange { add, promote, remove, observe, demote, .. } = requested;
        if !(promote.is_empty() && observe.is_empty() && demote.is_empty()) {
            let detail = format!("{kind} has only voters; use `add` and `remove`");
            return Err(Problem::conflict("unsupported", detail));
        }
        let Some(OperatorSignature { epoch, number, signature }) = operator else {
            let detail =
                format!("{kind} needs the operator's signature; use `admin add` or `admin remove` with ca.key");
            return Err(Problem::forbidden(detail));
        };

        let change = VoterChange { add, remove, epoch, number };
        let new_members =
            self.with_timeout(node.change_voters(&change, signature, &config.replica(), &self.context.peers)).await??;
        let members = MemberLists::from_membership(&new_members);
        Ok(body::json(&MembersResponse { members, index: None, epoch: Some(epoch + 1), pending: None }))
    }

    pub(super) async fn signed_backup(&self) -> Result<Bytes, Problem> {
        self.require_voter().await?;
        let no_quorum_error = || Problem::unavailable("not-yet", "no quorum of the voters signed the state; try again");
        self.context.node.signed_backup().await?.ok_or_else(no_quorum_error)
    }

    async fn require_voter(&self) -> Result<Epoch, Problem> {
        let epoch = self.context.node.epoch().await.ok_or_else(Problem::stopped)?;
        if epoch.members.is_voter(self.context.config.node.id) { Ok(epoch) } else { Err(ProposeError::NoVote.into()) }
    }
}
