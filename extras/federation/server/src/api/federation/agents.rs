//! Admin endpoints for programs and agents.

use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use quorumscope_federation::agent::{Wasm, is_valid_name};
use quorumscope_federation::cluster::{Agent, ClusterState, Command, MigrationMode, Role, Spec};
use quorumscope_federation::join::Departure;
use quorumscope_federation::scheduler::Score;
use quorumscope_federation::types::{AgentId, Resources, decode, encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::ObjectBuilder;

use super::FederationService;
use super::mailboxes::{self, MailboxSummary};
use crate::federation::{self, CLUSTER, LocalNode, MAX_PROGRAM_BYTES, MAX_STORED_BYTES, PROGRAMS};
use quorumscope_node::runtime::GroupId;
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_server::api::admin::NodeName;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::openapi::{one_of, pattern, uniform_object, unsigned};
use quorumscope_server::api::problem::Problem;

/// Maximum number of agents spawned per request, so that the command fits in one log entry.
const MAX_SPAWN_COUNT: u32 = 2_048;

/// Number of times to poll for an uploaded program. Another node may lead the programs group, so the local replica can
/// lag behind an upload.
const PROGRAM_POLLS: u32 = 50;
const PROGRAM_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Default resource reservation for each copy of an agent.
const DEFAULT_RESOURCES: Resources = Resources { cpu_milli: 10, memory_mib: 16 };

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SpawnRequest {
    #[schema(schema_with = name_schema)]
    name: String,
    /// `counter`, `queue`, `cache`, `relay`, or the digest of an uploaded program.
    #[schema(examples("counter"))]
    program: String,
    /// The number of copies: the host and its standbys.
    #[schema(minimum = 1, maximum = 9, default = 1)]
    replicas: Option<u8>,
    /// Starts the agents NAME-1 to NAME-COUNT.
    #[schema(minimum = 1, maximum = 2_048)]
    count: Option<u32>,
    #[schema(maximum = 4_294_967_295_u32, default = 10)]
    cpu_milli: Option<u32>,
    #[schema(maximum = 4_294_967_295_u32, default = 16)]
    memory_mib: Option<u32>,
    /// The preferred zone, or the preferred region of a global agent. It must contain a node.
    zone: Option<String>,
    /// The nodes that hold the agent's input data.
    #[serde(default)]
    #[schema(max_items = 16)]
    data: Vec<NodeName>,
    /// The agents that it should be colocated with.
    #[serde(default)]
    #[schema(max_items = 16)]
    beside: Vec<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct MigrateRequest {
    /// A node such as `n2`, or a region for a global agent.
    to: Option<String>,
    stop_start: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct UploadResponse {
    /// The program's SHA-256 digest.
    #[schema(pattern = "^[0-9a-f]{64}$")]
    program: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct EndResponse {
    id: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct AgentList {
    agents: Vec<AgentInfo>,
}

/// An agent. `host`, `standbys` and `target` are nodes such as `n2`, or regions for a global agent.
#[derive(Serialize, ToSchema)]
pub(super) struct AgentInfo {
    id: String,
    name: String,
    program: String,
    #[schema(schema_with = state_schema)]
    state: &'static str,
    epoch: u64,
    #[schema(required)]
    host: Option<String>,
    standbys: Vec<String>,
    #[schema(required)]
    target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    mailbox: Option<MailboxSummary>,
    /// The number of the agent's last record. Present only when a single agent is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    record: Option<u64>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Placement {
    id: String,
    copies: Vec<CopyInfo>,
    decisions: Vec<DecisionInfo>,
}

#[derive(Serialize, ToSchema)]
struct CopyInfo {
    /// A node such as `n2`, or a region for a global agent.
    node: String,
    #[schema(schema_with = role_schema)]
    role: String,
    index: u64,
    #[schema(schema_with = score_schema)]
    score: Score,
}

#[derive(Serialize, ToSchema)]
struct DecisionInfo {
    index: u64,
    text: String,
}

impl FederationService {
    pub(super) async fn upload_program(&self, body: LimitedBody) -> Result<Response, Problem> {
        let (program, _charge) = body.read(MAX_PROGRAM_BYTES).await?;
        let program = Bytes::from(program);

        // Compile the program once, so that an invalid one is never stored.
        let _compiler_permit = self.compiler.acquire().await;
        let source = program.clone();
        let validate = move || Wasm::empty().install("", &source).map(|()| federation::program_name(&source));
        let validation = tokio::task::spawn_blocking(validate).await.map_err(|_| Problem::stopped())?;
        let name = validation.map_err(|error| Problem::malformed(error.to_string()))?;

        let program_name = name.clone();
        let program_bytes = program.len();
        let has_space =
            self.on_event_loop(move |local| local.has_space_for_program(&program_name, program_bytes)).await?;
        if !has_space {
            let detail = "a voter has no disk space for another program; free up disk space or use a stored program";
            return Err(Problem::unavailable("disk-full", detail));
        }
        self.require_space(PROGRAMS, program.len()).await?;

        let response = self.submit(PROGRAMS, Some(program)).await?;
        let is_stored = decode(&response) == Some(true);
        if !is_stored {
            let detail = format!(
                "the cluster's {} MiB of program storage is full; use a stored program",
                MAX_STORED_BYTES >> 20
            );
            return Err(Problem::conflict("refused", detail));
        }
        Ok(body::json(&UploadResponse { program: name }))
    }

    pub(super) async fn spawn_agents(&self, body: LimitedBody) -> Result<Response, Problem> {
        let request: SpawnRequest = body.json(r#"{"name":"visits","program":"counter","replicas":3}"#).await?;
        if !is_valid_name(&request.name) || parse_agent_id(&request.name).is_some() {
            let detail = "a name must be 1 to 64 letters, digits, - or _, and must not be an id such as a1 or g1";
            return Err(Problem::malformed(detail));
        }
        let names = match request.count {
            None => vec![request.name],
            Some(count @ 1..=MAX_SPAWN_COUNT) => {
                (1..=count).map(|number| format!("{}-{number}", request.name)).collect()
            }
            Some(_) => return Err(Problem::malformed(format!("count must be from 1 to {MAX_SPAWN_COUNT}"))),
        };

        self.catch_up().await?;
        self.wait_for_program(&request.program).await?;
        let related = self
            .local_read(move |_, cluster| {
                let mut related_ids = Vec::new();
                for name in &request.beside {
                    let (id, _) = find_agent(cluster, name)?;
                    related_ids.push(id);
                }
                Ok(related_ids)
            })
            .await?;

        let spec = Spec {
            program: request.program,
            need: Resources {
                cpu_milli: request.cpu_milli.unwrap_or(DEFAULT_RESOURCES.cpu_milli),
                memory_mib: request.memory_mib.unwrap_or(DEFAULT_RESOURCES.memory_mib),
            },
            replicas: request.replicas.unwrap_or(1),
            zone: request.zone.as_deref().map(federation::zone_id),
            data: request.data.iter().map(|node| node.0).collect(),
            related,
            ..Spec::default()
        };
        let spec_to_check = spec.clone();
        self.local_read(move |_, cluster| check_placement_hints(cluster, &spec_to_check)).await?;

        let specs = names.iter().map(|name| Spec { name: name.clone(), ..spec.clone() });
        let command = Command::Spawn(specs.collect());
        self.require_space(CLUSTER, encode(&command).len()).await?;
        self.commit(&command).await?;

        self.agent_list_response(move |cluster| {
            let spawned_agents = names.iter().filter_map(|name| find_agent(cluster, name).ok());
            spawned_agents.map(|(id, agent)| describe_agent(id, agent)).collect()
        })
        .await
    }

    pub(super) async fn list_agents(&self) -> Result<Response, Problem> {
        self.catch_up().await?;
        self.agent_list_response(|cluster| {
            cluster.agents.iter().map(|(id, agent)| describe_agent(*id, agent)).collect()
        })
        .await
    }

    /// Describes an agent. Any client allowed to call the agent may do this, because it needs the last record number to
    /// start a session.
    pub(super) async fn show_agent(&self, capability: &Capability, id: &str) -> Result<Response, Problem> {
        check_name_visible(capability, id)?;
        self.catch_up().await?;
        let capability = capability.clone();
        let id = id.to_owned();
        let read_info = self.local_read(move |local, cluster| {
            let (id, agent) = find_visible_agent(&capability, cluster, &id)?;
            let record = Some(local.last_record(id).0);
            Ok(AgentInfo { record, ..with_mailbox(local, describe_agent(id, agent)) })
        });
        Ok(body::json(&self.json_with_region_names(read_info.await?)))
    }

    pub(super) async fn explain_placement(&self, id: &str) -> Result<Response, Problem> {
        self.catch_up().await?;
        let id = id.to_owned();
        let placement = self.local_read(move |local, cluster| {
            let (id, agent) = find_agent(cluster, &id)?;
            let copies = agent.copies.iter().map(|(node, copy)| {
                let role = format!("{:?}", copy.role).to_lowercase();
                CopyInfo { node: node.to_string(), role, index: copy.index.0, score: copy.score }
            });
            let logged_decisions = local.recent_decisions(id).into_iter().flatten();
            let decisions =
                logged_decisions.map(|(index, decision)| DecisionInfo { index: index.0, text: decision.to_string() });
            Ok(Placement { id: id.to_string(), copies: copies.collect(), decisions: decisions.collect() })
        });
        Ok(body::json(&self.json_with_region_names(placement.await?)))
    }

    /// Starts a migration and responds without waiting for it to finish.
    pub(super) async fn migrate_agent(&self, id: &str, body: LimitedBody) -> Result<Response, Problem> {
        let MigrateRequest { to, stop_start } = body.json(r#"{"to":"n2","stop_start":false}"#).await?;
        let mode = if stop_start { MigrationMode::StopStart } else { MigrationMode::Live };
        let (agent_id, old_agent) = self.fetch_agent(id).await?;
        let target = match to {
            Some(name) => Some(self.parse_target(&name)?),
            None => None,
        };
        self.commit(&Command::Migrate { agent: agent_id, epoch: old_agent.epoch, to: target, mode }).await?;

        let read_info = self.local_read(move |_, cluster| {
            let agent = cluster.agents.get(&agent_id).unwrap_or(&old_agent);
            Ok(describe_agent(agent_id, agent))
        });
        Ok(body::json(&self.json_with_region_names(read_info.await?)))
    }

    pub(super) async fn delete_agent(&self, id: &str) -> Result<Response, Problem> {
        let (agent, _) = self.fetch_agent(id).await?;
        self.commit(&Command::End(agent)).await?;
        Ok(body::json(&EndResponse { id: agent.to_string() }))
    }

    /// Rejects a request that adds `bytes` to `group` unless this voter and a quorum have enough disk space.
    async fn require_space(&self, group: GroupId, bytes: usize) -> Result<(), Problem> {
        let has_space = self.local_read(move |local, _| Ok(local.has_space_for(group, bytes))).await?;
        if has_space { Ok(()) } else { Err(disk_full()) }
    }

    /// Finds an agent by its ID or name, after a read barrier.
    pub(super) async fn fetch_agent(&self, id: &str) -> Result<(AgentId, Agent), Problem> {
        self.catch_up().await?;
        let id = id.to_owned();
        self.local_read(move |_, cluster| find_agent(cluster, &id).map(|(id, agent)| (id, agent.clone()))).await
    }

    async fn agent_list_response(
        &self,
        describe_agents: impl FnOnce(&ClusterState) -> Vec<AgentInfo> + Send + 'static,
    ) -> Result<Response, Problem> {
        let agents = self.local_read(|local, cluster| {
            Ok(describe_agents(cluster).into_iter().map(|agent| with_mailbox(local, agent)).collect())
        });
        Ok(self.large_json_response(&self.json_with_region_names(AgentList { agents: agents.await? })))
    }

    pub(super) async fn wait_for_program(&self, name: &str) -> Result<(), Problem> {
        for _ in 0..PROGRAM_POLLS {
            let name = name.to_owned();
            if self.on_event_loop(move |local| local.has_program(&name)).await? {
                return Ok(());
            }
            tokio::time::sleep(PROGRAM_POLL_INTERVAL).await;
        }
        let detail =
            "the cluster has no such program; specify counter, queue, cache, relay, or the digest of an upload";
        Err(Problem::new(StatusCode::NOT_FOUND, "no-program", detail))
    }
}

/// Finds an agent by its id or its name.
pub(super) fn find_agent<'a>(cluster: &'a ClusterState, id: &str) -> Result<(AgentId, &'a Agent), Problem> {
    let agent_id = parse_agent_id(id).or_else(|| cluster.agent_id_by_name(id)).ok_or_else(no_agent)?;
    let agent = cluster.agents.get(&agent_id).ok_or_else(no_agent)?;
    Ok((agent_id, agent))
}

/// Like [`find_agent`], but reports an agent that the client may not see as not found.
pub(super) fn find_visible_agent<'a>(
    capability: &Capability,
    cluster: &'a ClusterState,
    id: &str,
) -> Result<(AgentId, &'a Agent), Problem> {
    let (agent_id, agent) = find_agent(cluster, id)?;
    if may_see(capability, &agent.spec.name) { Ok((agent_id, agent)) } else { Err(no_agent()) }
}

/// Rejects an agent name that the token does not cover, whether or not the agent exists. IDs always pass, because they
/// reveal no name.
pub(super) fn check_name_visible(capability: &Capability, id: &str) -> Result<(), Problem> {
    if parse_agent_id(id).is_some() || may_see(capability, id) {
        return Ok(());
    }
    Err(Problem::forbidden("this token does not cover agents of this name; use one that allows get or set on it"))
}

fn may_see(capability: &Capability, name: &str) -> bool {
    [Operation::Admin, Operation::Set, Operation::Get].into_iter().any(|operation| capability.allows(operation, name))
}

pub(super) fn disk_full() -> Problem {
    Problem::unavailable("disk-full", "a voter's disk is nearly full; free up disk space or stop an agent")
}

pub(super) fn no_agent() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "no-agent", "no running agent has this name or id; list the agents")
}

/// Parses an agent ID such as `a1` or `g1`.
pub(super) fn parse_agent_id(id: &str) -> Option<AgentId> {
    match id.split_at_checked(1)? {
        ("a", digits) => digits.parse().ok().map(AgentId).filter(|id| !id.is_global()),
        ("g", digits) => digits.parse().ok().map(AgentId::global),
        _ => None,
    }
}

/// Validates placement hints. Otherwise a misspelt zone or node would silently have no effect on placement.
fn check_placement_hints(cluster: &ClusterState, spec: &Spec) -> Result<(), Problem> {
    let current_members =
        || cluster.roster.members().iter().filter(|(_, member)| member.departure != Some(Departure::Left));

    for node in &spec.data {
        if !current_members().any(|(id, _)| id == node) {
            let detail = format!("{node} is not a node of this federation; `federation status` lists the nodes");
            return Err(Problem::conflict("refused", detail));
        }
    }

    if let Some(zone) = spec.zone
        && !current_members().any(|(_, member)| member.applicant.profile.zone == zone)
    {
        let detail = "no node of this federation is in this zone; `federation status` lists the zones";
        return Err(Problem::conflict("refused", detail));
    }
    Ok(())
}

pub(super) fn state_name(agent: &Agent) -> &'static str {
    match (agent.holder(), agent.moving) {
        _ if agent.ended => "ended",
        (None, _) => "pending",
        (Some(_), Some(_)) => "moving",
        (Some(_), None) => "placed",
    }
}

pub(super) fn describe_agent(id: AgentId, agent: &Agent) -> AgentInfo {
    let node_names = |role| agent.nodes_with_role(role).map(|node| node.to_string());
    AgentInfo {
        id: id.to_string(),
        name: agent.spec.name.clone(),
        program: agent.spec.program.clone(),
        state: state_name(agent),
        epoch: agent.epoch.0,
        host: node_names(Role::Holder).next(),
        standbys: node_names(Role::Standby).collect(),
        target: node_names(Role::Target).next(),
        mailbox: None,
        record: None,
    }
}

/// Adds the agent's mailbox summary from the local replica, which may be slightly stale.
fn with_mailbox(local: &LocalNode<'_>, agent: AgentInfo) -> AgentInfo {
    AgentInfo { mailbox: local.data().map(|data| mailboxes::summarize(data.mail(), &agent.name)), ..agent }
}

pub(super) fn name_schema() -> ObjectBuilder {
    pattern("^[A-Za-z0-9_-]{1,64}$")
}

fn state_schema() -> ObjectBuilder {
    one_of(&["pending", "placed", "moving", "ended"])
}

fn role_schema() -> ObjectBuilder {
    one_of(&["holder", "standby", "target", "leaving"])
}

fn score_schema() -> ObjectBuilder {
    uniform_object(["copies_in_zone", "data", "zone", "affinity", "load"], unsigned())
}
