//! Federation endpoints for status and for nodes joining and leaving.

use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_federation::cluster::{ClusterRejection, ClusterState, Command, Health, Role};
use quorumscope_federation::join::{Admission, Departure, MAX_TOKEN_LIFE, Permissions};
use quorumscope_federation::rules::Rules;
use quorumscope_federation::types::{NodeKind, Resources};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::openapi::ObjectBuilder;
use utoipa::{PartialSchema as _, ToSchema};

use super::{FederationService, cluster_problem};
use crate::federation::{self, GROUPS, Invitation};
use quorumscope_server::api::admin::NodeName;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::openapi::{one_of, uniform_object, unsigned};
use quorumscope_server::api::problem::Problem;

#[derive(Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct InviteRequest {
    #[schema(minimum = 1, maximum = 86_400_000)]
    expires_ms: u64,
    host: bool,
    invite: bool,
}

impl Default for InviteRequest {
    fn default() -> Self {
        Self { expires_ms: 3_600_000, host: true, invite: false }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct JoinBody {
    /// Created from an invitation by `quorumscope federation join`.
    application: String,
}

#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeRequest {
    pub(super) node: NodeName,
}

#[derive(Serialize, ToSchema)]
pub(super) struct InviteResponse {
    invitation: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct FederationStatus {
    node: NodeName,
    cluster: String,
    /// This node's region.
    region: Option<String>,
    /// A gateway that this node can reach. A gateway reports itself, and lists the gateways as `nodes`.
    gateway: Option<NodeName>,
    applied: u64,
    #[schema(schema_with = leaders_schema)]
    leaders: BTreeMap<&'static str, Option<NodeName>>,
    nodes: Vec<MemberStatus>,
    agents: u32,
    pending: u32,
}

#[derive(Serialize, ToSchema)]
struct MemberStatus {
    node: NodeName,
    #[schema(required)]
    zone: Option<String>,
    votes: bool,
    #[schema(schema_with = vote_schema)]
    vote: &'static str,
    #[schema(schema_with = health_schema)]
    health: &'static str,
    #[schema(required)]
    api: Option<String>,
    agents: u32,
    copies: u32,
    #[schema(schema_with = resources_schema)]
    capacity: Resources,
    #[schema(schema_with = resources_schema)]
    free: Resources,
}

/// The agents and resources that are placed on one node.
#[derive(Clone, Copy, Default)]
struct NodeLoad {
    /// The number of copies with the role of holder.
    held_agents: u32,
    copies: u32,
    reserved: Resources,
}

impl FederationService {
    pub(super) async fn status(&self) -> Result<Response, Problem> {
        let local_node = self.config.node.id;
        let peers = self.peers.clone();
        let mut zones: Vec<_> = peers.list().into_iter().filter_map(|peer| peer.zone).collect();
        zones.extend(self.config.cluster.member(local_node).and_then(|member| member.zone.clone()));
        let cluster_id = format!("{:016x}", self.config.cluster.id);
        let region = self.config.cluster.regions.name_of(local_node).map(str::to_owned);
        let gateway = self.reachable_gateway().map(NodeName);

        let status = self.local_read(move |local, cluster| {
            let live_agents = || cluster.agents.values().filter(|agent| !agent.ended);
            let agents = live_agents().count() as u32;
            let pending = live_agents().filter(|agent| agent.holder().is_none()).count() as u32;

            let loads = load_by_node(cluster);
            let nodes = cluster.roster.members().iter().map(|(node, admission)| {
                let profile = admission.applicant.profile;
                let load = loads.get(node).copied().unwrap_or_default();
                MemberStatus {
                    node: NodeName(*node),
                    zone: zones.iter().find(|name| federation::zone_id(name) == profile.zone).cloned(),
                    votes: profile.kind == NodeKind::Voter,
                    vote: super::voters::voting_status_name(cluster, *node),
                    health: health_name(cluster, *node, admission),
                    api: peers.api_url_of(*node),
                    agents: load.held_agents,
                    copies: load.copies,
                    capacity: profile.capacity,
                    free: profile.capacity.saturating_sub(load.reserved),
                }
            });
            Ok(FederationStatus {
                node: NodeName(local_node),
                cluster: cluster_id,
                region,
                gateway,
                applied: cluster.index.0,
                leaders: GROUPS.iter().map(|(group, name)| (*name, local.leader(*group).map(NodeName))).collect(),
                nodes: nodes.collect(),
                agents,
                pending,
            })
        });
        Ok(body::json(&status.await?))
    }

