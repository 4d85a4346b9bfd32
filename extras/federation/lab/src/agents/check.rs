//! The invariant checker for agent simulations.
//!
//! The checker observes applied entries, host replies and client requests, but not the nodes' own events. It
//! re-executes every accepted record on its own copy of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, RequestNumber};
use quorumscope_federation::agent::{AgentResponse, Fault, Runtime, State};
use quorumscope_federation::cluster::{Agent, ClusterGroup, ClusterState, Decision, Health, Role, Spec};
use quorumscope_federation::data::{Command, DataGroup, LoadedState, MAILBOX, Operation, Outcome, Receipt, Record};
use quorumscope_federation::node::{AgentHost, Group, Reply, Request};
use quorumscope_federation::process::Programs;
use quorumscope_federation::types::{AgentId, Epoch, ProcessId, Resources, Seq, decode, digest, sender_node};

use super::effects::Mailboxes;
use super::programs::built_in_name;
use super::rate_limits::RateLimitCheck;
use crate::sim::ViolationSink;

/// The program of a simulated agent that sends no messages.
pub(super) const PROGRAM: &str = "counter";

/// A property that must hold in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Invariant {
    /// No agent runs twice under one epoch.
    #[error("each epoch belongs to one incarnation of one node, and epochs only increase")]
    OneOwner,
    /// Each agent has a single history.
    #[error("each record extends the previous state, and its epoch never decreases")]
    SingleHistory,
    /// No request is executed twice.
    #[error("a request runs at most once")]
    AtMostOnce,
    /// The response to every write corresponds to an accepted record.
    #[error("every write response matches an accepted record")]
    ResponseIsRecorded,
    /// A superseded host serves no read as fresh. This is the only safety invariant that needs bounded clock drift.
    #[error("no host serves a read as fresh after another host has acquired a later epoch")]
    OneReader,
    /// Each agent's history is linearizable.
    #[error("the history of each agent is linearizable")]
    Linearizable,
    /// No placement exceeds a node's capacity.
    #[error("each copy has a reservation, and reservations do not exceed node capacity")]
    Capacity,
    /// Copies are spread over zones if possible, so that one survives a zone failure.
    #[error("copies share a zone only if no other zone has capacity")]
    Zones,
    /// No record is lost.
    #[error("loading an agent returns all its accepted records")]
    Loadable,
    /// Each replica computes the same schedule.
    #[error("replicas that have applied the same entries have the same state")]
    Agreement,
    /// Only founders and invited nodes are members; a stolen token is not enough.
    #[error("each member is an initial member or was invited")]
    Invited,
    /// No agent stays unplaced while a node has capacity for it.
    #[error("no agent waits for a node while one can host it")]
    Placed,
    /// Liveness: the cluster recovers after the faults end.
    #[error(
        "after the faults end, clients get responses, messages arrive, moves finish, and the log shows which nodes are \
         up"
    )]
    Progress,
    /// A healthy node is not suspected, if the script's `assertion` says so.
    #[error("a healthy node is never suspected")]
    NoFalseSuspicion,
    /// No Raft node halts on an internal invariant violation.
    #[error("no Raft node halts on an internal invariant")]
    NoRaftHalt,
    /// An agent that has ended leaves no data behind.
    #[error("the data group keeps no data for an agent that the cluster has removed")]
    Dropped,
    /// A quarantined node cannot change any agent's history.
    #[error("the data group accepts no command from a node that it knows is quarantined")]
    Banned,
    /// Rebalancing respects its rate limits, so a flapping zone attracts no agents.
    #[error("rebalancing respects its rate limits")]
    RateLimits,
    /// Each group has the decided voters; no leader reverts a membership change.
    #[error("except during a membership change, each group has the voters recorded in the log")]
    Voters,
    /// A node that has lost its disk takes no part in a group, because it may have forgotten its votes.
    #[error("a node that has lost its disk does not participate in any group")]
    LostDisk,
    /// No message is sent before its record is accepted.
    #[error("every agent message comes from an accepted record")]
    MessageIsRecorded,
    /// No message is lost or executed twice.
    #[error("every agent message stays queued until it is processed, exactly once and in order")]
    MessageRunsOnce,
    /// Mailboxes stay within their size limit.
    #[error("a mailbox rejects messages only when full, and stays within its limit")]
    MailboxFits,
    /// No node bypasses client authentication: every record stems from a client request or a message.
    #[error("every record comes from a client request or an agent message")]
    Requested,
    /// Programs are sent only to members in good standing, and hosts install only programs that agents use.
    #[error("no program is sent to a quarantined node, and hosts install only programs that agents use")]
    Programs,
    /// A node whose disk hangs is declared down by the time given in the script's `assertion`.
    #[error("a node whose disk hangs is declared down in time")]
    HungDisk,
}

