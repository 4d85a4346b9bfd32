//! Admin endpoints for promoting and demoting voters.

use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{ClusterRejection, ClusterState, Command, VoterStatus};

use super::nodes::NodeRequest;
use super::{FederationService, cluster_problem};
use crate::federation::CLUSTER;
use quorumscope_server::api::admin::NodeName;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::problem::Problem;

/// Poll for up to one second (`MAX_POLLS` times `POLL_INTERVAL`) for the voters to store an entry.
const MAX_POLLS: u32 = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl FederationService {
    /// Responds once the command is committed. The groups' membership changes follow asynchronously.
    pub(super) async fn change_vote(
        &self,
        command: fn(NodeId) -> Command,
        body: LimitedBody,
    ) -> Result<Response, Problem> {
        let NodeRequest { node: NodeName(node) } = body.json(r#"{"node":"n6"}"#).await?;
        self.check_majority(&command(node)).await?;
        self.check_started(&command(node)).await?;
        self.commit(&command(node)).await?;
        Ok(body::json(&NodeRequest { node: NodeName(node) }))
    }

    /// Returns 503, which clients retry, if the node to be promoted has joined but is not up yet.
    async fn check_started(&self, command: &Command) -> Result<(), Problem> {
        let &Command::Promote(node) = command else { return Ok(()) };
        self.catch_up().await?;
        let read = self.local_read(move |_, cluster| {
            let admission =
                cluster.roster.members().get(&node).filter(|member| !member.quarantined && member.departure.is_none());
            match admission.is_some() && !cluster.members.contains_key(&node) {
                true => Err(Problem::unavailable("not-yet", format!("{node} is not up yet; start it, and try again"))),
                false => Ok(()),
            }
        });
        read.await
    }

    /// Before a node loses its vote, checks that a majority of the remaining voters can store a new entry. The state
    /// machine also checks their health, but it takes about a second to notice that a voter has died.
    pub(super) async fn check_majority(&self, command: &Command) -> Result<(), Problem> {
        let (&Command::Demote(node) | &Command::Quarantine(node)) = command else { return Ok(()) };
        let at_once = matches!(command, Command::Quarantine(_));
        self.catch_up().await?;
        let next = self.local_read(move |local, cluster| {
            let voters = if at_once { cluster.voters.counted() } else { cluster.voters.wanted() };
            Ok(if voters.contains(&node) { local.next_index() } else { None })
        });
        let Some(next) = next.await? else { return Ok(()) };
        self.submit(CLUSTER, Some(Bytes::new())).await?;
        for _ in 0..MAX_POLLS {
            let read = self.local_read(move |local, cluster| {
                let stored = local.stored_by(next);
                Ok(cluster.voters.can_spare(node, at_once, |voter| stored.contains(&voter)))
            });
            if read.await? {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(cluster_problem(ClusterRejection::NoMajority(node)))
    }
}

/// Returns the node's voting state as shown in the status response.
pub(super) fn vote(cluster: &ClusterState, node: NodeId) -> &'static str {
    match cluster.voters.of(node) {
        Some(VoterStatus::Gaining) => "gaining",
        Some(VoterStatus::Held) => "held",
        Some(VoterStatus::Losing) => "losing",
        Some(VoterStatus::Lost) | None => "none",
    }
}
