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
use quorumscope_federation::cluster::{Agent, ClusterGroup, ClusterState, Decision, Health, Role};
use quorumscope_federation::data::{Command, DataGroup, LoadedState, MAILBOX, Operation, Outcome, Receipt, Record};
use quorumscope_federation::node::{AgentHost, Group, Reply, Request};
use quorumscope_federation::process::Programs;
use quorumscope_federation::types::{AgentId, Epoch, ProcessId, Resources, Seq, decode, digest, sender};

use super::effects::Mailboxes;
use super::programs::shipped;
use super::rate_limits::RateLimitCheck;
use crate::sim::ViolationSink;

/// The program of a simulated agent that sends no effects.
pub(super) const PROGRAM: &str = "counter";

/// A property that must hold in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Invariant {
    /// No agent runs twice under one epoch.
    #[error("each epoch belongs to one incarnation of one node, and epochs only increase")]
    OneOwner,
    /// Each agent has a single history.
    #[error("each record extends the previous state, and its epoch never decreases")]
    OneChain,
    /// No request is executed twice.
    #[error("a request runs at most once")]
    AtMostOnce,
    /// The response to every write corresponds to an accepted record.
    #[error("every write response matches an accepted record")]
    AnswerIsRecorded,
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
    /// A healthy node is not suspected, if the script's `promise` says so.
    #[error("a healthy node is never suspected")]
    Steady,
    /// No Raft node halts on an internal invariant violation.
    #[error("no Raft node halts on an internal invariant")]
    RaftRuns,
    /// An agent that has ended leaves no data behind.
    #[error("the data group keeps no data for an agent that the cluster has removed")]
    Dropped,
    /// A quarantined node cannot change any agent's history.
    #[error("the data group accepts no command from a node that it knows is quarantined")]
    Banned,
    /// Rebalancing respects its rate limits, so a flapping zone attracts no agents.
    #[error("rebalancing respects its rate limits")]
    Restraint,
    /// Each group has the decided voters; no leader reverts a membership change.
    #[error("except during a membership change, each group has the voters recorded in the log")]
    Voters,
    /// A node that has lost its disk takes no part in a group, because it may have forgotten its votes.
    #[error("a node that has lost its disk does not participate in any group")]
    LostDisk,
    /// No effect is sent before its record is accepted.
    #[error("every agent message comes from an accepted record")]
    EffectIsRecorded,
    /// No effect is lost or executed twice.
    #[error("every agent message stays queued until it is processed, exactly once and in order")]
    EffectRunsOnce,
    /// Mailboxes stay within their size limit.
    #[error("a mailbox rejects messages only when full, and stays within its limit")]
    MailboxFits,
    /// No node bypasses client authentication: every record stems from a client request or an effect.
    #[error("every record comes from a client request or an agent message")]
    Requested,
    /// Programs are sent only to members in good standing, and hosts install only programs that agents use.
    #[error("no program is sent to a quarantined node, and hosts install only programs that agents use")]
    Programs,
    /// A node whose disk hangs is declared down by the time given in the script's `promise`.
    #[error("a node whose disk hangs is declared down in time")]
    HungDisk,
}

/// One agent's accepted records.
#[derive(Debug, Default)]
struct Model {
    /// Each record, with the state after it.
    records: Vec<(Record, State)>,
    epoch: Epoch,
    done: BTreeSet<(ClientId, RequestNumber)>,
    /// The latest record that a client has seen.
    seen: Seq,
    dropped: bool,
    /// The agent's name and program, known from its first command on.
    spec: Option<(String, String)>,
}

impl Model {
    fn at(&self, seq: Seq) -> Option<&(Record, State)> {
        self.records.get(usize::try_from(seq.0.checked_sub(1)?).ok()?)
    }

    fn state(&self, seq: Seq) -> Option<State> {
        if seq == Seq(0) { Some(State::default()) } else { self.at(seq).map(|(_, state)| state.clone()) }
    }

    fn program(&self) -> &str {
        self.spec.as_ref().map_or(PROGRAM, |(_, program)| shipped(program))
    }

    fn last(&self) -> Seq {
        Seq(self.records.len() as u64)
    }
}

pub struct Checker {
    runtime: Arc<dyn Runtime>,
    /// The latest state that any replica has reached.
    pub cluster: ClusterState,
    pub invited: BTreeSet<NodeId>,
    /// The members that each group has last committed.
    pub members: [Option<Membership>; 3],
    pub mailboxes: Mailboxes,
    /// Decisions that the world has not consumed yet.
    pub decisions: Vec<Decision>,
    pub violations: ViolationSink<Invariant>,
    /// For each group, the digest after each entry.
    digests: [Vec<Digest>; 3],
    owners: BTreeMap<(AgentId, Epoch), (NodeId, ProcessId)>,
    models: BTreeMap<AgentId, Model>,
    banned: BTreeSet<NodeId>,
    restraint: RateLimitCheck,
    /// Each request, with the latest record that any client had seen when it was invoked.
    requests: BTreeMap<(ClientId, RequestNumber), (Request, Seq)>,
}