/// One agent's accepted records.
#[derive(Debug, Default)]
struct AgentModel {
    /// Each record, with the state after it.
    records: Vec<(Record, State)>,
    epoch: Epoch,
    executed_requests: BTreeSet<(ClientId, RequestNumber)>,
    /// The latest record that a client has seen.
    latest_seen_seq: Seq,
    is_dropped: bool,
    /// The agent's specification, known from its first command on.
    spec: Option<Spec>,
}

impl AgentModel {
    fn record_at(&self, seq: Seq) -> Option<&(Record, State)> {
        let index = usize::try_from(seq.0.checked_sub(1)?).ok()?;
        self.records.get(index)
    }

    fn state_after(&self, seq: Seq) -> Option<State> {
        if seq == Seq(0) { Some(State::default()) } else { self.record_at(seq).map(|(_, state)| state.clone()) }
    }

    fn program(&self) -> &str {
        self.spec.as_ref().map_or(PROGRAM, |spec| built_in_name(&spec.program))
    }

    fn last_seq(&self) -> Seq {
        Seq(self.records.len() as u64)
    }
}

pub struct Checker {
    runtime: Arc<dyn Runtime>,
    /// The latest state that any replica has reached.
    pub cluster: ClusterState,
    pub invited_nodes: BTreeSet<NodeId>,
    /// The members that each group has last committed.
    pub members: [Option<Membership>; 3],
    pub mailboxes: Mailboxes,
    /// Decisions that the world has not consumed yet.
    pub decisions: Vec<Decision>,
    pub violations: ViolationSink<Invariant>,
    /// For each group, the digest after each entry.
    digests: [Vec<Digest>; 3],
    owners: BTreeMap<(AgentId, Epoch), (NodeId, ProcessId)>,
    models: BTreeMap<AgentId, AgentModel>,
    banned_nodes: BTreeSet<NodeId>,
    rate_limits: RateLimitCheck,
    /// Each request, with the latest record that any client had seen when it was invoked.
    requests: BTreeMap<(ClientId, RequestNumber), (Request, Seq)>,
}

impl Checker {
    pub fn new(cluster: ClusterState, runtime: Arc<dyn Runtime>, violations: ViolationSink<Invariant>) -> Self {
        let invited_nodes = cluster.roster.members().keys().copied().collect();
        Self {
            runtime,
            cluster,
            invited_nodes,
            members: [None, None, None],
            mailboxes: Mailboxes::default(),
            decisions: Vec::new(),
            violations,
            digests: Default::default(),
            owners: BTreeMap::new(),
            models: BTreeMap::new(),
            banned_nodes: BTreeSet::new(),
            rate_limits: RateLimitCheck::default(),
            requests: BTreeMap::new(),
        }
    }

    pub fn require(&self, holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) {
        self.violations.require(holds, invariant, detail);
    }

    fn fail(&self, invariant: Invariant, detail: String) {
        self.violations.require(false, invariant, || detail);
    }

