//! Tests for the claims of "Paxos Made Simple" and for resource limits.
//!
//! The tests deliver messages manually. The laboratory covers random faults and has a witness for each rule.

mod catch_up;

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_base::entry::{EntryKind, Proposal};
use quorumscope_base::membership::{Membership, MembershipChange};
use quorumscope_base::protocol::{Input, Outcome, Protocol, ReadRequest, Role};
use quorumscope_base::rules::AllOn;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{ClientId, LogIndex, NodeId, Now, RequestNumber, Term, TimeDelta};
use quorumscope_testing::executor::{RecordingMachine, TestNode};

use super::{Ballot, Body, Config, Message, Paxos, Settings};

const WINDOW: u32 = 3;
const ALL: &[u32] = &[1, 2, 3, 4, 5];

/// Five nodes whose writes complete immediately. The lowest IDs are the voters.
struct Cluster {
    config: Config,
    nodes: Vec<TestNode<Paxos, RecordingMachine>>,
    now: Now,
    in_flight: VecDeque<(NodeId, NodeId, Message)>,
    outcomes: Vec<Outcome>,
}

impl Cluster {
    /// Creates a cluster in which n1 has completed phase 1.
    fn with_leader(voters: u32) -> Self {
        let settings =
            Settings { window: WINDOW, max_queued: 8, retained_entries: 0, chunk_bytes: 4, ..Settings::default() };
        let config = Config { voters: (1..=voters).map(NodeId).collect(), settings, rules: AllOn };
        let now = Now::default();
        let start = |id: &u32| {
            let disk = DiskImage::formatted(1, NodeId(*id), Membership::from_voters(config.voters.clone()));
            TestNode::start(&config, NodeId(*id), disk, RecordingMachine::default(), 1, now)
        };
        let nodes = ALL.iter().map(start).collect();
        let mut cluster = Self { config, nodes, now, in_flight: VecDeque::new(), outcomes: vec![] };
        cluster.timeout(1).run(ALL);
        cluster
    }

    fn node(&self, id: u32) -> &Paxos {
        self.nodes[id as usize - 1].protocol()
    }

    /// The commands in a node's log; a dash stands for any other entry.
    fn log(&self, id: u32) -> String {
        let entries = self.node(id).log().iter();
        entries.map(|entry| if entry.kind == EntryKind::Command { char::from(entry.payload[0]) } else { '-' }).collect()
    }

    /// Returns every message sent so far, and whether it waited for a write.
    fn sent_messages(&self) -> impl Iterator<Item = (&Body, bool)> {
        self.nodes.iter().flat_map(|node| &node.hook.sent).map(|(message, waited)| (&message.body, *waited))
    }

    fn count_sent(&self, predicate: fn(&Body) -> bool) -> usize {
        self.sent_messages().filter(|(body, _)| predicate(body)).count()
    }

    /// Passes `input` to a node, and completes the snapshots and writes that it causes.
    fn step(&mut self, id: u32, input: Input<Message>) -> &mut Self {
        let node = &mut self.nodes[id as usize - 1];
        let mut next_input = Some(input);
        while let Some(input) = next_input {
            node.step(self.now, input);
            assert_eq!(node.stop_reason(), None);
            self.outcomes.extend(node.outbox.responses.drain(..).map(|response| response.outcome));
            self.in_flight.extend(node.outbox.messages.drain(..).map(|sent| (NodeId(id), sent.to, sent.message)));
            next_input = match node.outbox.snapshots.pop() {
                Some(frozen) => {
                    let snapshot = frozen.make(RecordingMachine::default()).unwrap();
                    Some(Input::SnapshotTaken(snapshot.into()))
                }
                None => node.sync().map(Input::Written),
            };
        }
        self
    }

    fn timeout(&mut self, id: u32) -> &mut Self {
        let deadline = self.node(id).next_deadline().expect("a pending timer");
        self.now.mono = deadline.max(self.now.mono + TimeDelta::from_millis(50));
        self.step(id, Input::DeadlineReached)
    }

    /// Proposes one command for each letter.
    fn propose(&mut self, id: u32, letters: &str) -> &mut Self {
        let proposal = |letter| Proposal::new(ClientId(1), RequestNumber(1), vec![letter]);
        self.step(id, Input::Propose(letters.bytes().map(proposal).collect()))
    }

    fn read(&mut self, id: u32) -> &mut Self {
        self.step(id, Input::Read(vec![ReadRequest::linearizable(ClientId(1), RequestNumber(1), Bytes::new())]))
    }

    fn restart(&mut self, id: u32) -> &mut Self {
        let node = &mut self.nodes[id as usize - 1];
        *node =
            TestNode::start(&self.config, NodeId(id), node.disk().clone(), RecordingMachine::default(), 2, self.now);
        self
    }