impl Checker {
    pub fn new(cluster: ClusterState, runtime: Arc<dyn Runtime>, judge: ViolationSink<Invariant>) -> Self {
        let invited = cluster.roster.members().keys().copied().collect();
        let (owners, models, banned, restraint, requests) = Default::default();
        Self {
            runtime,
            cluster,
            invited,
            members: [None, None, None],
            mailboxes: Mailboxes::default(),
            decisions: Vec::new(),
            violations: judge,
            digests: Default::default(),
            owners,
            models,
            banned,
            restraint,
            requests,
        }
    }

    pub fn require(&self, holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) {
        self.violations.require(holds, invariant, detail);
    }

    /// The number of accepted records.
    pub fn records(&self) -> u64 {
        self.models.values().map(|model| model.last().0).sum()
    }

    /// An agent's last accepted record, and the state after it.
    pub fn latest(&self, agent: AgentId) -> Option<(Seq, State)> {
        self.models.get(&agent)?.records.last().map(|(record, state)| (record.seq, state.clone()))
    }

    /// A digest of the groups' states after each of their entries.
    pub fn digest(&self) -> Digest {
        digest(&self.digests)
    }

    /// Checks an entry that a replica of the cluster group has applied.
    pub fn cluster_applied(&mut self, entry: EntryRef<'_>, group: &ClusterGroup) {
        let cluster = group.state();
        if !self.is_first(Group::Cluster, cluster.index, digest(cluster)) {
            return;
        }
        let before = core::mem::replace(&mut self.cluster, cluster.clone());
        let stranger = cluster.roster.members().keys().find(|node| !self.invited.contains(node)).copied();
        self.require(stranger.is_none(), Invariant::Invited, || format!("{} has joined", stranger.unwrap_or_default()));
        for id in before.agents.keys().filter(|id| !cluster.agents.contains_key(id) && !cluster.adopts(**id)) {
            let dropped = self.models.get(id).is_some_and(|model| model.dropped);
            self.require(dropped, Invariant::Dropped, || format!("{id} was removed before its data was dropped"));
        }
        let rush = self.restraint.applied(&before, cluster);
        self.require(rush.is_none(), Invariant::Restraint, || rush.unwrap_or_default());
        let free = self.check_capacity(cluster);
        for (id, agent) in &cluster.agents {
            let earlier = before.agents.get(id);
            self.require(earlier.is_none_or(|earlier| earlier.epoch <= agent.epoch), Invariant::OneOwner, || {
                format!("the epoch of {id} decreased")
            });
            if let Some((node, member)) = agent.holder().and_then(|node| cluster.members.get_key_value(&node)) {
                // A region outlives the processes of its gateway.
                self.owns(
                    (*node, if cluster.is_global() { ProcessId::default() } else { member.process }),
                    *id,
                    agent.epoch,
                );
            }
            self.check_placement(cluster, &free, (*id, agent), earlier);
        }
        self.check_members(Group::Cluster, entry);
        self.decisions.extend_from_slice(group.decisions());
    }

    /// Records that a log has granted an epoch to a process, and checks that no other process had it.
    pub fn owns(&mut self, owner: (NodeId, ProcessId), agent: AgentId, epoch: Epoch) {
        let first = *self.owners.entry((agent, epoch)).or_insert(owner);
        self.require(first == owner, Invariant::OneOwner, || {
            format!("{epoch} of {agent} passed to a new process of {}", owner.0)
        });
    }

