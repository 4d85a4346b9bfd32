//! Admin endpoint for upgrading an agent to a different program.

use std::time::Duration;

use quorumscope_federation::cluster::Command;
use quorumscope_federation::types::AgentId;
use serde::Deserialize;
use utoipa::ToSchema;

use super::FederationService;
use super::agents::{AgentInfo, describe_agent, no_agent};
use quorumscope_core::driver::ProposeError;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::problem::Problem;

/// Interval at which the handler polls for the host to start the new epoch.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct UpgradeRequest {
    #[schema(examples("counter"))]
    program: String,
}

impl FederationService {
    /// Responds once the data group has fenced the old program, or immediately if the agent has no host.
    pub(super) async fn upgrade_agent(&self, id: &str, body: LimitedBody) -> Result<Response, Problem> {
        let UpgradeRequest { program } = body.json(r#"{"program":"counter"}"#).await?;
        let (agent_id, agent) = self.fetch_agent(id).await?;
        self.wait_for_program(&program).await?;
        self.commit(&Command::Upgrade(agent_id, agent.epoch, program)).await?;

        let wait_result = tokio::time::timeout(self.timeout(), self.wait_for_new_epoch(agent_id)).await;
        let Ok(info) = wait_result else { return Err(ProposeError::TimedOut(None).into()) };
        Ok(body::json(&self.json_with_region_names(info?)))
    }

    /// Polls until the host has acquired the agent's latest epoch or the agent has no host, and describes the agent.
    async fn wait_for_new_epoch(&self, agent_id: AgentId) -> Result<AgentInfo, Problem> {
        loop {
            let poll = self.local_read(move |local, cluster| {
                let agent = cluster.agents.get(&agent_id).ok_or_else(no_agent)?;
                let acquired_epoch = local.data().map(|data| data.epoch(agent_id));
                // A region acquires a global agent under a two-part epoch, so convert before comparing.
                let expected_epoch = if agent_id.is_global() { agent.epoch.in_region() } else { agent.epoch };
                let is_done = agent.holder().is_none() || acquired_epoch >= Some(expected_epoch);
                Ok(if is_done { Some(describe_agent(agent_id, agent)) } else { None })
            });
            if let Some(info) = poll.await? {
                return Ok(info);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