    /// Delivers all messages addressed to `reachable` nodes and drops the rest.
    fn run(&mut self, reachable: &[u32]) -> &mut Self {
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            if reachable.contains(&to.0) {
                self.step(to.0, Input::Receive { from, message });
            }
        }
        self
    }

    /// Creates a cluster in which n1 has just proposed replacing all three voters with the learner n4.
    fn replacing_voters() -> Self {
        let mut cluster = Self::with_leader(3);
        let add = MembershipChange { add: vec![NodeId(4)], ..MembershipChange::default() };
        cluster.step(1, Input::Reconfigure(add.into())).run(ALL).timeout(1).run(ALL);
        let promote = vec![NodeId(4)];
        let remove = cluster.config.voters.clone();
        cluster.step(1, Input::Reconfigure(MembershipChange { promote, remove, ..MembershipChange::default() }.into()));
        cluster
    }
}

/// §2.2, P1a: "An acceptor can accept a proposal numbered n iff it has not responded to a prepare request having a
/// number greater than n."
#[test]
fn acceptor_rejects_lower_ballot_after_restart() {
    let mut cluster = Cluster::with_leader(3);
    cluster.timeout(3).run(&[2]).restart(2);
    cluster.propose(1, "x").run(&[1, 2]);
    assert_eq!(cluster.node(2).hard.accepted, []);
    assert_eq!(cluster.node(1).role(), Role::Follower);
    assert_eq!(cluster.outcomes, [Outcome::Unknown]);
}

/// §2.2, P2b: "If a proposal with value v is chosen, then every higher-numbered proposal issued by any proposer has
/// value v."
#[test]
fn chosen_value_survives_without_being_learned() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "x").run(&[2]).restart(2);
    assert_eq!([1, 2, 3].map(|id| cluster.log(id)), [""; 3]);
    assert_eq!(cluster.timeout(3).propose(3, "y").run(&[2, 3]).log(3), "xy");
}

/// §2.2: "v is the value of the highest-numbered proposal among the responses".
#[test]
fn proposer_adopts_value_of_highest_ballot() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "x").run(&[]);
    cluster.timeout(3).run(&[2, 3]);
    cluster.propose(3, "y").run(&[2]);
    assert_eq!(cluster.timeout(2).run(&[1, 2]).log(1), "y");
}

/// §2.5: "An acceptor records its intended response in stable storage before actually sending the response."
#[test]
fn only_prepare_promise_and_accepted_wait_for_disk() {
    for (body, waited) in Cluster::with_leader(3).propose(1, "x").run(ALL).sent_messages() {
        assert_eq!(waited, matches!(body, Body::Prepare | Body::Promise(_) | Body::Accepted(_)), "{body:?}");
    }
}

/// §2.5: a proposer "begins phase 1 with a higher proposal number than any it has already used".
#[test]
fn restarted_proposer_uses_new_ballot() {
    let mut cluster = Cluster::with_leader(3);
    cluster.restart(1).timeout(1);
    assert_eq!(cluster.node(1).promised(), Ballot { round: Term(2), node: NodeId(1) });
}

/// §3: the effective cost of a command "is the cost of executing only phase 2".
#[test]
fn stable_leader_runs_phase_one_once() {
    let mut cluster = Cluster::with_leader(3);
    assert_eq!(cluster.propose(1, "abcdefg").run(ALL).log(3), "abcdefg");
    assert_eq!(cluster.count_sent(|body| *body == Body::Prepare), 2);
    assert_eq!(cluster.count_sent(|body| matches!(body, Body::Accept(_))), 14);
}

/// §3: a new leader fills a gap with "a special 'no-op' command that leaves the state unchanged".
#[test]
fn gap_blocks_execution_until_new_leader_fills_it() {
    let mut cluster = Cluster::with_leader(3);
    assert_eq!(cluster.propose(1, "x").run(&[]).propose(1, "y").run(ALL).log(1), "");
    assert_eq!(cluster.timeout(2).run(&[2, 3]).log(3), "-y");
}

/// §3: a leader "can propose commands i + 1 through i + α after commands 1 through i are chosen".
#[test]
fn leader_without_quorum_bounds_proposals_and_steps_down() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "abc").propose(1, "defghijkl").run(&[]);
    assert_eq!(cluster.node(1).hard.accepted.len(), WINDOW as usize);
    assert_eq!(cluster.outcomes, [Outcome::Overloaded]);
    for _ in 0..12 {
        cluster.timeout(1).run(&[]);
    }
    assert_eq!(cluster.node(1).role(), Role::Follower);
    assert_eq!(cluster.outcomes.len(), 12);
}

/// §3: the servers of instance i + α are "specified by the state after execution of the ith state machine command".
#[test]
fn membership_change_takes_effect_after_one_window() {
    let mut cluster = Cluster::replacing_voters();
    cluster.run(ALL).restart(2);
    let voters = |instance| cluster.node(2).members.at(LogIndex(instance)).voters.len();
    assert_eq!((voters(6), voters(7)), (3, 1), "the change is instance 4");
    assert_eq!(cluster.timeout(1).run(ALL).timeout(1).node(1).role(), Role::Learner);
    assert_eq!(cluster.timeout(4).propose(4, "x").log(4), "------x");
}

