//! `/raft/status` and `/bft/status`. Both report local state without contacting other nodes.
//!
//! A multi-group node reports the status of its first group, and lost entries for all groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use hyper::StatusCode;
use quorumscope_core::conviction::Offence;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::hybrid::Phase;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::quorum;
use quorumscope_core::record::Detail;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::schema::SchemaType;
use utoipa::openapi::{ObjectBuilder, Type};

use super::KvService;
use super::admin::NodeName;
use super::body::{self, Response};
use super::openapi::one_of;
use super::problem::Problem;
use super::service::Service;
use quorumscope_node::net::peers::Peers;
use quorumscope_node::runtime::health::{CheckContext, losses};
use quorumscope_node::runtime::observed::ReplicaReading;
use quorumscope_node::setup::config::NodeConfig;

#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub enum Status {
    Replica(Box<ReplicaStatus>),
    Host(HostStatus),
}

/// The status fields that every node reports.
#[derive(Serialize, ToSchema)]
struct NodeInfo {
    node: NodeName,
    cluster: String,
    #[schema(schema_with = protocol_schema)]
    protocol: &'static str,
    max_format: u8,
    /// The members that have lost log entries they had acknowledged.
    lost: Vec<DataLoss>,
}

#[derive(Serialize, ToSchema)]
struct DataLoss {
    node: NodeName,
    detail: String,
    /// Whether a peer has repaired the node's log, so that it votes again.
    repaired: bool,
}

/// The status of a federation node that is not a voter and therefore has no replica.
#[derive(Serialize, ToSchema)]
pub struct HostStatus {
    #[serde(flatten)]
    node: NodeInfo,
    #[schema(pattern = "^host$")]
    role: &'static str,
}

#[derive(Serialize, ToSchema)]
pub struct ReplicaStatus {
    #[serde(flatten)]
    node: NodeInfo,
    #[serde(flatten)]
    members: MemberLists,
    #[schema(schema_with = role_schema)]
    role: &'static str,
    term: u64,
    #[schema(required)]
    leader: Option<NodeName>,
    #[schema(required)]
    leader_api: Option<String>,
    commit: u64,
    applied: u64,
    durable: u64,
    caught_up: bool,
    snapshot_index: u64,
    format: u8,
    /// Byzantine protocols: increases with each membership change.
    epoch: Option<u64>,
    peers: Vec<PeerStatus>,
}

#[derive(Serialize, ToSchema)]
pub struct MemberLists {
    voters: Vec<NodeName>,
    learners: Vec<NodeName>,
    observers: Vec<NodeName>,
}

