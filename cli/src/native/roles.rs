//! Determines a node's current role. Both its configuration and its own view of the membership may be stale.

use std::time::Duration;

use quorumscope_server::api::client::Client;
use quorumscope_server::config::{ClientConfig, InitialRole, NodeConfig};
use serde_json::Value;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The member lists in a status response, each with the role of its nodes.
const MEMBER_LISTS: [(&str, &str); 3] = [("voters", "voter"), ("learners", "learner"), ("observers", "observer")];

/// The role of `node` according to `status`, if it is a member.
pub fn member_role(status: &Value, node: &Value) -> Option<&'static str> {
    for (list, role) in MEMBER_LISTS {
        if status[list].as_array().is_some_and(|nodes| nodes.contains(node)) {
            return Some(role);
        }
    }
    None
}

/// Returns the role of a non-member, based on its own status. A federation's hosts need not be members.
pub fn non_member_role(status: &Value) -> &'static str {
    match status["applied"].as_u64() {
        None => "host",
        Some(0) if member_role(status, &status["node"]).is_none() => "joining",
        Some(_) => "removed",
    }
}

/// The role of a running node. Waits until a node of its own cluster or region has caught up.
pub async fn query_current_role(config: &NodeConfig) -> Option<&'static str> {
    let endpoints = config.cluster.members.iter().filter_map(|member| member.api.clone()).collect();
    let target = ClientConfig { endpoints, ca: Some(config.server.tls.ca.clone()), ..ClientConfig::default() };
    let client = Client::new(&target, Duration::MAX).ok()?;
    let local_member = config.cluster.member(config.node.id)?;
    loop {
        for endpoint in client.endpoints() {
            let Ok(status) = client.status_of(endpoint).await else { continue };
            if status["caught_up"] != true || !status["leader"].is_string() {
                continue;
            }
            return match member_role(&status, &local_member.id.to_string().into()) {
                None if config.cluster.agents.is_some() => Some(InitialRole::Observer.name()),
                None => client.status_of(local_member.api.as_ref()?).await.ok().as_ref().map(non_member_role),
                role => role,
            };
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