    /// The number of accepted records.
    pub fn record_count(&self) -> u64 {
        self.models.values().map(|model| model.last_seq().0).sum()
    }

    /// An agent's last accepted record, and the state after it.
    pub fn latest_record(&self, agent: AgentId) -> Option<(Seq, State)> {
        self.models.get(&agent)?.records.last().map(|(record, state)| (record.seq, state.clone()))
    }

    /// A digest of the groups' states after each of their entries.
    pub fn digest(&self) -> Digest {
        digest(&self.digests)
    }

    /// Checks an entry that a replica of the cluster group has applied.
    pub fn on_cluster_entry(&mut self, entry: EntryRef<'_>, group: &ClusterGroup) {
        let cluster = group.state();
        let is_new_entry = self.record_digest(Group::Cluster, cluster.index, digest(cluster));
        if !is_new_entry {
            return;
        }

        let old_cluster = core::mem::replace(&mut self.cluster, cluster.clone());
        if let Some(node) = cluster.roster.members().keys().find(|node| !self.invited_nodes.contains(node)) {
            self.fail(Invariant::Invited, format!("{node} has joined"));
        }
        for id in old_cluster.agents.keys().filter(|id| !cluster.agents.contains_key(id) && !cluster.is_adopted(**id)) {
            let is_dropped = self.models.get(id).is_some_and(|model| model.is_dropped);
            self.require(is_dropped, Invariant::Dropped, || format!("{id} was removed before its data was dropped"));
        }
        if let Some(detail) = self.rate_limits.check_entry(&old_cluster, cluster) {
            self.fail(Invariant::RateLimits, detail);
        }

        let free_capacity = self.check_capacity(cluster);
        for (id, agent) in &cluster.agents {
            let old_agent = old_cluster.agents.get(id);
            let is_epoch_monotonic = old_agent.is_none_or(|old_agent| old_agent.epoch <= agent.epoch);
            self.require(is_epoch_monotonic, Invariant::OneOwner, || format!("the epoch of {id} decreased"));
            if let Some(node) = agent.holder()
                && let Some(member) = cluster.members.get(&node)
            {
                // A region outlives the processes of its gateway.
                let process = if cluster.is_global() { ProcessId::default() } else { member.process };
                self.record_owner((node, process), *id, agent.epoch);
            }
            self.check_placement(cluster, &free_capacity, *id, agent, old_agent);
        }
        self.check_members(Group::Cluster, entry);
        self.decisions.extend_from_slice(group.decisions());
    }

    /// Records that a log has granted an epoch to a process, and checks that no other process had it.
    pub fn record_owner(&mut self, owner: (NodeId, ProcessId), agent: AgentId, epoch: Epoch) {
        let first_owner = *self.owners.entry((agent, epoch)).or_insert(owner);
        let (node, _) = owner;
        self.require(first_owner == owner, Invariant::OneOwner, || {
            format!("{epoch} of {agent} passed to a new process of {node}")
        });
    }

