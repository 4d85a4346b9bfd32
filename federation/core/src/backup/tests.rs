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
use crate::types::{AgentId, Epoch, NodeKind, NodeProfile, ProcessId, Resources, Seq, Zone, decode, encode};

const MOVED: AgentId = AgentId(1);
const ENDED: AgentId = AgentId(2);

#[derive(Clone)]
struct Federation {
    cluster: ClusterGroup,
    data: DataGroup,
}

fn founded(nonce: u64) -> ClusterGroup {
    let profile =
        NodeProfile { zone: Zone(1), kind: NodeKind::Voter, capacity: Resources { cpu_milli: 9, memory_mib: 9 } };
    let founder =
        |node| Applicant { node: NodeId(node), key: PublicKey([0; 32]), profile, permissions: Permissions::ALL };
    ClusterGroup::new(&Genesis { nonce, founders: [1, 2, 3].map(founder).into(), topology: None }, Rules::default())
}

fn spawn(name: &str) -> Command {
    Command::Spawn(vec![Spec { name: name.into(), program: "relay".into(), replicas: 1, ..Spec::default() }])
}

impl Federation {
    fn decide(&mut self, command: Command) {
        self.cluster.execute(self.cluster.state().index.next(), WallTime(0), Some(command)).unwrap();
    }

    fn holder(&self, agent: AgentId) -> NodeId {
        self.cluster.state().agents[&agent].holder().unwrap()
    }

    /// Applies the command as a log entry, so that bans are enforced.
    fn tell(&mut self, from: NodeId, agent: AgentId, operation: Operation) -> Outcome {
        let epoch = self.cluster.state().agents[&agent].epoch;
        let (index, term, log_time, number, class, tags) = Default::default();
        let (kind, client) = (EntryKind::Command, ClientId(u64::from(from.0) << 20));
        let payload = encode(&data::Command { agent, epoch, operation });
        let entry = Entry { index, term, kind, log_time, client, number, class, tags, payload };
        decode(&self.data.apply(entry.borrowed()).unwrap().result).unwrap()
    }

    /// Makes the agent's holder store the record's sequence number and send one message to the device `lamp`.
    fn write(&mut self, agent: AgentId) {
        let (host, name) = (self.holder(agent), self.cluster.state().agents[&agent].spec.name.clone());
        assert_eq!(self.tell(host, agent, Operation::Acquire(name)), Outcome::Done);
        let seq = self.data.seq(agent).next();
        let record = Record {
            seq,
            before: Digest(0),
            client: ClientId(7),
            number: RequestNumber(seq.0),
            seen: Seq(0),
            request: Bytes::new(),
            change: WriteSet([(Bytes::new(), Some(encode(&seq)))].into()),
            answer: Ok(Bytes::new()),
            effects: vec![AgentMessage { to: "lamp".into(), bytes: Bytes::new() }],
        };
        assert!(matches!(self.tell(host, agent, Operation::Append(record)), Outcome::Recorded(it) if it.seq == seq));
    }

    fn clean(&mut self, agent: AgentId) {
        let state = &self.cluster.state().agents[&agent];
        let node = state.nodes(Role::Leaving).next().unwrap();
        self.decide(Command::Report(node, agent, CompletedStep::Cleaned(state.copy(node).unwrap().index)));
    }

    fn effects(&self) -> Vec<RequestNumber> {
        self.data.mail().get("lamp").iter().flat_map(|lamp| &lamp.effects).map(|effect| effect.number).collect()
    }
}

