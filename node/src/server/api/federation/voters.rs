//! An operator's requests about votes.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{Cluster, Command, Refusal, Vote};
use serde_json::json;

use super::Api;
use super::nodes::Subject;
use crate::groups::federation::CLUSTER;
use crate::server::api::admin::Named;
use crate::server::api::body::{self, Response};
use crate::server::api::problem::Problem;

/// The voters get a second to store an entry.
const LOOKS: u32 = 50;
const PAUSE: Duration = Duration::from_millis(20);

impl Api {
    /// Answers when the log has decided. The groups change their members afterwards.
    pub(super) async fn change_vote(
        &self,
        command: fn(NodeId) -> Command,
        body: Incoming,
    ) -> Result<Response, Problem> {
        let Subject { node: Named(node) } = self.read_json(body, r#"{"node":"n6"}"#).await?;
        self.check_majority(&command(node)).await?;
        self.check_started(&command(node)).await?;
        self.decide(&command(node)).await?;
        Ok(body::json(&json!({ "node": node.to_string() })))
    }

    /// A node that has just joined needs a moment to come up. The client repeats a request that gets 503.
    async fn check_started(&self, command: &Command) -> Result<(), Problem> {
        let &Command::Promote(node) = command else { return Ok(()) };
        self.catch_up().await?;
        let look = self.look(move |_, cluster| {
            let admission = cluster.roster.members().get(&node).filter(|it| !it.quarantined && it.departure.is_none());
            match admission.is_some() && !cluster.members.contains_key(&node) {
                true => Err(Problem::unavailable("not-yet", format!("{node} is not up yet; start it, and try again"))),
                false => Ok(()),
            }
        });
        look.await
    }

    /// Before a node loses its vote, a majority of the others must store a new entry. The log checks their health too,
    /// but it calls a dead voter up for about a second.
    pub(super) async fn check_majority(&self, command: &Command) -> Result<(), Problem> {
        let (&Command::Demote(node) | &Command::Quarantine(node)) = command else { return Ok(()) };
        let at_once = matches!(command, Command::Quarantine(_));
        self.catch_up().await?;
        let next = self.look(move |event_loop, cluster| {
            let voters = if at_once { cluster.voters.counted() } else { cluster.voters.wanted() };
            Ok(event_loop.next_index().filter(|_| voters.contains(&node)))
        });
        let Some(next) = next.await? else { return Ok(()) };
        self.ask(CLUSTER, Some(Bytes::new())).await?;
        for _ in 0..LOOKS {
            let look = self.look(move |event_loop, cluster| {
                let stored = event_loop.have_stored(next);
                Ok(cluster.voters.can_spare(node, at_once, |voter| stored.contains(&voter)))
            });
            if look.await? {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Refusal::NoMajority(node).into())
    }
}

/// A node's vote, as the status names it.
pub(super) fn vote(cluster: &Cluster, node: NodeId) -> &'static str {
    match cluster.voters.of(node) {
        Some(Vote::Gaining) => "gaining",
        Some(Vote::Held) => "held",
        Some(Vote::Losing) => "losing",
        Some(Vote::Lost) | None => "none",
    }
}
