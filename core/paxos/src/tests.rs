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
const ALL_NODES: &[u32] = &[1, 2, 3, 4, 5];
const NO_NODES: &[u32] = &[];

const CLUSTER_ID: u64 = 1;
const START_SEED: u64 = 1;
const RESTART_SEED: u64 = 2;

/// Five nodes whose writes complete immediately. The lowest IDs are the voters.
struct Cluster {
    config: Config,
    nodes: Vec<TestNode<Paxos, RecordingMachine>>,
    now: Now,
    in_flight: VecDeque<(NodeId, NodeId, Message)>,
    outcomes: Vec<Outcome>,
}

impl Cluster {
    /// Creates a cluster of `voter_count` voters, in which n1 has completed phase 1 and leads.
    fn with_voters(voter_count: u32) -> Self {
        let settings =
            Settings { window: WINDOW, max_queued: 8, retained_entries: 0, chunk_bytes: 4, ..Settings::default() };
        let config = Config { voters: (1..=voter_count).map(NodeId).collect(), settings, rules: AllOn };
        let now = Now::default();
        let start_node = |id: &u32| {
            let disk = DiskImage::formatted(CLUSTER_ID, NodeId(*id), Membership::from_voters(config.voters.clone()));
            TestNode::start(&config, NodeId(*id), disk, RecordingMachine::default(), START_SEED, now)
        };
        let nodes = ALL_NODES.iter().map(start_node).collect();
        let mut cluster = Self { config, nodes, now, in_flight: VecDeque::new(), outcomes: vec![] };
        cluster.fire_timer(1).deliver_to(ALL_NODES);
        cluster
    }

    fn node(&self, id: u32) -> &Paxos {
        self.nodes[id as usize - 1].protocol()
    }

    /// The commands in a node's log; a dash stands for any other entry.
    fn log_letters(&self, id: u32) -> String {
        let mut letters = String::new();
        for entry in self.node(id).log().iter() {
            let is_command = entry.kind == EntryKind::Command;
            letters.push(if is_command { char::from(entry.payload[0]) } else { '-' });
        }
        letters
    }

    /// Returns every message sent so far, and whether it waited for a write.
    fn sent_messages(&self) -> impl Iterator<Item = (&Body, bool)> {
        self.nodes
            .iter()
            .flat_map(|node| &node.hook.sent)
            .map(|(message, waited_for_write)| (&message.body, *waited_for_write))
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
                    let snapshot = frozen.into_snapshot(RecordingMachine::default()).unwrap();
                    Some(Input::SnapshotTaken(snapshot.into()))
                }
                None => node.sync().map(Input::Written),
            };
        }
        self
    }

    /// Advances the clock to the deadline of a node, by at least one heartbeat interval, and fires its timer.
    fn fire_timer(&mut self, id: u32) -> &mut Self {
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
        *node = TestNode::start(
            &self.config,
            NodeId(id),
            node.disk().clone(),
            RecordingMachine::default(),
            RESTART_SEED,
            self.now,
        );
        self
    }

    /// Delivers all messages addressed to `reachable` nodes and drops the rest.
    fn deliver_to(&mut self, reachable: &[u32]) -> &mut Self {
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            if reachable.contains(&to.0) {
                self.step(to.0, Input::Receive { from, message });
            }
        }
        self
    }

    /// Creates a cluster in which n1 has just proposed replacing all three voters with the learner n4.
    fn with_voter_replacement_proposed() -> Self {
        let mut cluster = Self::with_voters(3);
        let add_learner = MembershipChange { add: vec![NodeId(4)], ..MembershipChange::default() };
        cluster
            .step(1, Input::Reconfigure(add_learner.into()))
            .deliver_to(ALL_NODES)
            .fire_timer(1)
            .deliver_to(ALL_NODES);

        let promote = vec![NodeId(4)];
        let remove = cluster.config.voters.clone();
        let replace_voters = MembershipChange { promote, remove, ..MembershipChange::default() };
        cluster.step(1, Input::Reconfigure(replace_voters.into()));
        cluster
    }
}

