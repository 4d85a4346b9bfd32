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
    pub(super) async fn change_voting_status(
        &self,
        make_command: fn(NodeId) -> Command,
        body: LimitedBody,
    ) -> Result<Response, Problem> {
        let NodeRequest { node: NodeName(node) } = body.json(r#"{"node":"n6"}"#).await?;
        let command = make_command(node);
        self.check_majority(&command).await?;
        self.check_started(&command).await?;
        self.commit(&command).await?;
        Ok(body::json(&NodeRequest { node: NodeName(node) }))
    }

    /// Returns 503, which clients retry, if the node to be promoted has joined but is not up yet.
    async fn check_started(&self, command: &Command) -> Result<(), Problem> {
        let &Command::Promote(node) = command else { return Ok(()) };
        self.catch_up().await?;
        let is_starting = self.local_read(move |_, cluster| {
            let Some(admission) = cluster.roster.members().get(&node) else { return Ok(false) };
            let is_eligible = !admission.quarantined && admission.departure.is_none();
            let has_been_up = cluster.members.contains_key(&node);
            Ok(is_eligible && !has_been_up)
        });
        if is_starting.await? {
            return Err(Problem::unavailable("not-yet", format!("{node} is not up yet; start it, and try again")));
        }
        Ok(())
    }

    /// Before a node loses its vote, checks that a majority of the remaining voters can store a new entry. The state
    /// machine also checks their health, but it takes about a second to notice that a voter has died.
    pub(super) async fn check_majority(&self, command: &Command) -> Result<(), Problem> {
        let (&Command::Demote(node) | &Command::Quarantine(node)) = command else { return Ok(()) };
        let stops_immediately = matches!(command, Command::Quarantine(_));
        self.catch_up().await?;
        let read_next_index = self.local_read(move |local, cluster| {
            let voters =
                if stops_immediately { cluster.voters.possible_voters() } else { cluster.voters.target_voters() };
            Ok(if voters.contains(&node) { local.next_index() } else { None })
        });
        let Some(probe_index) = read_next_index.await? else { return Ok(()) };

        // Append an empty entry, and wait until enough of the other voters have stored it.
        self.submit(CLUSTER, Some(Bytes::new())).await?;
        for _ in 0..MAX_POLLS {
            let has_majority = self.local_read(move |local, cluster| {
                let acknowledging_nodes = local.nodes_with_entry(probe_index);
                Ok(cluster
                    .voters
                    .keeps_majority_without(node, stops_immediately, |voter| acknowledging_nodes.contains(&voter)))
            });
            if has_majority.await? {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(cluster_problem(ClusterRejection::NoMajority(node)))
    }
}

/// Returns the node's voting state as shown in the status response.
pub(super) fn voting_status_name(cluster: &ClusterState, node: NodeId) -> &'static str {
    match cluster.voters.status_of(node) {
        Some(VoterStatus::Gaining) => "gaining",
        Some(VoterStatus::Held) => "held",
        Some(VoterStatus::Losing) => "losing",
        Some(VoterStatus::Lost) | None => "none",
    }
}
