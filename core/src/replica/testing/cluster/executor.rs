//! What the world does for a replica: sends, disks, machines, clocks.

use super::{Cluster, Happening, Subject};
use crate::crypto::{Hash256, Verified};
use crate::event::Event;
use crate::executor::Output;
use crate::executor::testing::Task;
use crate::protocol::{Effect, Effects, Input};
use crate::types::{LogIndex, Mono, NodeId};

impl<S: Subject> Cluster<S> {
    pub(crate) fn step(&mut self, node: NodeId, input: Input<S::Message>) {
        let Some(skew) =
            self.nodes.get(&node).filter(|node| !node.test.is_down && node.broken.is_none()).map(|n| n.test.skew)
        else {
            return;
        };
        let now = self.clock(skew);
        let out = self.nodes.get_mut(&node).expect("a member").step(now, input);
        self.take(node, out);
    }

    /// Carries out what a replica has asked for.
    pub(crate) fn take(&mut self, node: NodeId, mut out: Effects<S::Message, S::Hard, S::Event>) {
        for effect in out.drain() {
            self.carry_out(node, effect);
        }
        self.plan_wake(node);
    }

    fn carry_out(&mut self, node: NodeId, effect: Effect<S::Message, S::Hard, S::Event>) {
        if let Effect::Apply { from, through } = effect {
            self.check_applied(node, from, through);
        }
        let member = self.nodes.get_mut(&node).expect("a member");
        if let Effect::Restore { index } = effect
            && self.takes_any_snapshot
            && let Some(snapshot) = member.image.snapshot.clone()
            && member.machine.restore(&snapshot.data).is_err()
        {
            member.applied = index;
            return self.report(node, Input::Applied { through: index, results: Vec::new() });
        }
        match member.execute(effect) {
            Some(Task::Emit(output)) => self.emit(node, output),
            Some(Task::Sync(ticket)) => {
                let is_spared = self.slow_after_first_write && ticket.sequence == 1;
                let incarnation = member.image.incarnation;
                let delay = self.network.sync.0 + self.rng.below(self.network.sync.1 - self.network.sync.0);
                let delay = if self.slow.contains(&node) && !is_spared { 10_000_000 } else { delay };
                self.after(delay, Happening::Synced { node, incarnation });
            }
            Some(Task::Report(report)) => {
                self.report(node, report);
                self.report_convictions(node);
            }
            None => {}
        }
    }

    fn emit(&mut self, node: NodeId, output: Output<S>) {
        match output {
            Output::Send(to, message) => self.leaves(node, to, message),
            Output::Answer(client, number, outcome) => self.answer(client, number, outcome),
            Output::Note(event) => {
                let event = event.into();
                let kind = match &event {
                    Event::Pbft(event) => format!("{event:?}"),
                    Event::Rounds(event) => format!("{event:?}"),
                    event => format!("{event:?}"),
                };
                self.seen.insert(kind.split([' ', '{']).next().unwrap_or_default().to_owned());
                self.nodes.get_mut(&node).expect("a member").test.events.push(event);
            }
            Output::Operator(_) => {}
        }
    }

    pub(super) fn report(&mut self, node: NodeId, input: Input<S::Message>) {
        let delay = 10 + self.rng.below(400);
        let member = self.nodes.get_mut(&node).expect("a member");
        member.test.reported_at = (self.now + delay).max(member.test.reported_at + 1);
        let (at, incarnation) = (member.test.reported_at - self.now, member.image.incarnation);
        self.after(at, Happening::Reports { node, incarnation, input: Box::new(input) });
    }

    pub(super) fn report_convictions(&mut self, node: NodeId) {
        if let Some(report) = self.nodes.get_mut(&node).expect("a member").convictions() {
            self.report(node, report);
        }
    }

    /// Honest replicas apply the same entries, in order.
    fn check_applied(&mut self, node: NodeId, from: LogIndex, through: LogIndex) {
        let applied = &mut self.nodes.get_mut(&node).expect("a member").applied;
        if std::mem::replace(applied, from.previous()).next() != from {
            self.contradictions.push(format!("{node} applied {from} out of order"));
        }
        if self.liars.contains(&node) {
            return;
        }
        for entry in self.nodes[&node].image.entries(from, through) {
            let seen = (entry.term, Hash256::of(&postcard::to_allocvec(entry).expect("an entry")));
            self.ordered.entry(entry.index).or_insert((entry.client.0, entry.number.0));
            if *self.applied.entry(entry.index).or_insert(seen) != seen {
                self.contradictions.push(format!("{node} applied something else at {}", entry.index));
            }
        }
    }

    /// A message leaves: what it promises is durable.
    fn leaves(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        self.sent += 1;
        if let Some((about, what)) = S::says(&message)
            && !S::is_relayed(&message, from, &self.settings.voters)
        {
            let known = *self.said.entry((from, about)).or_insert(what);
            if known != what && !self.liars.contains(&from) {
                self.contradictions.push(format!("{from} said two things: {message:?}"));
            }
        }
        let messages = match self.tamper.take() {
            Some(mut tamper) => {
                let messages = tamper(from, to, message);
                self.tamper = Some(tamper);
                messages
            }
            None => vec![message],
        };
        for message in messages {
            self.post(from, to, message);
        }
    }

    pub(crate) fn post(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        let copies = 1 + u64::from(self.rng.chance_ppm(self.network.twice_ppm));
        for _ in 0..copies {
            let lost = self.rng.chance_ppm(self.network.loss_ppm) || self.cut.contains(&(from, to));
            let delay = self.network.delay.0 + self.rng.below(self.network.delay.1 - self.network.delay.0);
            if !lost {
                self.after(delay, Happening::Arrives { from, to, message: message.clone() });
            }
        }
    }

    fn sync_one(&mut self, node: NodeId) {
        let Some((ticket, released)) = self.nodes.get_mut(&node).expect("a member").sync() else { return };
        released.into_iter().for_each(|send| self.emit(node, send));
        self.step(node, Input::Written(ticket));
    }

    pub(crate) fn deliver(&mut self, from: NodeId, to: NodeId, message: S::Message) {
        let Some(member) = self.nodes.get_mut(&to).filter(|node| !node.test.is_down) else { return };
        let mut claims = Vec::new();
        member.protocol.claims(from, &message, &mut claims);
        match member.test.verified.get_or_insert_with(|| Verified::new(4_096)).check(&*self.verifier, &claims) {
            Ok(()) => self.step(to, Input::Receive { from, message }),
            Err(_) => self.step(to, Input::Forged { from }),
        }
    }

    /// Lets one thing happen.
    pub(crate) fn tick(&mut self) {
        let Some(((at, _), happening)) = self.queue.pop_first() else { return };
        self.now = at;
        match happening {
            Happening::Arrives { from, to, message } => self.deliver(from, to, message),
            Happening::Synced { node, incarnation } => {
                if self.nodes[&node].image.incarnation == incarnation && !self.nodes[&node].test.is_down {
                    self.sync_one(node);
                }
            }
            Happening::Reports { node, incarnation, input } => {
                if self.nodes[&node].image.incarnation == incarnation {
                    self.step(node, *input);
                }
            }
            Happening::Wakes { node } => {
                let now = Mono(self.now);
                if self.nodes[&node].protocol.next_deadline().is_some_and(|deadline| deadline <= now) {
                    self.step(node, Input::DeadlineReached);
                }
            }
            Happening::Retries { client, number } => self.retry(client, number),
            Happening::Restarts { node } => self.restart(node.0),
        }
    }
}