    pub(super) async fn invite(&self, body: LimitedBody) -> Result<Response, Problem> {
        let InviteRequest { expires_ms, host, invite } = body.json(r#"{"expires_ms":3600000,"host":true}"#).await?;
        let max_lifetime_ms = MAX_TOKEN_LIFE.0 / 1_000;
        if !(1..=max_lifetime_ms).contains(&expires_ms) {
            return Err(Problem::malformed("an invitation's lifetime must be from 1 ms to 24 hours"));
        }

        // A voter may grant every permission.
        self.require_voter().await?;
        let expires = self.peers.log_time() + TimeDelta::from_millis(expires_ms);
        let invitation = Invitation::issue(&self.config, self.genesis, expires, Permissions { host, invite });
        let invitation = invitation.map_err(|error| Problem::unavailable("stopped", error.to_string()))?;
        Ok(body::json(&InviteResponse { invitation: invitation.to_string() }))
    }

    /// Admits a node. The application itself is the credential. The leader validates it before proposing it, so that
    /// unauthenticated clients cannot fill the log.
    pub(super) async fn join(&self, body: LimitedBody) -> Result<Response, Problem> {
        let JoinBody { application } = body.json(r#"{"application":"..."}"#).await?;
        let malformed =
            || Problem::malformed("this is not a valid join request; `quorumscope federation join` creates one");
        let application = federation::parse_join_request(&application).ok_or_else(malformed)?;

        // Try the admission on a copy of the roster.
        self.catch_up().await?;
        let now = self.peers.log_time();
        self.local_read(move |_, cluster| {
            let now = now.max(cluster.log_time);
            let admission = cluster.roster.clone().admit(&application, now, Rules::default());
            admission.map_err(|rejection| cluster_problem(ClusterRejection::Join(rejection)))
        })
        .await?;

        self.commit(&Command::Join(Box::new(application))).await?;
        tracing::info!(peer = %application.applicant.node, "admitted a node");
        Ok(body::json(&NodeRequest { node: NodeName(application.applicant.node) }))
    }

    /// Removes a node. `make_command` is `Command::Leave` or `Command::Quarantine`.
    pub(super) async fn remove_node(
        &self,
        make_command: fn(NodeId) -> Command,
        body: LimitedBody,
    ) -> Result<Response, Problem> {
        let NodeRequest { node: NodeName(node) } = body.json(r#"{"node":"n6"}"#).await?;
        let command = make_command(node);
        let is_quarantine = matches!(command, Command::Quarantine(_));

        let removal = async {
            self.check_majority(&command).await?;
            self.commit(&command).await
        };
        if let Err(problem) = removal.await {
            // This may be a retry of a request that succeeded but whose response was lost.
            let is_removed = self.local_read(move |_, cluster| {
                let Some(member) = cluster.roster.members().get(&node) else { return Ok(false) };
                Ok(if is_quarantine { member.quarantined } else { member.departure.is_some() })
            });
            if !is_removed.await? {
                return Err(problem);
            }
        }
        Ok(body::json(&NodeRequest { node: NodeName(node) }))
    }
}

fn load_by_node(cluster: &ClusterState) -> BTreeMap<NodeId, NodeLoad> {
    let mut loads = BTreeMap::<NodeId, NodeLoad>::new();
    for agent in cluster.agents.values() {
        for (node, copy) in &agent.copies {
            let load = loads.entry(*node).or_default();
            if copy.role == Role::Holder {
                load.held_agents += 1;
            }
            load.copies += 1;
            load.reserved = load.reserved.saturating_add(agent.spec.need);
        }
    }
    loads
}

/// Returns the node's health as shown in the status response and in metrics.
pub(super) fn health_name(cluster: &ClusterState, node: NodeId, admission: &Admission) -> &'static str {
    match cluster.members.get(&node).map(|member| member.health) {
        _ if admission.quarantined => "quarantined",
        _ if admission.departure == Some(Departure::Left) => "left",
        Some(Health::Up) if admission.departure.is_some() => "leaving",
        Some(Health::Up) => "up",
        Some(Health::Suspect(..)) => "suspect",
        Some(Health::Down) | None => "down",
    }
}

fn health_schema() -> ObjectBuilder {
    one_of(&["up", "suspect", "down", "leaving", "left", "quarantined"])
}

fn vote_schema() -> ObjectBuilder {
    one_of(&["gaining", "held", "losing", "none"])
}

fn leaders_schema() -> ObjectBuilder {
    uniform_object(GROUPS.map(|(_, name)| name), Option::<NodeName>::schema())
}

fn resources_schema() -> ObjectBuilder {
    uniform_object(["cpu_milli", "memory_mib"], unsigned())
}
