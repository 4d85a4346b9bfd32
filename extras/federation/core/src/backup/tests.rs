//! Tests backups taken at every step of a migration, an agent's termination, and the reuse of its name.

use bytes::Bytes;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::types::{ClientId, Digest, NodeId, RequestNumber, WallTime};

use super::*;
use crate::agent::{AgentMessage, WriteSet};
use crate::cluster::{Command, CompletedStep, DataTask, MigrationMode, Mirror, Role, Spec};
use crate::data::{self, LoadedState, Operation, Outcome, Record};
use crate::join::{Applicant, Genesis, Permissions};
use crate::rules::Rules;
use crate::types::{
    AgentId, Epoch, INCARNATION_BITS, NodeKind, NodeProfile, ProcessId, Resources, Seq, Zone, decode, encode,
};

const MOVED_AGENT: AgentId = AgentId(1);
const ENDED_AGENT: AgentId = AgentId(2);

#[derive(Clone)]
struct Federation {
    cluster: ClusterGroup,
    data: DataGroup,
}

fn new_cluster(nonce: u64) -> ClusterGroup {
    let profile =
        NodeProfile { zone: Zone(1), kind: NodeKind::Voter, capacity: Resources { cpu_milli: 9, memory_mib: 9 } };
    let founder =
        |node| Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL };
    ClusterGroup::new(&Genesis { nonce, founders: [1, 2, 3].map(founder).into(), topology: None }, Rules::default())
}

fn spawn_command(name: &str) -> Command {
    Command::Spawn(vec![Spec { name: name.into(), program: "relay".into(), replicas: 1, ..Spec::default() }])
}

impl Federation {
    fn apply_cluster_command(&mut self, command: Command) {
        self.cluster.execute(self.cluster.state().index.next(), WallTime(0), Some(command)).unwrap();
    }

    fn holder(&self, agent: AgentId) -> NodeId {
        self.cluster.state().agents[&agent].holder().unwrap()
    }

    /// Applies the command as a log entry, so that bans are enforced.
    fn apply_data_command(&mut self, from: NodeId, agent: AgentId, operation: Operation) -> Outcome {
        let epoch = self.cluster.state().agents[&agent].epoch;
        let (index, term, log_time, number, class, tags) = Default::default();
        let kind = EntryKind::Command;
        let client = ClientId(u64::from(from.0) << INCARNATION_BITS);
        let payload = encode(&data::Command { agent, epoch, operation });
        let entry = Entry { index, term, kind, log_time, client, number, class, tags, payload };
        decode(&self.data.apply(entry.borrowed()).unwrap().result).unwrap()
    }

    /// Makes the agent's holder store the record's sequence number and send one message to the device `lamp`.
    fn append_record(&mut self, agent: AgentId) {
        let host = self.holder(agent);
        let name = self.cluster.state().agents[&agent].spec.name.clone();
        assert_eq!(self.apply_data_command(host, agent, Operation::Acquire(name)), Outcome::Done);
        let seq = self.data.seq(agent).next();
        let record = Record {
            seq,
            state_digest: Digest(0),
            client: ClientId(7),
            number: RequestNumber(seq.0),
            seen: Seq(0),
            request: Bytes::new(),
            change: WriteSet([(Bytes::new(), Some(encode(&seq)))].into()),
            response: Ok(Bytes::new()),
            messages: vec![AgentMessage { to: "lamp".into(), bytes: Bytes::new() }],
        };
        let outcome = self.apply_data_command(host, agent, Operation::Append(record));
        assert!(matches!(outcome, Outcome::Recorded(receipt) if receipt.seq == seq));
    }

    fn report_cleaned(&mut self, agent: AgentId) {
        let state = &self.cluster.state().agents[&agent];
        let node = state.nodes_with_role(Role::Leaving).next().unwrap();
        self.apply_cluster_command(Command::Report(
            node,
            agent,
            CompletedStep::Cleaned(state.copy_on(node).unwrap().index),
        ));
    }

    fn lamp_messages(&self) -> Vec<RequestNumber> {
        self.data.mail().get("lamp").iter().flat_map(|lamp| &lamp.effects).map(|message| message.number).collect()
    }
}