#[derive(Serialize, ToSchema)]
struct PeerStatus {
    node: NodeName,
    #[schema(required)]
    api: Option<String>,
    connected: bool,
    #[schema(required)]
    max_format: Option<u8>,
    #[schema(required)]
    matched: Option<u64>,
    acknowledged: Option<u64>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct BftStatus {
    node: NodeName,
    #[schema(schema_with = byzantine_protocol_schema)]
    protocol: &'static str,
    view: u64,
    instance: u64,
    #[schema(required)]
    primary: Option<NodeName>,
    #[schema(required, schema_with = phase_schema)]
    phase: Option<Phase>,
    #[schema(schema_with = threat_level_schema)]
    threat_level: Level,
    replicas: u32,
    tolerates: u32,
    forged_messages: u64,
    convictions: Vec<ConvictionInfo>,
}

#[derive(Serialize, ToSchema)]
struct ConvictionInfo {
    node: NodeName,
    #[schema(value_type = String)]
    offence: Offence,
    evidence: String,
}

impl MemberLists {
    pub fn from_membership(Membership { voters, learners, observers, .. }: &Membership) -> Self {
        let to_names = |nodes: &[NodeId]| nodes.iter().copied().map(NodeName).collect();
        Self { voters: to_names(voters), learners: to_names(learners), observers: to_names(observers) }
    }
}

pub(super) async fn raft_status<S: Service>(State(api): State<Arc<S>>) -> Result<Response, Problem> {
    let readings = api.status_readings().await?;
    Ok(status_response(&api.config, &api.peers, &readings))
}

/// `readings` is empty on a non-voting federation node.
fn status_response(config: &NodeConfig, peers: &Peers, readings: &[ReplicaReading]) -> Response {
    let mut lost = BTreeMap::new();
    let context = CheckContext { config: &config.replica(), peers };
    for reading in readings {
        for finding in losses::findings(&context, reading) {
            let group = reading.group.as_ref().map(|group| format!("{group}: ")).unwrap_or_default();
            let entry = DataLoss {
                node: NodeName(finding.node),
                detail: group + &finding.detail,
                repaired: finding.is_repaired,
            };
            if lost.get(&finding.node).is_none_or(|known: &DataLoss| known.repaired && !entry.repaired) {
                lost.insert(finding.node, entry);
            }
        }
    }

    let node = NodeInfo {
        node: NodeName(config.node.id),
        cluster: format!("{:016x}", config.cluster.id),
        protocol: config.cluster.protocol.name(),
        max_format: config.offered_format(),
        lost: lost.into_values().collect(),
    };
    body::json(&match readings.first() {
        Some(reading) => Status::Replica(Box::new(replica_status(node, peers, reading))),
        None => Status::Host(HostStatus { node, role: "host" }),
    })
}

fn replica_status(
    node: NodeInfo,
    peers: &Peers,
    ReplicaReading { observation, disk, .. }: &ReplicaReading,
) -> ReplicaStatus {
    let status = &observation.status;
    let peer_statuses = peers.list().into_iter().map(|peer| PeerStatus {
        node: NodeName(peer.node),
        api: peer.api,
        connected: peer.connected,
        max_format: peer.max_format,
        matched: observation.matched_by(peer.node).map(|index| index.0),
        acknowledged: observation.acknowledged_by(peer.node).map(|index| index.0),
    });
    ReplicaStatus {
        node,
        members: MemberLists::from_membership(&observation.members),
        role: status.role.name(),
        term: status.term.0,
        leader: status.leader.map(NodeName),
        leader_api: status.leader.and_then(|leader| peers.api_url_of(leader)),
        commit: status.commit.0,
        applied: status.applied.0,
        durable: status.durable.0,
        caught_up: observation.catching_up_to.is_none(),
        snapshot_index: observation.snapshot_index.0,
        format: disk.usage().format,
        epoch: observation.epoch,
        peers: peer_statuses.collect(),
    }
}

pub(super) async fn bft_status(State(api): State<Arc<KvService>>) -> Result<Response, Problem> {
    let config = &api.context.config;
    if !config.cluster.protocol.is_byzantine() {
        let detail = format!("a {} node has no Byzantine status; use /raft/status", config.cluster.protocol);
        return Err(Problem::new(StatusCode::NOT_FOUND, "unsupported", detail));
    }

    let observation = api.observe().await?;
    let detail = observation.status.detail.as_deref();
    let convictions = detail.map_or(&[][..], Detail::convictions).iter().map(|conviction| ConvictionInfo {
        node: NodeName(conviction.culprit),
        offence: conviction.offence,
        evidence: conviction.name(),
    });
    let voter_count = observation.members.voters.len() as u32;
    Ok(body::json(&BftStatus {
        node: NodeName(config.node.id),
        protocol: config.cluster.protocol.name(),
        view: observation.status.term.within_instance().0,
        instance: observation.status.term.instance(),
        primary: observation.status.leader.map(NodeName),
        phase: if let Some(Detail::Hybrid(replica)) = detail { Some(replica.phase) } else { None },
        threat_level: observation.threat(),
        replicas: voter_count,
        tolerates: quorum::max_faulty(voter_count),
        forged_messages: observation.counters.forged,
        convictions: convictions.collect(),
    }))
}

fn protocol_schema() -> ObjectBuilder {
    one_of(&["raft", "paxos", "pbft", "hotstuff", "hybrid"])
}

fn byzantine_protocol_schema() -> ObjectBuilder {
    one_of(&["pbft", "hotstuff", "hybrid"])
}

fn role_schema() -> ObjectBuilder {
    one_of(&["follower", "pre-candidate", "candidate", "leader", "learner", "observer", "edge"])
}

fn phase_schema() -> ObjectBuilder {
    let phases = [Some("rounds"), Some("stopped"), Some("opened"), Some("bft"), None];
    ObjectBuilder::new().schema_type(SchemaType::from_iter([Type::String, Type::Null])).enum_values(Some(phases))
}

fn threat_level_schema() -> ObjectBuilder {
    one_of(&["none", "low", "medium", "high", "critical"])
}