    /// Checks an entry that a replica of the data group has applied.
    pub fn on_data_entry(&mut self, entry: EntryRef<'_>, applied: Option<&ApplyResult>, group: &DataGroup) {
        let node = sender_node(entry.client);
        let digest = group.digest();
        let is_unchanged = self.digests[Group::Data as usize].last() == Some(&digest);
        let is_new_entry = self.record_digest(Group::Data, entry.index, digest);
        if !is_new_entry {
            return;
        }
        self.check_members(Group::Data, entry);
        if entry.kind != EntryKind::Command {
            return;
        }
        if self.banned_nodes.contains(&node) {
            return self.require(is_unchanged, Invariant::Banned, || format!("{node} modified an agent's history"));
        }

        let Some(Command { agent, epoch, operation }) = decode(entry.payload) else { return };
        if matches!(operation, Operation::Acquire(_) | Operation::Resume(..)) {
            let is_owner = self.owners.get(&(agent, epoch)).is_some_and(|(owner, _)| *owner == node);
            self.require(is_owner, Invariant::OneOwner, || {
                format!("{node} acquired {epoch} of {agent}, which the log did not assign to it")
            });
        }

        let model = self.models.entry(agent).or_default();
        if model.spec.is_none() {
            model.spec = self.cluster.agents.get(&agent).map(|agent| agent.spec.clone());
        }
        match operation {
            Operation::Ban(node) => {
                self.banned_nodes.insert(node);
            }
            Operation::Acknowledge(name, number) => self.mailboxes.on_acknowledged(&name, number),
            _ if model.is_dropped || operation == Operation::Drop => {
                model.is_dropped = true;
                let is_terminated = self.cluster.agents.get(&agent).is_none_or(|agent| agent.ended);
                self.require(is_terminated, Invariant::Loadable, || {
                    format!("{agent} was dropped without being terminated")
                });
                self.require(!group.has_history(agent), Invariant::Dropped, || {
                    format!("{agent} still has a history after being dropped")
                });
            }
            // The data group did not accept the record.
            Operation::Append(_) if group.seq(agent) == model.last_seq() => {}
            Operation::Append(record) => self.check_record(agent, epoch, record, applied, group),
            Operation::Acquire(_) | Operation::Resume(..) | Operation::Checkpoint { .. } | Operation::Drop => {
                let expected_state = model.state_after(model.last_seq()).unwrap_or_default();
                let mut loaded = LoadedState::default();
                while !loaded.apply_chunk(group.load(loaded.next_load(agent))) {}
                self.require(loaded.state == expected_state, Invariant::Loadable, || {
                    format!("loading {agent} returns a different state")
                });
            }
        }
        self.violations.check(self.mailboxes.check_against(group.mail(), self.models.len() as u64));
    }

    /// Re-executes a record that the data group has accepted, and appends it to the agent's model.
    fn check_record(
        &mut self,
        agent: AgentId,
        epoch: Epoch,
        mut record: Record,
        applied: Option<&ApplyResult>,
        group: &DataGroup,
    ) {
        let Record { seq, client, number, .. } = record;
        let model = self.models.entry(agent).or_default();
        let mut state = model.state_after(model.last_seq()).unwrap_or_default();

        let expected = state.run(&*self.runtime, model.program(), &record.request);
        let extends_history =
            seq == model.last_seq().next() && record.state_digest == state.digest() && epoch >= model.epoch;
        let has_expected_result = record.response == expected.response
            && record.change == expected.change
            && record.messages == expected.messages;
        let is_first_run = client == MAILBOX || model.executed_requests.insert((client, number));

        let outcome = applied.and_then(|applied| decode(&applied.result));
        let is_mailbox_full = matches!(outcome, Some(Outcome::Recorded(Receipt { answer: Err(Fault::Full), .. })));
        let name = model.spec.as_ref().map_or("", |spec| spec.name.as_str());
        let mailbox_check =
            self.mailboxes.on_record_accepted((name, agent, epoch), &mut record, is_mailbox_full, group.mail());
        state.apply(&record.change);
        model.epoch = epoch;
        model.records.push((record, state));

        let is_requested = client == MAILBOX || self.requests.contains_key(&(client, number));
        self.require(is_requested, Invariant::Requested, || format!("no client requested {seq} of {agent}"));
        self.require(is_first_run, Invariant::AtMostOnce, || {
            format!("request {number} of {client} ran again as {seq} of {agent}")
        });
        self.require(extends_history && has_expected_result, Invariant::SingleHistory, || {
            format!("{seq} of {agent} in {epoch} does not extend the history")
        });
        self.violations.check(mailbox_check);
    }

    /// Checks an entry that a replica of the programs group has applied.
    pub fn on_programs_entry(&mut self, entry: EntryRef<'_>, programs: &Programs) {
        let is_new_entry = self.record_digest(Group::Programs, entry.index, digest(&programs.0));
        if is_new_entry {
            self.check_members(Group::Programs, entry);
        }
    }