/// §2.2, P1a: "An acceptor can accept a proposal numbered n iff it has not responded to a prepare request having a
/// number greater than n."
#[test]
fn acceptor_rejects_lower_ballot_after_restart() {
    let mut cluster = Cluster::with_voters(3);

    // n2 promises the ballot of n3, and restarts.
    cluster.fire_timer(3).deliver_to(&[2]).restart(2);

    // n1 still proposes in its lower ballot.
    cluster.propose(1, "x").deliver_to(&[1, 2]);
    assert_eq!(cluster.node(2).hard.accepted, []);
    assert_eq!(cluster.node(1).role(), Role::Follower);
    assert_eq!(cluster.outcomes, [Outcome::Unknown]);
}

/// §2.2, P2b: "If a proposal with value v is chosen, then every higher-numbered proposal issued by any proposer has
/// value v."
#[test]
fn chosen_value_survives_without_being_learned() {
    let mut cluster = Cluster::with_voters(3);

    // n1 and n2 accept "x", but n1 never receives the response.
    cluster.propose(1, "x").deliver_to(&[2]).restart(2);
    assert_eq!([1, 2, 3].map(|id| cluster.log_letters(id)), [""; 3]);

    // The next leader finds "x" in the promise of n2.
    cluster.fire_timer(3).propose(3, "y").deliver_to(&[2, 3]);
    assert_eq!(cluster.log_letters(3), "xy");
}

/// §2.2: "v is the value of the highest-numbered proposal among the responses".
#[test]
fn proposer_adopts_value_of_highest_ballot() {
    let mut cluster = Cluster::with_voters(3);

    // Only n1 accepts "x". In a higher ballot, n2 and n3 accept "y".
    cluster.propose(1, "x").deliver_to(NO_NODES);
    cluster.fire_timer(3).deliver_to(&[2, 3]);
    cluster.propose(3, "y").deliver_to(&[2]);

    // The promises of the third ballot report both values.
    cluster.fire_timer(2).deliver_to(&[1, 2]);
    assert_eq!(cluster.log_letters(1), "y");
}

/// §2.5: "An acceptor records its intended response in stable storage before actually sending the response."
#[test]
fn only_prepare_promise_and_accepted_wait_for_disk() {
    let mut cluster = Cluster::with_voters(3);
    cluster.propose(1, "x").deliver_to(ALL_NODES);
    for (body, waited_for_write) in cluster.sent_messages() {
        assert_eq!(waited_for_write, matches!(body, Body::Prepare | Body::Promise(_) | Body::Accepted(_)), "{body:?}");
    }
}

/// §2.5: a proposer "begins phase 1 with a higher proposal number than any it has already used".
#[test]
fn restarted_proposer_uses_new_ballot() {
    let mut cluster = Cluster::with_voters(3);
    cluster.restart(1).fire_timer(1);
    assert_eq!(cluster.node(1).promised(), Ballot { round: Term(2), node: NodeId(1) });
}

/// §3: the effective cost of a command "is the cost of executing only phase 2".
#[test]
fn stable_leader_runs_phase_one_once() {
    let mut cluster = Cluster::with_voters(3);
    cluster.propose(1, "abcdefg").deliver_to(ALL_NODES);
    assert_eq!(cluster.log_letters(3), "abcdefg");

    // Each of the two peers receives one Prepare, and one Accept for each of the seven commands.
    assert_eq!(cluster.count_sent(|body| *body == Body::Prepare), 2);
    assert_eq!(cluster.count_sent(|body| matches!(body, Body::Accept(_))), 14);
}

/// §3: a new leader fills a gap with "a special 'no-op' command that leaves the state unchanged".
#[test]
fn gap_blocks_execution_until_new_leader_fills_it() {
    let mut cluster = Cluster::with_voters(3);
    // The Accepts for "x" are lost, so "y" is chosen after a gap.
    cluster.propose(1, "x").deliver_to(NO_NODES);
    cluster.propose(1, "y").deliver_to(ALL_NODES);
    assert_eq!(cluster.log_letters(1), "");

    cluster.fire_timer(2).deliver_to(&[2, 3]);
    assert_eq!(cluster.log_letters(3), "-y");
}