fn states_after_each_step() -> Vec<Federation> {
    let mut current = Federation { cluster: new_cluster(1), data: DataGroup::default() };
    current.apply_cluster_command(Command::Up(NodeId(1), ProcessId::default()));
    let steps: [fn(&mut Federation); 20] = [
        |federation| federation.apply_cluster_command(spawn_command("moved")),
        |federation| federation.apply_cluster_command(spawn_command("ended")),
        |federation| federation.append_record(MOVED_AGENT),
        |federation| federation.append_record(ENDED_AGENT),
        |federation| federation.apply_cluster_command(Command::Up(NodeId(2), ProcessId::default())),
        |federation| {
            assert_eq!(federation.apply_data_command(NodeId(1), MOVED_AGENT, Operation::Ban(NodeId(3))), Outcome::Done)
        },
        |federation| {
            federation.apply_cluster_command(Command::Migrate {
                agent: MOVED_AGENT,
                epoch: Epoch(1),
                to: Some(NodeId(2)),
                mode: MigrationMode::Live,
            })
        },
        |federation| federation.append_record(MOVED_AGENT),
        |federation| {
            federation.apply_cluster_command(Command::Report(
                NodeId(1),
                MOVED_AGENT,
                CompletedStep::Serialized(Epoch(1)),
            ))
        },
        |federation| {
            federation.apply_cluster_command(Command::Report(NodeId(2), MOVED_AGENT, CompletedStep::Ready(Epoch(1))))
        },
        |federation| {
            federation.apply_cluster_command(Command::Report(NodeId(1), MOVED_AGENT, CompletedStep::Quiesced(Epoch(1))))
        },
        |federation| federation.append_record(MOVED_AGENT),
        |federation| federation.report_cleaned(MOVED_AGENT),
        |federation| federation.apply_cluster_command(Command::End(ENDED_AGENT)),
        |federation| federation.report_cleaned(ENDED_AGENT),
        |federation| assert_eq!(federation.apply_data_command(NodeId(1), ENDED_AGENT, Operation::Drop), Outcome::Done),
        |federation| federation.apply_cluster_command(Command::Done(NodeId(1), DataTask::Drop(ENDED_AGENT))),
        |federation| federation.apply_cluster_command(spawn_command("ended")),
        |federation| federation.append_record(AgentId(3)),
        |federation| federation.append_record(MOVED_AGENT),
    ];
    let apply_step = |step: fn(&mut Federation)| {
        step(&mut current);
        current.clone()
    };
    steps.map(apply_step).into()
}

/// Restores a backup whose data group and cluster group were copied from these two states.
fn restore(data_source: &Federation, cluster_source: &Federation) -> Result<Federation, InconsistentBackup> {
    let mut restored = Federation { cluster: new_cluster(2), data: data_source.data.clone() };
    restore_agents(cluster_source.cluster.state(), &mut restored.cluster, &mut restored.data).map(|()| restored)
}

#[test]
fn restore_keeps_each_agent_with_state_and_messages() {
    let states = states_after_each_step();
    let final_state = states.last().unwrap();
    for (start, backup_start) in states.iter().enumerate() {
        for later in &states[start..] {
            let mut restored = restore(backup_start, later).unwrap();
            assert_eq!(restored.lamp_messages(), backup_start.lamp_messages());

            // The old federation had banned this node ID.
            restored.apply_cluster_command(Command::Up(NodeId(3), ProcessId::default()));
            let live_agents = later.cluster.state().agents.iter().filter(|(_, agent)| !agent.ended);
            let live_agents: Vec<_> = live_agents.map(|(id, _)| *id).collect();
            assert!(restored.cluster.state().agents.keys().eq(&live_agents));
            assert!(!restored.data.has_history(ENDED_AGENT) || live_agents.contains(&ENDED_AGENT));

            for id in live_agents {
                let agent = restored.cluster.state().agents[&id].clone();
                assert_eq!((agent.copies.len(), agent.holder(), agent.moving), (1, Some(NodeId(3)), None));
                assert_eq!(restored.cluster.state().agent_id_by_name(&agent.spec.name), Some(id));
                assert!(final_state.cluster.state().agents.get(&id).is_none_or(|old| old.epoch < agent.epoch));

                let mut memory = LoadedState::default();
                let seq = backup_start.data.seq(id);
                assert!(memory.apply_chunk(restored.data.load(memory.next_load(id))));
                assert_eq!(memory.state.get(&[]).and_then(|bytes| decode(bytes)).unwrap_or(Seq(0)), seq);
                restored.append_record(id);
                assert!(
                    restored.lamp_messages().last() > final_state.lamp_messages().last(),
                    "a device would skip this message"
                );
            }

            // A new agent does not reuse an ID.
            restored.apply_cluster_command(spawn_command("further"));
            assert!(restored.cluster.state().agent_id_by_name("further") > Some(later.cluster.state().born));
        }
    }
}

#[test]
fn restore_rejects_data_newer_than_cluster_state() {
    let states = states_after_each_step();
    assert!(restore(&states[3], &states[0]).is_err(), "the backup contains an unknown agent");
    assert!(restore(&states[15], &states[3]).is_err(), "the backup lacks a running agent");
}

#[test]
fn region_restore_leaves_global_agents_to_global_level() {
    let mut region = states_after_each_step().remove(0);
    let agents = [(AgentId::global(1), (Epoch(1), "relay".into(), Resources::default()))].into();
    region.apply_cluster_command(Command::Mirror(Mirror { agents, ..Mirror::default() }));
    assert!(restore(&region, &region).unwrap().cluster.state().agents.keys().eq(&[MOVED_AGENT]));
    assert_eq!(
        restore_agents(region.cluster.state(), &mut new_cluster(2).into_global(), &mut region.data),
        Err(InconsistentBackup)
    );
}