    /// Checks after each node step that the node has a reservation for every copy that it holds.
    pub fn on_node_stepped(&mut self, id: NodeId, node: &AgentHost) {
        // The log has released the reservations of an old process, which may not know that yet.
        let member = self.cluster.members.get(&id);
        let is_current_process =
            member.is_some_and(|member| member.process == node.process() && member.health != Health::Down);
        if !is_current_process {
            return;
        }
        for agent in node.copies() {
            let is_reserved = self.cluster.agents.get(&agent).is_some_and(|agent| agent.copy_on(id).is_some());
            self.require(is_reserved, Invariant::Capacity, || {
                format!("{id} has a copy of {agent} without a reservation")
            });
        }
    }

    /// Records the invocation of a client request.
    pub fn on_request_invoked(&mut self, request: &Request) {
        let latest_seen_seq = self.models.entry(request.agent).or_default().latest_seen_seq;
        self.requests.insert((request.client, request.number), (request.clone(), latest_seen_seq));
    }

    /// Checks a reply as a host sends it.
    pub fn on_reply_sent(&mut self, host: (NodeId, ProcessId), request_id: (ClientId, RequestNumber), reply: &Reply) {
        let Reply::Completed { response, seq, epoch, stale } = reply else { return };
        let Some((request, _)) = self.requests.get(&request_id) else { return };
        let agent = request.agent;
        let (node, _) = host;
        let (client, _) = request_id;
        let Some(model) = self.models.get(&agent) else { return };

        if !request.read {
            let is_recorded = model.record_at(*seq).is_some_and(|(record, _)| {
                (record.client, record.number) == request_id && record.response == *response
            });
            return self.require(is_recorded, Invariant::ResponseIsRecorded, || {
                format!("{node} responded to {client} with {seq} of {agent}, which the data group does not have")
            });
        }

        let expected: Option<AgentResponse> =
            model.state_after(*seq).map(|state| state.run(&*self.runtime, model.program(), &request.bytes).response);
        self.require(expected.as_ref() == Some(response), Invariant::Linearizable, || {
            format!("{node} read a value that {agent} never had")
        });

        let mut later_owners = self.owners.range((agent, epoch.next())..=(agent, Epoch(u64::MAX)));
        if let Some((&(_, later_epoch), &(successor, _))) = later_owners.find(|(_, owner)| **owner != host) {
            self.require(*stale, Invariant::OneReader, || {
                format!("{node} read {agent} in {epoch} after {successor} had acquired {later_epoch}")
            });
        }
    }

    /// Checks a reply that a voter forwards from another node. Reads were already checked when the host sent them.
    pub fn on_reply_forwarded(&mut self, host: NodeId, request_id: (ClientId, RequestNumber), reply: &Reply) {
        if self.requests.get(&request_id).is_some_and(|(request, _)| !request.read) {
            self.on_reply_sent((host, ProcessId::default()), request_id, reply);
        }
    }

    /// Checks a completed request. The records define a total order of requests, which must be consistent with real
    /// time.
    pub fn on_request_completed(&mut self, request_id: (ClientId, RequestNumber), seq: Seq) {
        let Some(&(ref request, seen_at_invocation)) = self.requests.get(&request_id) else { return };
        let agent = request.agent;
        let is_in_order = if request.read { seq >= seen_at_invocation } else { seq > seen_at_invocation };
        if let Some(model) = self.models.get_mut(&agent) {
            model.latest_seen_seq = model.latest_seen_seq.max(seq);
        }
        let (client, _) = request_id;
        self.require(is_in_order, Invariant::Linearizable, || {
            format!("{client} saw {seq} of {agent} after a client had seen {seen_at_invocation}")
        });
    }