/// §3: a leader "can propose commands i + 1 through i + α after commands 1 through i are chosen".
#[test]
fn leader_without_quorum_bounds_proposals_and_steps_down() {
    let mut cluster = Cluster::with_voters(3);

    // Three commands fill the window, eight fill the queue, and the twelfth is rejected.
    cluster.propose(1, "abc").propose(1, "defghijkl").deliver_to(NO_NODES);
    assert_eq!(cluster.node(1).hard.accepted.len(), WINDOW as usize);
    assert_eq!(cluster.outcomes, [Outcome::Overloaded]);

    // The leader steps down, and responds to all remaining commands.
    for _ in 0..12 {
        cluster.fire_timer(1).deliver_to(NO_NODES);
    }
    assert_eq!(cluster.node(1).role(), Role::Follower);
    assert_eq!(cluster.outcomes.len(), 12);
}

/// §3: the servers of instance i + α are "specified by the state after execution of the ith state machine command".
#[test]
fn membership_change_takes_effect_after_one_window() {
    let mut cluster = Cluster::with_voter_replacement_proposed();
    cluster.deliver_to(ALL_NODES).restart(2);
    let voter_count_at = |instance| cluster.node(2).members.membership_at(LogIndex(instance)).voters.len();
    assert_eq!((voter_count_at(6), voter_count_at(7)), (3, 1), "the change is instance 4");

    // The removed leader steps down.
    cluster.fire_timer(1).deliver_to(ALL_NODES).fire_timer(1);
    assert_eq!(cluster.node(1).role(), Role::Learner);

    // n4 chooses values alone.
    cluster.fire_timer(4).propose(4, "x");
    assert_eq!(cluster.log_letters(4), "------x");
}

#[test]
fn learner_discovers_missed_promotion_without_leader() {
    let mut cluster = Cluster::with_voter_replacement_proposed();
    // The change is chosen without n4, and the leader restarts.
    cluster.deliver_to(&[1, 2, 3]).restart(1);

    // n4 fetches the log at its first timeout, and starts a ballot at its second.
    cluster.fire_timer(4).deliver_to(ALL_NODES).fire_timer(4);
    assert_eq!(cluster.node(4).role(), Role::Leader);
}

#[test]
fn leader_steps_down_on_conflicting_chosen_value() {
    let mut cluster = Cluster::with_voters(5);

    // n1 and n2 accept "x", while a higher ballot chooses "y" among the other nodes.
    cluster.propose(1, "x").deliver_to(&[2]);
    cluster.fire_timer(5).propose(5, "y").deliver_to(&[3, 4, 5]);

    // n1 learns of "y" without seeing the higher ballot.
    let body = Body::Values(cluster.node(5).log().shared().into_iter().collect());
    let message = Message { ballot: cluster.node(1).promised(), chosen: LogIndex(1), body };
    cluster.step(1, Input::Receive { from: NodeId(5), message });
    assert_eq!(cluster.node(1).role(), Role::Follower);

    cluster.fire_timer(1).deliver_to(&[1, 2]);
    assert_eq!(cluster.log_letters(2), "y");
}

#[test]
fn lagging_proposer_fetches_snapshot_before_proposing() {
    let mut cluster = Cluster::with_voters(3);

    // n3 misses two commands, which n2 then compacts.
    cluster.propose(1, "ab").deliver_to(&[1, 2]);
    cluster.step(2, Input::TakeSnapshot);

    cluster.fire_timer(3).propose(3, "c").deliver_to(&[2, 3]);
    assert_eq!(cluster.log_letters(3), "c");
    assert_eq!(cluster.node(3).applied, LogIndex(3));
    assert_eq!(cluster.nodes[2].disk().snapshot, cluster.nodes[1].disk().snapshot);
    assert_eq!(cluster.nodes[2].disk().hard.accepted, [], "the log replaces the votes");
}