    /// Checks an entry that a replica of the data group has applied.
    pub fn data_applied(&mut self, entry: EntryRef<'_>, applied: Option<&ApplyResult>, group: &DataGroup) {
        let (node, digest) = (sender(entry.client), group.digest());
        let unchanged = self.digests[Group::Data as usize].last() == Some(&digest);
        if !self.is_first(Group::Data, entry.index, digest) {
            return;
        }
        self.check_members(Group::Data, entry);
        if entry.kind != EntryKind::Command {
            return;
        }
        if self.banned.contains(&node) {
            return self.require(unchanged, Invariant::Banned, || format!("{node} modified an agent's history"));
        }
        let Some(Command { agent, epoch, operation }) = decode(entry.payload) else { return };
        let owns = self.owners.get(&(agent, epoch)).is_some_and(|(owner, _)| *owner == node);
        self.require(
            owns || !matches!(operation, Operation::Acquire(_) | Operation::Resume(..)),
            Invariant::OneOwner,
            || format!("{node} acquired {epoch} of {agent}, which the log did not assign to it"),
        );
        let model = self.models.entry(agent).or_default();
        if model.spec.is_none() {
            model.spec = self.cluster.agents.get(&agent).map(|it| (it.spec.name.clone(), it.spec.program.clone()));
        }
        let mut state = model.state(model.last()).unwrap_or_default();
        match operation {
            Operation::Ban(node) => self.banned.extend([node]),
            Operation::Acknowledge(name, number) => self.mailboxes.acknowledged(&name, number),
            _ if model.dropped || operation == Operation::Drop => {
                model.dropped = true;
                let ended = self.cluster.agents.get(&agent).is_none_or(|agent| agent.ended);
                self.require(ended, Invariant::Loadable, || format!("{agent} was dropped without being terminated"));
                self.require(!group.has_history(agent), Invariant::Dropped, || {
                    format!("{agent} still has a history after being dropped")
                });
            }
            Operation::Append(_) if group.seq(agent) == model.last() => {}
            Operation::Append(mut record) => {
                let (seq, client, number) = (record.seq, record.client, record.number);
                let expected = state.run(&*self.runtime, model.program(), &record.request);
                let continues = (seq, record.before) == (model.last().next(), state.digest()) && epoch >= model.epoch;
                let chained = continues
                    && (&record.answer, &record.change, &record.effects)
                        == (&expected.response, &expected.change, &expected.messages);
                let first = client == MAILBOX || model.done.insert((client, number));
                let outcome = applied.and_then(|applied| decode(&applied.result));
                let rejected = matches!(outcome, Some(Outcome::Recorded(Receipt { answer: Err(Fault::Full), .. })));
                let name = model.spec.as_ref().map_or("", |(name, _)| name);
                let sent = self.mailboxes.accepted((name, agent, epoch), &mut record, rejected, group.mail());
                state.apply(&record.change);
                model.epoch = epoch;
                model.records.push((record, state));
                let is_requested = client == MAILBOX || self.requests.contains_key(&(client, number));
                self.require(is_requested, Invariant::Requested, || format!("no client requested {seq} of {agent}"));
                self.require(first, Invariant::AtMostOnce, || {
                    format!("request {number} of {client} ran again as {seq} of {agent}")
                });
                self.require(chained, Invariant::OneChain, || {
                    format!("{seq} of {agent} in {epoch} does not extend the history")
                });
                self.violations.check(sent);
            }
            Operation::Acquire(_) | Operation::Resume(..) | Operation::Checkpoint { .. } | Operation::Drop => {
                let mut rebuilt = LoadedState::default();
                while !rebuilt.apply_chunk(group.load(rebuilt.next_load(agent))) {}
                self.require(rebuilt.state == state, Invariant::Loadable, || {
                    format!("loading {agent} returns a different state")
                });
            }
        }
        self.violations.check(self.mailboxes.compare(group.mail(), self.models.len() as u64));
    }

    /// Checks an entry that a replica of the programs group has applied.
    pub fn programs_applied(&mut self, entry: EntryRef<'_>, programs: &Programs) {
        if self.is_first(Group::Programs, entry.index, digest(&programs.0)) {
            self.check_members(Group::Programs, entry);
        }
    }

    /// Checks after each node step that the node has a reservation for every copy that it holds.
    pub fn stepped(&mut self, id: NodeId, node: &AgentHost) {
        for agent in node.copies() {
            let counts = self
                .cluster
                .members
                .get(&id)
                .is_some_and(|member| member.process == node.process() && member.health != Health::Down);
            let reserved = self.cluster.agents.get(&agent).is_some_and(|agent| agent.copy(id).is_some());
            self.require(reserved || !counts, Invariant::Capacity, || {
                format!("{id} has a copy of {agent} without a reservation")
            });
        }
    }

    /// Records the invocation of a client request.
    pub fn invoked(&mut self, request: &Request) {
        let seen = self.models.entry(request.agent).or_default().seen;
        self.requests.insert((request.client, request.number), (request.clone(), seen));
    }

    /// Checks a reply as a host sends it.
    pub fn replied(&mut self, host: (NodeId, ProcessId), asked: (ClientId, RequestNumber), reply: &Reply) {
        let (Reply::Completed { answer: response, seq, epoch, stale }, Some((request, _))) =
            (reply, self.requests.get(&asked))
        else {
            return;
        };
        let (agent, node) = (request.agent, host.0);
        let Some(model) = self.models.get(&agent) else { return };
        if !request.read {
            let recorded = model
                .at(*seq)
                .is_some_and(|(record, _)| (record.client, record.number) == asked && record.answer == *response);
            return self.require(recorded, Invariant::AnswerIsRecorded, || {
                format!("{node} responded to {} with {seq} of {agent}, which the data group does not have", asked.0)
            });
        }
        let expected: Option<AgentResponse> =
            model.state(*seq).map(|state| state.run(&*self.runtime, model.program(), &request.bytes).response);
        self.require(expected.as_ref() == Some(response), Invariant::Linearizable, || {
            format!("{node} read a value that {agent} never had")
        });
        let later =
            self.owners.range((agent, epoch.next())..=(agent, Epoch(u64::MAX))).find(|(_, owner)| **owner != host);
        if let Some((&(_, later), &(other, _))) = later {
            self.require(*stale, Invariant::OneReader, || {
                format!("{node} read {agent} in {epoch} after {other} had acquired {later}")
            });
        }
    }

