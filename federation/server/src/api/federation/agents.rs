//! Admin endpoints for programs and agents.

use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use quorumscope_federation::agent::{Wasm, is_name};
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
const MAX_COUNT: u32 = 2_048;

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
    pub(super) async fn upload(&self, body: LimitedBody) -> Result<Response, Problem> {
        let (program, _charge) = body.read(MAX_PROGRAM_BYTES).await?;
        let program = Bytes::from(program);
        let _turn = self.compiler.acquire().await;
        let copy = program.clone();
        let check = move || Wasm::empty().install("", &copy).map(|()| federation::program_name(&copy));
        let checked = tokio::task::spawn_blocking(check).await.map_err(|_| Problem::stopped())?;
        let name = checked.map_err(|error| Problem::malformed(error.to_string()))?;
        let new = name.clone();
        let bytes = program.len();
        if !self.with(move |local| local.has_space_for_program(&new, bytes)).await? {
            let detail = "a voter has no disk space for another program; free up disk space or use a stored program";
            return Err(Problem::unavailable("disk-full", detail));
        }
        self.require_space(PROGRAMS, program.len()).await?;
        if decode(&self.submit(PROGRAMS, Some(program)).await?) != Some(true) {
            let detail = format!(
                "the cluster's {} MiB of program storage is full; use a stored program",
                MAX_STORED_BYTES >> 20
            );
            return Err(Problem::conflict("refused", detail));
        }
        Ok(body::json(&UploadResponse { program: name }))
    }

    pub(super) async fn spawn(&self, body: LimitedBody) -> Result<Response, Problem> {
        let requested: SpawnRequest = body.json(r#"{"name":"visits","program":"counter","replicas":3}"#).await?;
        if !is_name(&requested.name) || number(&requested.name).is_some() {
            let detail = "a name must be 1 to 64 letters, digits, - or _, and must not be an id such as a1 or g1";
            return Err(Problem::malformed(detail));
        }
        let names = match requested.count {
            None => vec![requested.name],
            Some(count @ 1..=MAX_COUNT) => (1..=count).map(|number| format!("{}-{number}", requested.name)).collect(),
            Some(_) => return Err(Problem::malformed(format!("count must be from 1 to {MAX_COUNT}"))),
        };
        self.catch_up().await?;
        self.await_program(&requested.program).await?;
        let related =
            self.local_read(move |_, cluster| requested.beside.iter().map(|id| Ok(find(cluster, id)?.0)).collect());
        let spec = Spec {
            program: requested.program,
            need: Resources {
                cpu_milli: requested.cpu_milli.unwrap_or(DEFAULT_RESOURCES.cpu_milli),
                memory_mib: requested.memory_mib.unwrap_or(DEFAULT_RESOURCES.memory_mib),
            },
            replicas: requested.replicas.unwrap_or(1),
            zone: requested.zone.as_deref().map(federation::zone),
            data: requested.data.iter().map(|node| node.0).collect(),
            related: related.await?,
            ..Spec::default()
        };
        let hints = spec.clone();
        self.local_read(move |_, cluster| check_hints(cluster, &hints)).await?;
        let specs = names.iter().map(|name| Spec { name: name.clone(), ..spec.clone() });
        let command = Command::Spawn(specs.collect());
        self.require_space(CLUSTER, encode(&command).len()).await?;
        self.commit(&command).await?;
        self.listing(move |cluster| names.iter().filter_map(|name| find(cluster, name).ok()).map(describe).collect())
            .await
    }

    pub(super) async fn list(&self) -> Result<Response, Problem> {
        self.catch_up().await?;
        self.listing(|cluster| cluster.agents.iter().map(|(id, agent)| describe((*id, agent))).collect()).await
    }

    /// Describes an agent. Any client allowed to call the agent may do this, because it needs the last record number to
    /// start a session.
    pub(super) async fn show(&self, capability: &Capability, id: &str) -> Result<Response, Problem> {
        check_name(capability, id)?;
        self.catch_up().await?;
        let capability = capability.clone();
        let id = id.to_owned();
        let shown = self.local_read(move |local, cluster| {
            let (id, agent) = find_for(&capability, cluster, &id)?;
            let record = Some(local.last_record(id).0);
            Ok(AgentInfo { record, ..with_mailbox(local, describe((id, agent))) })
        });
        Ok(body::json(&self.by_region(shown.await?)))
    }

    pub(super) async fn explain_placement(&self, id: &str) -> Result<Response, Problem> {
        self.catch_up().await?;
        let id = id.to_owned();
        let placement = self.local_read(move |local, cluster| {
            let (id, agent) = find(cluster, &id)?;
            let copies = agent.copies.iter().map(|(node, copy)| {
                let role = format!("{:?}", copy.role).to_lowercase();
                CopyInfo { node: node.to_string(), role, index: copy.index.0, score: copy.score }
            });
            let decisions = local.reasons(id).into_iter().flatten();
            let decisions =
                decisions.map(|(index, decision)| DecisionInfo { index: index.0, text: decision.to_string() });
            Ok(Placement { id: id.to_string(), copies: copies.collect(), decisions: decisions.collect() })
        });
        Ok(body::json(&self.by_region(placement.await?)))
    }

    /// Starts a migration and responds without waiting for it to finish.
    pub(super) async fn migrate(&self, id: &str, body: LimitedBody) -> Result<Response, Problem> {
        let MigrateRequest { to, stop_start } = body.json(r#"{"to":"n2","stop_start":false}"#).await?;
        let mode = if stop_start { MigrationMode::StopStart } else { MigrationMode::Live };
        let (agent, state) = self.current(id).await?;
        let to = to.map(|to| self.parse_target(&to)).transpose()?;
        self.commit(&Command::Migrate { agent, epoch: state.epoch, to, mode }).await?;
        let moving =
            self.local_read(move |_, cluster| Ok(describe((agent, cluster.agents.get(&agent).unwrap_or(&state)))));
        Ok(body::json(&self.by_region(moving.await?)))
    }

    pub(super) async fn delete(&self, id: &str) -> Result<Response, Problem> {
        let (agent, _) = self.current(id).await?;
        self.commit(&Command::End(agent)).await?;
        Ok(body::json(&EndResponse { id: agent.to_string() }))
    }

    /// Rejects a request that adds `bytes` to `group` unless this voter and a quorum have enough disk space.
    async fn require_space(&self, group: GroupId, bytes: usize) -> Result<(), Problem> {
        self.local_read(move |local, _| local.admits(group, bytes).then_some(()).ok_or_else(disk_full)).await
    }

    pub(super) async fn current(&self, id: &str) -> Result<(AgentId, Agent), Problem> {
        self.catch_up().await?;
        let id = id.to_owned();
        self.local_read(move |_, cluster| find(cluster, &id).map(|(id, agent)| (id, agent.clone()))).await
    }

    async fn listing(
        &self,
        list: impl FnOnce(&ClusterState) -> Vec<AgentInfo> + Send + 'static,
    ) -> Result<Response, Problem> {
        let agents = self.local_read(|local, cluster| {
            Ok(list(cluster).into_iter().map(|agent| with_mailbox(local, agent)).collect())
        });
        Ok(self.large(&self.by_region(AgentList { agents: agents.await? })))
    }

    pub(super) async fn await_program(&self, name: &str) -> Result<(), Problem> {
        for _ in 0..PROGRAM_POLLS {
            let name = name.to_owned();
            if self.with(move |local| local.has_program(&name)).await? {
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
pub(super) fn find<'a>(cluster: &'a ClusterState, id: &str) -> Result<(AgentId, &'a Agent), Problem> {
    let found = number(id).or_else(|| cluster.named(id)).and_then(|id| Some((id, cluster.agents.get(&id)?)));
    found.ok_or_else(no_agent)
}

/// Like [`find`], but reports an agent that the client may not see as not found.
pub(super) fn find_for<'a>(
    capability: &Capability,
    cluster: &'a ClusterState,
    id: &str,
) -> Result<(AgentId, &'a Agent), Problem> {
    find(cluster, id).ok().filter(|(_, agent)| may_see(capability, &agent.spec.name)).ok_or_else(no_agent)
}

/// Rejects an agent name that the token does not cover, whether or not the agent exists. IDs always pass, because they
/// reveal no name.
pub(super) fn check_name(capability: &Capability, id: &str) -> Result<(), Problem> {
    if number(id).is_some() || may_see(capability, id) {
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

pub(super) fn number(id: &str) -> Option<AgentId> {
    match id.split_at_checked(1)? {
        ("a", digits) => digits.parse().ok().map(AgentId).filter(|id| !id.is_global()),
        ("g", digits) => digits.parse().ok().map(AgentId::global),
        _ => None,
    }
}

/// Validates placement hints. Otherwise a misspelt zone or node would silently have no effect on placement.
fn check_hints(cluster: &ClusterState, spec: &Spec) -> Result<(), Problem> {
    let present = cluster.roster.members().iter().filter(|(_, member)| member.departure != Some(Departure::Left));
    let unknown = spec.data.iter().find(|node| present.clone().all(|(id, _)| id != *node));
    let problem = match unknown {
        Some(node) => format!("{node} is not a node of this federation; `federation status` lists the nodes"),
        None if spec
            .zone
            .is_some_and(|zone| present.clone().all(|(_, member)| member.applicant.profile.zone != zone)) =>
        {
            "no node of this federation is in this zone; `federation status` lists the zones".into()
        }
        None => return Ok(()),
    };
    Err(Problem::conflict("refused", problem))
}

pub(super) fn state(agent: &Agent) -> &'static str {
    match (agent.holder(), agent.moving) {
        _ if agent.ended => "ended",
        (None, _) => "pending",
        (Some(_), Some(_)) => "moving",
        (Some(_), None) => "placed",
    }
}

pub(super) fn describe((id, agent): (AgentId, &Agent)) -> AgentInfo {
    let nodes = |role| agent.nodes(role).map(|node| node.to_string());
    AgentInfo {
        id: id.to_string(),
        name: agent.spec.name.clone(),
        program: agent.spec.program.clone(),
        state: state(agent),
        epoch: agent.epoch.0,
        host: nodes(Role::Holder).next(),
        standbys: nodes(Role::Standby).collect(),
        target: nodes(Role::Target).next(),
        mailbox: None,
        record: None,
    }
}

/// Adds the agent's mailbox summary from the local replica, which may be slightly stale.
fn with_mailbox(local: &LocalNode<'_>, agent: AgentInfo) -> AgentInfo {
    AgentInfo { mailbox: local.data().map(|data| mailboxes::summary(data.mail(), &agent.name)), ..agent }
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
