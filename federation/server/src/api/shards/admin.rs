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
    pub(super) async fn status(&self) -> Result<Vec<ReplicaReading>, Problem> {
        let mut groups = self.node.status().await?;
        groups.retain(|group| !matches!(group.id, GroupId::Local(_)));
        let mut global = groups.first().ok_or_else(Problem::stopped)?.reading.clone();
        let all = || groups.iter().map(|group| &group.reading.now.members);
        let mut nodes: Vec<_> = all().flat_map(Membership::members).collect();
        nodes.sort_unstable();
        nodes.dedup();
        let (voters, learners) = nodes.into_iter().partition(|node| all().all(|members| members.is_voter(*node)));
        global.now.members = Membership { voters, learners, ..Membership::default() };
        Ok([global].into_iter().chain(groups.into_iter().skip(1).map(|group| group.reading)).collect())
    }

    /// Upgrades the disk format. The `index` in the response refers to the global group's log.
    pub(super) async fn format(&self, body: LimitedBody) -> Result<Response, Problem> {
        let FormatRequest { level } = body.json(r#"{"level":17}"#).await?;
        let global = self.status().await?.into_iter().next().ok_or_else(Problem::stopped)?;
        check_format(level, global.disk.usage().format, &global.now.members, &self.config, &self.peers)?;
        self.commit(Command::Upgrade(level)).await?;
        self.node.catch_up(self.deadline()).await?;
        let index = self.status().await?.first().ok_or_else(Problem::stopped)?.now.status.applied.0;
        Ok(body::json(&FormatResponse { index, level }))
    }

    /// Changes the membership and responds once all groups have applied the change. On timeout, the response lists the
    /// groups that are still pending.
    pub(super) async fn change(&self, body: LimitedBody) -> Result<Response, Problem> {
        let requested: MembersRequest = body.json(r#"{"add":["n4"],"remove":["n1"]}"#).await?;
        if !requested.observe.is_empty() || !requested.demote.is_empty() {
            return Err(Problem::conflict(
                "unsupported",
                "every node of a sharded cluster is a voter; add or remove the node instead",
            ));
        }
        let ids = |named: Vec<NodeName>| named.into_iter().map(|named| named.0).collect::<Vec<NodeId>>();
        let change =
            MemberChange { add: ids(requested.add), promote: ids(requested.promote), remove: ids(requested.remove) };
        let deadline = self.deadline();
        loop {
            let progress = self.node.change(change.clone()).await?.map_err(change_problem)?;
            let is_late = Instant::now() >= deadline;
            match progress {
                ChangeProgress::Committed { index, members, pending } if pending.is_empty() || is_late => {
                    return Ok(body::json(&MembersResponse {
                        members: MemberLists::from_membership(&members),
                        index: Some(index.0),
                        epoch: None,
                        pending: Some(pending.iter().map(GroupId::to_string).collect()),
                    }));
                }
                ChangeProgress::NotLeader(leader) => return Err(Problem::not_leader(leader)),
                ChangeProgress::Proposed if is_late => return Err(RequestError::Unknown.into()),
                ChangeProgress::Proposed | ChangeProgress::Committed { .. } => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Only one backup runs at a time, because each keeps a copy of the state in memory until it is downloaded.
    pub(super) async fn backup(&self) -> Result<Response, Problem> {
        let busy = |_| Problem::busy("another backup is in progress; try again later");
        let permit = self.backups.clone().try_acquire_owned().map_err(busy)?;
        let shards = self.config.cluster.shards.unwrap_or_default();
        let last_attempt = self.deadline();
        let saved = loop {
            match self.node.back_up(shards, self.deadline()).await {
                Err(RequestError::Moving) if Instant::now() < last_attempt => {}
                Err(RequestError::Moving) => {
                    return Err(Problem::unavailable("moving", "ranges keep moving; try again"));
                }
                saved => break saved?,
            }
        };
        let encode = move || body::guarded(saved.encode(), permit);
        let bytes = tokio::task::spawn_blocking(encode).await.map_err(|_| Problem::stopped())?;
        Ok(body::full(body::BYTES, bytes))
    }
}

fn change_problem(rejected: MemberChangeError) -> Problem {
    match rejected {
        MemberChangeError::Invalid(_) => Problem::conflict("refused", rejected.to_string()),
        MemberChangeError::NotConnected(_) | MemberChangeError::Leaving(..) | MemberChangeError::NoMajority(_) => {
            Problem::unavailable("not-yet", rejected.to_string())
        }
    }
}