    /// Checks a reply that a voter forwards from another node. Reads were already checked when the host sent them.
    pub fn passed_on(&mut self, host: NodeId, asked: (ClientId, RequestNumber), reply: &Reply) {
        if self.requests.get(&asked).is_some_and(|(request, _)| !request.read) {
            self.replied((host, ProcessId::default()), asked, reply);
        }
    }

    /// Checks a completed request. The records define a total order of requests, which must be consistent with real
    /// time.
    pub fn completed(&mut self, asked: (ClientId, RequestNumber), seq: Seq) {
        let Some((request, floor)) = self.requests.get(&asked) else { return };
        let (agent, floor, in_order) = (request.agent, *floor, if request.read { seq >= *floor } else { seq > *floor });
        self.models.entry(agent).and_modify(|model| model.seen = model.seen.max(seq));
        self.require(in_order, Invariant::Linearizable, || {
            format!("{} saw {seq} of {agent} after a client had seen {floor}", asked.0)
        });
    }

    fn is_first(&mut self, group: Group, index: LogIndex, digest: Digest) -> bool {
        let digests = &mut self.digests[group as usize];
        let Some(known) = digests.get(index.previous().0 as usize).copied() else {
            digests.push(digest);
            return true;
        };
        self.require(known == digest, Invariant::Agreement, || {
            format!("replicas of the {group:?} group diverge at entry {index}")
        });
        false
    }

    /// Returns the free capacity of each node.
    fn check_capacity(&mut self, cluster: &ClusterState) -> BTreeMap<NodeId, Resources> {
        let members = cluster.roster.members().iter();
        let mut free: BTreeMap<_, _> =
            members.map(|(node, admission)| (*node, admission.applicant.profile.capacity)).collect();
        for (id, agent) in &cluster.agents {
            for (node, _) in &agent.copies {
                let left = free.entry(*node).or_default();
                self.require(left.covers(agent.spec.need), Invariant::Capacity, || {
                    format!("{node} lacks capacity for its copy of {id}")
                });
                *left = left.saturating_sub(agent.spec.need);
            }
        }
        free
    }

    fn check_placement(
        &mut self,
        cluster: &ClusterState,
        free: &BTreeMap<NodeId, Resources>,
        (id, agent): (AgentId, &Agent),
        earlier: Option<&Agent>,
    ) {
        let applicant = |node: NodeId| cluster.roster.members().get(&node).map(|admission| admission.applicant);
        let zone = |node: NodeId| applicant(node).map(|applicant| applicant.profile.zone);
        let fitting = free.iter().filter(|(node, free)| {
            let allowed = applicant(**node)
                .is_some_and(|it| it.permissions.host && agent.spec.kind.is_none_or(|kind| kind == it.profile.kind));
            allowed
                && cluster.roster.departure(**node).is_none()
                && cluster.is_up(**node)
                && free.covers(agent.spec.need)
                && agent.copy(**node).is_none()
        });
        let mut fitting = fitting.map(|(node, _)| *node);
        let lacks_copy = agent.holder().is_none_or(|holder| {
            let stuck = cluster.roster.departure(holder).is_some() && cluster.is_up(holder) && agent.moving.is_none();
            stuck || agent.nodes(Role::Standby).count() + 1 < agent.spec.replicas.into()
        });
        if lacks_copy
            && !agent.ended
            && !cluster.backlog
            && let Some(node) = fitting.clone().next()
        {
            self.require(false, Invariant::Placed, || format!("{id} needs a node although {node} has capacity"));
        }
        let staying = || agent.copies.iter().filter(|(_, copy)| copy.role != Role::Leaving).map(|(node, _)| *node);
        let mut new =
            agent.nodes(Role::Standby).filter(|node| earlier.is_none_or(|earlier| earlier.copy(*node).is_none()));
        if let Some(crowded) = new.find(|new| staying().any(|other| other != *new && zone(other) == zone(*new)))
            && let Some(better) = fitting.find(|node| staying().all(|other| zone(other) != zone(*node)))
        {
            self.require(false, Invariant::Zones, || {
                format!("the copy of {id} on {crowded} shares a zone although {better} has capacity")
            });
        }
    }
}
