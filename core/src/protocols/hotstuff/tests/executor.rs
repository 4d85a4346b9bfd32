//! The executor of the small world: effects become messages, writes and answers, as the contract says.

use std::sync::Arc;

use super::super::{Event, HardState, HotStuff, Message};
use super::cluster::{Happening, World, ms};
use crate::executor::Output;
use crate::executor::testing::Task;
use crate::protocol::{Effect, Input, Outcome, Protocol as _};
use crate::quorum;
use crate::replica::Note;
use crate::replica::epoch::Epochs;
use crate::replica::testing::CLUSTER;
use crate::rules::Switches;
use crate::types::{ClientId, NodeId, RequestNumber, Span};

impl World {
    /// Hands a message over, as an executor does: its signatures are verified first.
    pub(super) fn deliver(&mut self, from: NodeId, to: NodeId, message: Message) {
        let Some(member) = self.nodes.get(&to) else { return };
        let mut claims = Vec::new();
        member.protocol.claims(from, &message, &mut claims);
        if self.ring.verify(&claims).is_ok() {
            self.step(to, Input::Receive { from, message });
        } else {
            self.forged += 1;
            self.step(to, Input::Forged { from });
        }
    }

    pub(super) fn step(&mut self, node: NodeId, input: Input<Message>) {
        let now = self.clock();
        let Some(member) = self.nodes.get_mut(&node) else { return };
        if member.broken.is_some() {
            return;
        }
        let mut effects = member.step(now, input);
        self.depth += 1;
        for effect in effects.drain() {
            self.carry_out(node, effect);
        }
        self.depth -= 1;
        if let Some(report) = self.nodes.get_mut(&node).and_then(|member| member.convictions()) {
            self.step(node, report);
        }
        while self.depth == 0
            && let Some((node, input)) = self.taken.pop_front()
        {
            self.step(node, input);
        }
        self.plan_wake(node);
        if let Some((doomed, steps)) = &mut self.crash_after
            && *doomed == node
        {
            *steps = steps.saturating_sub(1);
            if *steps == 0 {
                self.crash_after = None;
                self.crash(node);
                self.start_in(node, ms(5));
            }
        }
    }

    /// Starts a node that is down, a little later.
    pub(super) fn start_in(&mut self, node: NodeId, after: Span) {
        self.plan(after, Happening::Start { node });
    }

    /// What leaves a replica must not contradict what left it before, also before a crash.
    fn watch(&mut self, from: NodeId, epoch: u64, message: &Message) {
        let (is_vote, view, block) = match message {
            Message::Vote(vote) => (true, vote.view, vote.block),
            Message::Proposal(proposal) => (false, proposal.block.view(), proposal.block.hash()),
            Message::Later { epoch, message } => return self.watch(from, *epoch, message),
            Message::Timeout(timeout) => {
                let last = self.given_up.entry((from, epoch)).or_default();
                *last = timeout.view.max(*last);
                return;
            }
            _ => return,
        };
        let before = *self.promised.entry((from, epoch, is_vote, view)).or_insert(block);
        let late = is_vote && self.given_up.get(&(from, epoch)).is_some_and(|given_up| view <= *given_up);
        if before != block || late {
            self.perjury = Some(format!("{from} in {view}: {message:?}"));
        }
    }

    fn carry_out(&mut self, node: NodeId, effect: Effect<Message, HardState, Note<Event>>) {
        let disk = self.rng.span(self.weather.disk);
        let Some(member) = self.nodes.get_mut(&node) else { return };
        if let Effect::Apply { from, through } = effect {
            for entry in member.image.entries(from, through) {
                let first = self.agreed.entry(entry.index).or_insert_with(|| Arc::clone(entry));
                if first != entry {
                    self.disagreement = Some(format!("{node} applied {entry:?}, another one {first:?}"));
                }
            }
        }
        if let Effect::Snapshot { index } = effect {
            assert_eq!(member.applied, index, "a snapshot holds what is applied");
        }
        let incarnation = member.image.incarnation;
        match member.execute(effect) {
            Some(Task::Emit(output)) => self.emit(node, output),
            Some(Task::Sync(_)) => self.plan(disk, Happening::Written { node, incarnation }),
            Some(Task::Report(report @ Input::SnapshotTaken { .. })) => self.taken.push_back((node, report)),
            Some(Task::Report(report)) => self.step(node, report),
            None => {}
        }
    }

    fn emit(&mut self, node: NodeId, output: Output<Epochs<HotStuff<Switches>>>) {
        let Some(member) = self.nodes.get_mut(&node) else { return };
        match output {
            Output::Send(to, message) => self.send(node, to, message),
            Output::Answer(client, number, outcome) => self.answered(client, number, outcome),
            Output::Note(Note::Own(event)) => member.test.events.push(event),
            Output::Note(Note::Epoch(event)) => member.test.of_epochs.push(event),
            Output::Note(_) | Output::Operator(_) => {}
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        self.watch(from, 0, &message);
        for message in self.lie(from, to, message) {
            self.carry(from, to, message);
        }
    }

    fn carry(&mut self, from: NodeId, to: NodeId, message: Message) {
        if self.keep_sent {
            self.sent.push((from, to, message.clone()));
        }
        let said = match &message {
            Message::Later { message, .. } => &**message,
            message => message,
        };
        let (is_vote, is_chunk) = (matches!(said, Message::Vote(_)), matches!(said, Message::Chunk(_)));
        let lost = self.rng.chance_ppm(self.weather.loss_ppm)
            || self.cut.contains(&(from, to))
            || (is_chunk && self.drop_chunks)
            || (matches!(message, Message::Epoch(_)) && self.drop_words)
            || (is_vote && self.cut_votes == Some((from, to)));
        let after = self.rng.span(self.weather.delay);
        if !lost {
            self.plan(after, Happening::Message { from, to, message });
        }
    }

    /// Makes the oldest pending write of a node durable.
    pub(super) fn sync_one(&mut self, node: NodeId) {
        let Some((ticket, released)) = self.nodes.get_mut(&node).and_then(|member| member.sync()) else { return };
        released.into_iter().for_each(|send| self.emit(node, send));
        self.step(node, Input::Written(ticket));
    }

    fn answered(&mut self, client: ClientId, number: RequestNumber, outcome: Outcome) {
        let Outcome::Replied(reply) = outcome else { return };
        let key = (client.0, number.0);
        let Some((_, replies, asked)) = self.pending.get_mut(&key) else { return };
        self.ring.verify(&[reply.claim(CLUSTER)]).expect("replicas sign what they answer");
        let needed = quorum::one_honest(self.config.voters.len() as u32);
        if replies.take(*reply, needed).is_some() {
            self.told.insert(key, (*asked, self.now));
            self.pending.remove(&key);
        }
    }
}