#[test]
fn learner_discovers_missed_promotion_without_leader() {
    let mut cluster = Cluster::replacing_voters();
    cluster.run(&[1, 2, 3]).restart(1).timeout(4).run(ALL).timeout(4);
    assert_eq!(cluster.node(4).role(), Role::Leader);
}

#[test]
fn leader_steps_down_on_conflicting_chosen_value() {
    let mut cluster = Cluster::with_leader(5);
    cluster.propose(1, "x").run(&[2]);
    cluster.timeout(5).propose(5, "y").run(&[3, 4, 5]);
    let body = Body::Values(cluster.node(5).log().shared().into_iter().collect());
    let message = Message { ballot: cluster.node(1).promised(), chosen: LogIndex(1), body };
    cluster.step(1, Input::Receive { from: NodeId(5), message });
    assert_eq!(cluster.node(1).role(), Role::Follower);
    assert_eq!(cluster.timeout(1).run(&[1, 2]).log(2), "y");
}

#[test]
fn lagging_proposer_fetches_snapshot_before_proposing() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "ab").run(&[1, 2]);
    cluster.step(2, Input::TakeSnapshot);
    cluster.timeout(3).propose(3, "c").run(&[2, 3]);
    assert_eq!(cluster.log(3), "c");
    assert_eq!(cluster.node(3).applied, LogIndex(3));
    assert_eq!(cluster.nodes[2].disk().snapshot, cluster.nodes[1].disk().snapshot);
    assert_eq!(cluster.nodes[2].disk().hard.accepted, [], "the log replaces the votes");
}

#[test]
fn only_new_leader_serves_reads_after_phase_one() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "x").run(&[2]);
    cluster.timeout(3).read(3).run(&[2, 3]);
    cluster.read(1).run(ALL);
    let reads = cluster.nodes.iter().flat_map(|node| &node.hook.reads);
    assert_eq!(reads.map(|(_, index, _)| *index).collect::<Vec<_>>(), [LogIndex(1)]);
}

/// The driver compares this index with the one that the node acknowledged before, to detect an old data directory.
#[test]
fn first_heartbeat_reply_reports_log_at_startup() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "a").run(ALL).propose(1, "b").run(&[1, 2]).restart(3);
    let recovered_index = cluster.node(3).chosen();
    cluster.propose(1, "c").run(ALL);
    let caught_up_index = cluster.node(3).chosen();
    assert!(caught_up_index > recovered_index);
    cluster.timeout(1).run(ALL).timeout(1).run(ALL);
    let mut reported_indexes = Vec::new();
    for (message, _) in &cluster.nodes[2].hook.sent {
        if let Body::HeartbeatReply { durable, .. } = message.body {
            reported_indexes.push(durable);
        }
    }
    assert_eq!(reported_indexes, [recovered_index, caught_up_index]);
}

#[test]
fn node_with_lost_store_stays_silent() {
    let mut cluster = Cluster::with_leader(3);
    cluster.nodes[1].hook.disk = DiskImage::empty();
    cluster.restart(2).timeout(3).run(&[2, 3]);
    assert_eq!(cluster.node(3).role(), Role::Candidate);
    assert_eq!(cluster.node(2).next_deadline(), None);
}

#[test]
fn log_time_catches_up_after_long_idle() {
    let mut cluster = Cluster::with_leader(3);
    cluster.propose(1, "x").run(ALL);
    cluster.now.wall = cluster.now.wall + TimeDelta::from_secs(3 * 86_400);
    cluster.propose(1, "yz").run(ALL);
    assert_eq!(cluster.log(2), "x-yz");
    assert!(cluster.node(2).log().iter().skip(1).all(|entry| entry.log_time == cluster.now.wall));
}

#[test]
fn leader_limits_bytes_in_flight_and_queued() {
    let mut cluster = Cluster::with_leader(3);
    cluster.config.settings.max_bytes_in_flight = 1;
    cluster.config.settings.max_queued_bytes = 2;
    cluster.restart(1).timeout(1).run(ALL);
    cluster.propose(1, "a").propose(1, "b").propose(1, "cd");
    assert_eq!(cluster.outcomes, [Outcome::Overloaded]);
    cluster.run(ALL).propose(1, "ef").run(ALL);
    assert_eq!(cluster.log(2), "abcef");
}

#[test]
fn acceptor_limits_bytes_of_votes() {
    let mut cluster = Cluster::with_leader(3);
    cluster.config.settings.max_bytes_in_flight = 0;
    cluster.restart(2).propose(1, "abc").run(&[2]);
    assert_eq!(cluster.node(2).hard.accepted.len(), 1, "only the next instance is exempt");
}

#[test]
#[should_panic(expected = "a leader has its own ballot")]
fn cluster_checks_invariants() {
    Cluster::with_leader(3).nodes[0].act(|paxos, _| paxos.proposer = None);
}

#[test]
fn leader_without_ballot_halts() {
    let node = &mut Cluster::with_leader(3).nodes[0];
    node.act(|paxos, out| {
        paxos.proposer = None;
        paxos.send_heartbeats(out);
    });
    assert!(node.stop_reason().is_some());
}