fn history() -> Vec<Federation> {
    let mut now = Federation { cluster: founded(1), data: DataGroup::default() };
    now.decide(Command::Up(NodeId(1), ProcessId::default()));
    let steps: [fn(&mut Federation); 20] = [
        |it| it.decide(spawn("moved")),
        |it| it.decide(spawn("ended")),
        |it| it.write(MOVED),
        |it| it.write(ENDED),
        |it| it.decide(Command::Up(NodeId(2), ProcessId::default())),
        |it| assert_eq!(it.tell(NodeId(1), MOVED, Operation::Ban(NodeId(3))), Outcome::Done),
        |it| {
            it.decide(Command::Migrate {
                agent: MOVED,
                epoch: Epoch(1),
                to: Some(NodeId(2)),
                mode: MigrationMode::Live,
            })
        },
        |it| it.write(MOVED),
        |it| it.decide(Command::Report(NodeId(1), MOVED, CompletedStep::Serialized(Epoch(1)))),
        |it| it.decide(Command::Report(NodeId(2), MOVED, CompletedStep::Ready(Epoch(1)))),
        |it| it.decide(Command::Report(NodeId(1), MOVED, CompletedStep::Quiesced(Epoch(1)))),
        |it| it.write(MOVED),
        |it| it.clean(MOVED),
        |it| it.decide(Command::End(ENDED)),
        |it| it.clean(ENDED),
        |it| assert_eq!(it.tell(NodeId(1), ENDED, Operation::Drop), Outcome::Done),
        |it| it.decide(Command::Done(NodeId(1), DataTask::Drop(ENDED))),
        |it| it.decide(spawn("ended")),
        |it| it.write(AgentId(3)),
        |it| it.write(MOVED),
    ];
    let after = |step: fn(&mut Federation)| {
        step(&mut now);
        now.clone()
    };
    steps.map(after).into()
}

fn restore(data: &Federation, cluster: &Federation) -> Result<Federation, Mismatch> {
    let mut new = Federation { cluster: founded(2), data: data.data.clone() };
    join(cluster.cluster.state(), &mut new.cluster, &mut new.data).map(|()| new)
}

#[test]
fn restore_keeps_each_agent_with_state_and_messages() {
    let history = history();
    let last = history.last().unwrap();
    for (start, began) in history.iter().enumerate() {
        for later in &history[start..] {
            let mut new = restore(began, later).unwrap();
            assert_eq!(new.effects(), began.effects());
            // The old federation had banned this node ID.
            new.decide(Command::Up(NodeId(3), ProcessId::default()));
            let living = later.cluster.state().agents.iter().filter(|(_, agent)| !agent.ended);
            let living: Vec<_> = living.map(|(id, _)| *id).collect();
            assert!(new.cluster.state().agents.keys().eq(&living));
            assert!(!new.data.has_history(ENDED) || living.contains(&ENDED));
            for id in living {
                let agent = new.cluster.state().agents[&id].clone();
                assert_eq!((agent.copies.len(), agent.holder(), agent.moving), (1, Some(NodeId(3)), None));
                assert_eq!(new.cluster.state().named(&agent.spec.name), Some(id));
                assert!(last.cluster.state().agents.get(&id).is_none_or(|old| old.epoch < agent.epoch));
                let (mut memory, seq) = (LoadedState::default(), began.data.seq(id));
                assert!(memory.apply_chunk(new.data.load(memory.next_load(id))));
                assert_eq!(memory.state.get(&[]).and_then(|bytes| decode(bytes)).unwrap_or(Seq(0)), seq);
                new.write(id);
                assert!(new.effects().last() > last.effects().last(), "a device would skip this message");
            }
            new.decide(spawn("further"));
            assert!(new.cluster.state().named("further") > Some(later.cluster.state().born));
        }
    }
}

#[test]
fn restore_rejects_data_newer_than_cluster_state() {
    let history = history();
    assert!(restore(&history[3], &history[0]).is_err(), "the backup contains an unknown agent");
    assert!(restore(&history[15], &history[3]).is_err(), "the backup lacks a running agent");
}

#[test]
fn region_restore_leaves_global_agents_to_global_level() {
    let mut region = history().remove(0);
    let agents = [(AgentId::global(1), (Epoch(1), "relay".into(), Resources::default()))].into();
    region.decide(Command::Mirror(Mirror { agents, ..Mirror::default() }));
    assert!(restore(&region, &region).unwrap().cluster.state().agents.keys().eq(&[MOVED]));
    assert_eq!(join(region.cluster.state(), &mut founded(2).of_regions(), &mut region.data), Err(Mismatch));
}
