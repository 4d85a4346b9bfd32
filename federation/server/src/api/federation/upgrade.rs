//! Admin endpoint for upgrading an agent to a different program.

use std::time::Duration;

use quorumscope_federation::cluster::Command;
use serde::Deserialize;
use utoipa::ToSchema;

use super::FederationService;
use super::agents::describe;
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
    pub(super) async fn upgrade(&self, id: &str, body: LimitedBody) -> Result<Response, Problem> {
        let UpgradeRequest { program } = body.json(r#"{"program":"counter"}"#).await?;
        let (agent, state) = self.current(id).await?;
        self.await_program(&program).await?;
        self.commit(&Command::Upgrade(agent, state.epoch, program)).await?;
        let begun = async {
            loop {
                let now = self.local_read(move |local, cluster| {
                    let state = cluster.agents.get(&agent).ok_or_else(super::agents::no_agent)?;
                    let acquired = local.data().map(|data| data.epoch(agent));
                    // A region acquires a global agent under a two-part epoch, so convert before comparing.
                    let reached = if agent.is_global() { state.epoch.in_region() } else { state.epoch };
                    Ok((state.holder().is_none() || acquired >= Some(reached)).then(|| describe((agent, state))))
                });
                match now.await? {
                    Some(shown) => return Ok(body::json(&self.by_region(shown))),
                    None => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        tokio::time::timeout(self.timeout(), begun).await.map_err(|_| ProposeError::TimedOut)?
    }
}