    /// Returns whether this is the first replica to apply the entry. If not, checks that the replicas agree.
    fn record_digest(&mut self, group: Group, index: LogIndex, digest: Digest) -> bool {
        let digests = &mut self.digests[group as usize];
        let Some(first_digest) = digests.get(index.previous().0 as usize).copied() else {
            digests.push(digest);
            return true;
        };
        self.require(first_digest == digest, Invariant::Agreement, || {
            format!("replicas of the {group:?} group diverge at entry {index}")
        });
        false
    }

    /// Returns the free capacity of each node.
    fn check_capacity(&mut self, cluster: &ClusterState) -> BTreeMap<NodeId, Resources> {
        let members = cluster.roster.members().iter();
        let mut free_capacity: BTreeMap<_, _> =
            members.map(|(node, admission)| (*node, admission.applicant.profile.capacity)).collect();
        for (id, agent) in &cluster.agents {
            for (node, _) in &agent.copies {
                let remaining = free_capacity.entry(*node).or_default();
                self.require(remaining.covers(agent.spec.need), Invariant::Capacity, || {
                    format!("{node} lacks capacity for its copy of {id}")
                });
                *remaining = remaining.saturating_sub(agent.spec.need);
            }
        }
        free_capacity
    }

    /// Checks that the agent gets the copies that fit, and that new standbys are spread across zones.
    fn check_placement(
        &self,
        cluster: &ClusterState,
        free_capacity: &BTreeMap<NodeId, Resources>,
        id: AgentId,
        agent: &Agent,
        old_agent: Option<&Agent>,
    ) {
        let mut eligible_nodes =
            free_capacity.iter().filter(|(node, free)| can_host(cluster, **node, **free, agent)).map(|(node, _)| *node);
        if needs_placement(cluster, agent)
            && !cluster.backlog
            && let Some(node) = eligible_nodes.clone().next()
        {
            self.fail(Invariant::Placed, format!("{id} needs a node although {node} has capacity"));
        }

        let zone_of =
            |node: NodeId| cluster.roster.members().get(&node).map(|admission| admission.applicant.profile.zone);
        let shares_zone = |node: NodeId| {
            let mut staying_copies = agent.copies.iter().filter(|(_, copy)| copy.role != Role::Leaving);
            staying_copies.any(|(host, _)| *host != node && zone_of(*host) == zone_of(node))
        };

        let is_new = |node: NodeId| old_agent.is_none_or(|old_agent| old_agent.copy_on(node).is_none());
        if let Some(standby) = agent.nodes_with_role(Role::Standby).find(|node| is_new(*node) && shares_zone(*node))
            && let Some(better_node) = eligible_nodes.find(|node| !shares_zone(*node))
        {
            self.fail(
                Invariant::Zones,
                format!("the copy of {id} on {standby} shares a zone although {better_node} has capacity"),
            );
        }
    }
}

/// Returns whether `node`, which has `free_capacity` left, is eligible for another copy of `agent`.
fn can_host(cluster: &ClusterState, node: NodeId, free_capacity: Resources, agent: &Agent) -> bool {
    let Some(admission) = cluster.roster.members().get(&node) else { return false };
    let has_required_kind = agent.spec.kind.is_none_or(|kind| kind == admission.applicant.profile.kind);
    admission.applicant.permissions.host
        && has_required_kind
        && admission.departure.is_none()
        && cluster.is_up(node)
        && free_capacity.covers(agent.spec.need)
        && agent.copy_on(node).is_none()
}

/// Returns whether `agent` lacks a holder, a standby, or a migration away from a leaving node.
fn needs_placement(cluster: &ClusterState, agent: &Agent) -> bool {
    if agent.ended {
        return false;
    }
    let Some(holder) = agent.holder() else { return true };
    let must_drain = cluster.roster.departure(holder).is_some() && cluster.is_up(holder) && agent.moving.is_none();
    let lacks_standby = agent.nodes_with_role(Role::Standby).count() + 1 < usize::from(agent.spec.replicas);
    must_drain || lacks_standby
}
