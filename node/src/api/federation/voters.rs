//! An operator's requests about votes.

use hyper::body::Incoming;
use quorumscope_core::types::NodeId;
use quorumscope_federation::cluster::{Cluster, Command, Vote};
use serde_json::json;

use super::Api;
use super::nodes::Subject;
use crate::api::admin::Named;
use crate::api::body::{self, Response};
use crate::api::problem::Problem;

impl Api {
    /// Answers when the log has decided. The groups change their members afterwards.
    pub(super) async fn change_vote(
        &self,
        command: fn(NodeId) -> Command,
        body: Incoming,
    ) -> Result<Response, Problem> {
        let Subject { node: Named(node) } = self.read_json(body, r#"{"node":"n6"}"#).await?;
        self.decide(&command(node)).await?;
        Ok(body::json(&json!({ "node": node.to_string() })))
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