#[test]
fn only_new_leader_serves_reads_after_phase_one() {
    let mut cluster = Cluster::with_voters(3);
    cluster.propose(1, "x").deliver_to(&[2]);
    cluster.fire_timer(3).read(3).deliver_to(&[2, 3]);
    cluster.read(1).deliver_to(ALL_NODES);

    let served_reads = cluster.nodes.iter().flat_map(|node| &node.hook.reads);
    let read_indexes: Vec<_> = served_reads.map(|(_, index, _)| *index).collect();
    assert_eq!(read_indexes, [LogIndex(1)]);
}

/// The driver compares this index with the one that the node acknowledged before, to detect an old data directory.
#[test]
fn first_heartbeat_reply_reports_log_at_startup() {
    let mut cluster = Cluster::with_voters(3);

    // n3 misses "b", restarts, and catches up before the next heartbeat.
    cluster.propose(1, "a").deliver_to(ALL_NODES).propose(1, "b").deliver_to(&[1, 2]).restart(3);
    let recovered_index = cluster.node(3).last_chosen();
    cluster.propose(1, "c").deliver_to(ALL_NODES);
    let caught_up_index = cluster.node(3).last_chosen();
    assert!(caught_up_index > recovered_index);

    // Two heartbeats follow.
    cluster.fire_timer(1).deliver_to(ALL_NODES).fire_timer(1).deliver_to(ALL_NODES);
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
    let mut cluster = Cluster::with_voters(3);
    cluster.nodes[1].hook.disk = DiskImage::empty();
    cluster.restart(2).fire_timer(3).deliver_to(&[2, 3]);
    assert_eq!(cluster.node(3).role(), Role::Candidate);
    assert_eq!(cluster.node(2).next_deadline(), None);
}

#[test]
fn log_time_catches_up_after_long_idle() {
    let mut cluster = Cluster::with_voters(3);
    cluster.propose(1, "x").deliver_to(ALL_NODES);

    let three_days = TimeDelta::from_secs(3 * 24 * 60 * 60);
    cluster.now.wall = cluster.now.wall + three_days;
    cluster.propose(1, "yz").deliver_to(ALL_NODES);
    assert_eq!(cluster.log_letters(2), "x-yz");
    assert!(cluster.node(2).log().iter().skip(1).all(|entry| entry.log_time == cluster.now.wall));
}

#[test]
fn leader_limits_bytes_in_flight_and_queued() {
    let mut cluster = Cluster::with_voters(3);
    cluster.config.settings.max_bytes_in_flight = 1;
    cluster.config.settings.max_queued_bytes = 2;
    cluster.restart(1).fire_timer(1).deliver_to(ALL_NODES);

    // "a" is in flight, "b" and "c" fill the queue, and "d" is rejected.
    cluster.propose(1, "a").propose(1, "b").propose(1, "cd");
    assert_eq!(cluster.outcomes, [Outcome::Overloaded]);

    cluster.deliver_to(ALL_NODES).propose(1, "ef").deliver_to(ALL_NODES);
    assert_eq!(cluster.log_letters(2), "abcef");
}

#[test]
fn acceptor_limits_bytes_of_votes() {
    let mut cluster = Cluster::with_voters(3);
    cluster.config.settings.max_bytes_in_flight = 0;
    cluster.restart(2).propose(1, "abc").deliver_to(&[2]);
    assert_eq!(cluster.node(2).hard.accepted.len(), 1, "only the next instance is exempt");
}

#[test]
#[should_panic(expected = "a leader has its own ballot")]
fn cluster_checks_invariants() {
    Cluster::with_voters(3).nodes[0].act(|paxos, _| paxos.proposer = None);
}

#[test]
fn leader_without_ballot_halts() {
    let node = &mut Cluster::with_voters(3).nodes[0];
    node.act(|paxos, out| {
        paxos.proposer = None;
        paxos.send_heartbeats(out);
    });
    assert!(node.stop_reason().is_some());
}
