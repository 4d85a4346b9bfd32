//! Cluster-wide admin endpoints of a sharded cluster: status, membership changes, format upgrades and backups.

use std::time::Duration;

use quorumscope_core::membership::Membership;
use quorumscope_core::types::NodeId;
use quorumscope_federation::shard::members::{MemberChange, MemberChangeError};
use quorumscope_federation::shard::{Command, GroupId};
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;

use super::ShardService;
use crate::shards::{ChangeProgress, RequestError};
use quorumscope_node::runtime::observed::ReplicaReading;
use quorumscope_server::api::admin::{FormatRequest, FormatResponse, MembersResponse, NodeName, check_format};
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::problem::Problem;
use quorumscope_server::api::status::MemberLists;

/// Interval at which a handler polls for the completion of a membership change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MembersRequest {
    add: Vec<NodeName>,
    promote: Vec<NodeName>,
    remove: Vec<NodeName>,
    observe: Vec<NodeName>,
    demote: Vec<NodeName>,
}

impl ShardService {
    /// Returns the readings for `/raft/status`, global group first. A node is listed as a voter only once it votes in
    /// all groups.
    pub(super) async fn merged_readings(&self) -> Result<Vec<ReplicaReading>, Problem> {
        let mut groups = self.handle.status().await?;
        groups.retain(|group| !matches!(group.id, GroupId::Local(_)));
        let mut global = groups.first().ok_or_else(Problem::stopped)?.reading.clone();

        let memberships = || groups.iter().map(|group| &group.reading.observation.members);
        let mut nodes: Vec<_> = memberships().flat_map(Membership::members).collect();
        nodes.sort_unstable();
        nodes.dedup();
        let votes_in_all_groups = |node: &NodeId| memberships().all(|members| members.is_voter(*node));
        let (voters, learners) = nodes.into_iter().partition(votes_in_all_groups);
        global.observation.members = Membership { voters, learners, ..Membership::default() };

        let mut readings = vec![global];
        readings.extend(groups.into_iter().skip(1).map(|group| group.reading));
        Ok(readings)
    }

    async fn global_reading(&self) -> Result<ReplicaReading, Problem> {
        self.merged_readings().await?.into_iter().next().ok_or_else(Problem::stopped)
    }

    /// Upgrades the disk format. The `index` in the response refers to the global group's log.
    pub(super) async fn raise_format(&self, body: LimitedBody) -> Result<Response, Problem> {
        let FormatRequest { level } = body.json(r#"{"level":17}"#).await?;
        let global = self.global_reading().await?;
        check_format(level, global.disk.usage().format, &global.observation.members, &self.config, &self.peers)?;

        self.commit(Command::Upgrade(level)).await?;
        self.handle.catch_up(self.deadline()).await?;
        let index = self.global_reading().await?.observation.status.applied.0;
        Ok(body::json(&FormatResponse { index, level }))
    }

    /// Changes the membership and responds once all groups have applied the change. On timeout, the response lists the
    /// groups that are still pending.
    pub(super) async fn change_members(&self, body: LimitedBody) -> Result<Response, Problem> {
        let request: MembersRequest = body.json(r#"{"add":["n4"],"remove":["n1"]}"#).await?;
        if !request.observe.is_empty() || !request.demote.is_empty() {
            return Err(Problem::conflict(
                "unsupported",
                "every node of a sharded cluster is a voter; add or remove the node instead",
            ));
        }

        let node_ids = |names: Vec<NodeName>| names.into_iter().map(|NodeName(node)| node).collect::<Vec<NodeId>>();
        let change = MemberChange {
            add: node_ids(request.add),
            promote: node_ids(request.promote),
            remove: node_ids(request.remove),
        };
        let deadline = self.deadline();
        loop {
            let progress = self.handle.change_members(change.clone()).await?.map_err(change_problem)?;
            let is_past_deadline = Instant::now() >= deadline;
            match progress {
                ChangeProgress::Committed { index, members, pending } if pending.is_empty() || is_past_deadline => {
                    return Ok(body::json(&MembersResponse {
                        members: MemberLists::from_membership(&members),
                        index: Some(index.0),
                        epoch: None,
                        pending: Some(pending.iter().map(GroupId::to_string).collect()),
                    }));
                }
                ChangeProgress::NotLeader(leader) => return Err(Problem::not_leader(leader)),
                ChangeProgress::Proposed if is_past_deadline => return Err(RequestError::Unknown.into()),
                ChangeProgress::Proposed | ChangeProgress::Committed { .. } => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Only one backup runs at a time, because each keeps a copy of the state in memory until it is downloaded.
    pub(super) async fn backup(&self) -> Result<Response, Problem> {
        let busy = |_| Problem::busy("another backup is in progress; try again later");
        let permit = self.backups.clone().try_acquire_owned().map_err(busy)?;

        let shards = self.config.cluster.shards.unwrap_or_default();
        let retry_deadline = self.deadline();
        let backup = loop {
            match self.handle.back_up(shards, self.deadline()).await {
                Err(RequestError::Moving) if Instant::now() < retry_deadline => {}
                Err(RequestError::Moving) => {
                    return Err(Problem::unavailable("moving", "ranges keep moving; try again"));
                }
                result => break result?,
            }
        };

        let encode = move || body::guarded(backup.encode(), permit);
        let bytes = tokio::task::spawn_blocking(encode).await.map_err(|_| Problem::stopped())?;
        Ok(body::full(body::BYTES, bytes))
    }
}

fn change_problem(error: MemberChangeError) -> Problem {
    match error {
        MemberChangeError::Invalid(_) => Problem::conflict("refused", error.to_string()),
        MemberChangeError::NotConnected(_) | MemberChangeError::Leaving(..) | MemberChangeError::NoMajority(_) => {
            Problem::unavailable("not-yet", error.to_string())
        }
    }
}
