//! Measures the leader's overhead per observer.
//!
//! `cargo run --release -p quorumscope-bench --bin observers` runs the leader of three voters with a growing number of
//! observers. The peers' replies are synthesized, and only the leader's steps are timed. Voters reply immediately.
//! Observers reply either immediately or every 16 rounds, which models links slower than the quorum's. Results are the
//! best of 5 samples, in nanoseconds per command.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use quorumscope_bench::Tally;
use quorumscope_core::entry::Proposal;
use quorumscope_core::executor::{Executor, Output};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::protocol::Input;
use quorumscope_core::protocols::raft::{
    AllOn, AppendEntriesReply, AppendOutcome, Config, Message, Raft, RequestVoteReply,
};
use quorumscope_core::record::Role;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{ClientId, MonoTime, NodeId, Now, RequestNumber, TimeDelta, WallTime};

/// The number of rounds between observers' replies on a slow link.
const SLOW_REPLY_INTERVAL: usize = 16;
/// The number of commands per sample.
const COMMANDS: usize = 65_536;
const SAMPLES: usize = 5;
const VOTERS: u32 = 3;

/// A leader and the pending replies of its simulated peers.
struct LeaderHarness {
    node: Executor<Raft, Tally>,
    inputs: VecDeque<Input<Message>>,
    delayed_replies: Vec<Input<Message>>,
    now: Now,
    /// The number of rounds between observers' replies.
    reply_interval: usize,
    sent_to_observers: u64,
}

impl LeaderHarness {
    fn new(observers: u32, reply_interval: usize) -> Result<Self> {
        let voters: Vec<_> = (1..=VOTERS).map(NodeId).collect();
        let config = Config { max_entries_per_append: 512, ..Config::new(voters, AllOn) };
        let image = DiskImage::formatted(1, NodeId(1), Membership::from_voters(config.voters.clone()));
        let start = Now { mono: MonoTime(0), wall: WallTime(0) };
        let now = Now { mono: start.mono + TimeDelta::from_millis(400), ..start };
        config.validate()?;
        let node = Executor::recover(&config, NodeId(1), image, Tally::default(), 7, start);

        // Elect the node, and then add the observers.
        let inputs = VecDeque::from([Input::DeadlineReached]);
        let mut harness =
            Self { node, inputs, delayed_replies: Vec::new(), now, reply_interval: 1, sent_to_observers: 0 };
        harness.process_inputs();
        if observers > 0 {
            let observe = (VOTERS + 1..=VOTERS + observers).map(NodeId).collect();
            harness
                .inputs
                .push_back(Input::Reconfigure(Box::new(MembershipChange { observe, ..MembershipChange::default() })));
            harness.process_inputs();
        }
        ensure!(harness.node.protocol().role() == Role::Leader, "the node leads");
        harness.reply_interval = reply_interval;
        harness.sent_to_observers = 0;
        Ok(harness)
    }

    /// Steps the leader until no input is left, and returns the elapsed time.
    fn process_inputs(&mut self) -> Duration {
        let start = Instant::now();
        while let Some(input) = self.inputs.pop_front() {
            let route = |output| {
                let Output::Send(to, message) = output else { return };
                let Some(reply) = accepting_reply(message) else { return };
                let input = Input::Receive { from: to, message: reply };
                let is_observer = to.0 > VOTERS;
                if is_observer {
                    self.sent_to_observers += 1;
                }
                if is_observer && self.reply_interval > 1 {
                    self.delayed_replies.push(input)
                } else {
                    self.inputs.push_back(input)
                }
            };
            self.node.step(self.now, input, route).expect("the leader does not stop");
        }
        start.elapsed()
    }

    /// Returns the nanoseconds per command, and the number of appends sent to observers per command.
    fn take_sample(&mut self, batch: usize) -> (f64, f64) {
        let mut elapsed = Duration::ZERO;
        let sent_before = self.sent_to_observers;
        let payload = Bytes::from_static(&[7; 16]);
        for round in 0..COMMANDS / batch {
            let proposal = |number| Proposal::new(ClientId(0), RequestNumber(number), payload.clone());
            if round % self.reply_interval == 0 {
                self.inputs.extend(self.delayed_replies.drain(..));
            }
            self.inputs.push_back(Input::Propose((1..=batch as u64).map(proposal).collect()));
            elapsed += self.process_inputs();
        }
        let appends = (self.sent_to_observers - sent_before) as f64 / COMMANDS as f64;
        (elapsed.as_nanos() as f64 / COMMANDS as f64, appends)
    }
}

/// The reply of a peer that grants every vote and accepts every append.
fn accepting_reply(message: Message) -> Option<Message> {
    match message {
        Message::PreVote(request) => {
            Some(Message::PreVoteReply(RequestVoteReply { term: request.term, vote_granted: true }))
        }
        Message::RequestVote(request) => {
            Some(Message::RequestVoteReply(RequestVoteReply { term: request.term, vote_granted: true }))
        }
        Message::AppendEntries(append) => {
            let last_index = append.entries.last().map_or(append.prev_log_index, |entry| entry.index);
            let outcome = AppendOutcome::Matched(last_index);
            Some(Message::AppendEntriesReply(AppendEntriesReply {
                term: append.term,
                outcome,
                round: append.round,
                promise: TimeDelta(0),
            }))
        }
        Message::PreVoteReply(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshot(_)
        | Message::InstallSnapshotReply(_)
        | Message::ReadIndex(_)
        | Message::ReadIndexReply(_)
        | Message::FeedEdge(_)
        | Message::Relay(_)
        | Message::Relayed(_)
        | Message::TimeoutNow(_) => None,
    }
}

fn main() -> Result<()> {
    println!("a leader's nanoseconds a command of 16 bytes, three voters (and appends to observers a command)");
    println!("{:>10} {:>6} {:>20} {:>20}", "observers", "batch", "answers at once", "every 16 rounds");
    for batch in [1, 64] {
        for observers in [0, 10, 50, 200] {
            let mut line = format!("{observers:>10} {batch:>6}");
            for reply_interval in [1, SLOW_REPLY_INTERVAL] {
                let mut best_nanos = f64::INFINITY;
                let mut best_appends = 0.0;
                for _ in 0..SAMPLES {
                    let (nanos, appends) = LeaderHarness::new(observers, reply_interval)?.take_sample(batch);
                    if nanos < best_nanos {
                        best_nanos = nanos;
                        best_appends = appends;
                    }
                }
                line += &format!(" {best_nanos:>11.0} ({best_appends:>6.2})");
            }
            println!("{line}");
        }
    }
    Ok(())
}
