//! Decides whether the evaluations of one step agree with its input, its messages, its writes and the replica's state.

use quorumscope_core::event::Event as AnyEvent;
use quorumscope_core::protocol::{Evaluation, Operand, Outcome, RuleOutcome};
use quorumscope_core::protocols::pbft::{
    Event, HardSlot, HardState, IgnoreReason, Message, NewView, NewViewRejection, PrePrepareRejection, ReplicaStatus,
    SlotStatus, Value, ViewChangeReason, VoteTarget,
};
use quorumscope_core::quorum::{byzantine_quorum, one_honest};
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Detail};
use quorumscope_core::replica::evidence;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{NodeId, Sequence, Term};
use quorumscope_lab::state::NodeView;

use crate::protocols::paper_tests::Step;

/// The rules whose failure drops a message, with an event that says so.
const DROPPING_RULES: [&str; 28] = [
    "filter.sender",
    "filter.limits",
    "filter.needed",
    "filter.proof",
    "message.signature",
    "relayed.primary",
    "pre-prepare.view",
    "pre-prepare.watermarks",
    "pre-prepare.batch",
    "pre-prepare.digest",
    "pre-prepare.new",
    "accept.committed",
    "accept.timestamp",
    "prepare.view",
    "prepare.watermarks",
    "prepare.needed",
    "commit.watermarks",
    "commit.needed",
    "checkpoint.newer",
    "checkpoint.window",
    "checkpoint.due",
    "view-change.view",
    "view-change.valid",
    "new-view.view",
    "new-view.quorum",
    "new-view.valid",
    "new-view.follows",
    "evidence.offence",
];

macro_rules! operands {
    ($($value:expr),*) => { vec![$(Operand::from($value)),*] };
}

macro_rules! has_event {
    ($pbft_step:expr, $event:pat) => {
        $pbft_step.step.events().any(|event| matches!(event, AnyEvent::Pbft($event)))
    };
}

/// Something that the replica did, as the rule that must allow it and that rule's first operands.
#[derive(Debug)]
struct Action {
    rule: &'static str,
    operands: Vec<Operand>,
    /// A retransmission needs no rule.
    may_be_repeated: bool,
}

/// A step in PBFT's types.
struct PbftStep<'a> {
    step: &'a Step<'a>,
    input: Option<&'a Message>,
    before: &'a ReplicaStatus,
    after: &'a ReplicaStatus,
    actions: Vec<Action>,
}

pub(super) fn judge(step: &Step<'_>) -> Result<(), String> {
    // A replica that is down or has halted has no state to compare with.
    let has_halted = step.effects.iter().any(|record| matches!(record.body, Body::Halted { .. }));
    let Some(before) = pbft_status(step.before) else { return Ok(()) };
    let Some(after) = pbft_status(step.after) else { return Ok(()) };
    if has_halted {
        return Ok(());
    }
    let input = step.message.map(|(_, message)| pbft_message(message));
    let mut pbft_step = PbftStep { step, input, before, after, actions: Vec::new() };
    pbft_step.collect_message_actions();
    pbft_step.collect_write_actions();
    pbft_step.collect_state_change_actions();

    for evaluation in &step.first.evaluations {
        let is_allowed = evaluation.outcome != RuleOutcome::Failed;
        if is_allowed != pbft_step.should_allow(evaluation) || !pbft_step.has_correct_operands(evaluation) {
            return Err(format!("`{evaluation}` disagrees with the step"));
        }
    }
    for action in &pbft_step.actions {
        if !action.may_be_repeated && !pbft_step.is_allowed_with(action.rule, &action.operands) {
            return Err(format!("no rule allows {action:?}"));
        }
    }
    pbft_step.check_input()
}

impl PbftStep<'_> {
    /// The distance between the watermarks.
    fn window(&self) -> u64 {
        self.step.scenario.settings.pbft.window.into()
    }

    fn is_in_window(&self, status: &ReplicaStatus, sequence: u64) -> bool {
        status.stable.0 < sequence && sequence <= status.stable.0 + self.window()
    }

    fn require_rule(&mut self, rule: &'static str, operands: Vec<Operand>) {
        self.actions.push(Action { rule, operands, may_be_repeated: false });
    }

    fn collect_message_actions(&mut self) {
        let is_response = matches!(self.input, Some(Message::StatusReport(_)));
        let is_poll =
            self.step.sent_messages().any(|(_, message, _)| matches!(pbft_message(message), Message::StatusReport(_)));
        for (_, message, _) in self.step.sent_messages() {
            let mut require_rule =
                |rule, operands, may_be_repeated| self.actions.push(Action { rule, operands, may_be_repeated });
            match pbft_message(message) {
                Message::Requests(relayed) => {
                    for bundle in &relayed.bundles {
                        require_rule(
                            "request.relay",
                            operands![bundle.proposals()[0].number.0, self.after.primary],
                            is_poll,
                        );
                    }
                }
                Message::PrePrepare(pre_prepare) => {
                    require_rule("order.assign", target_operands(pre_prepare.target()), is_response)
                }
                Message::Prepare(vote) => require_rule("accept.prepare", target_operands(vote.subject), is_response),
                Message::Commit(vote) => require_rule("prepared.commit", target_operands(vote.subject), is_response),
                Message::Checkpoint(vote) => {
                    let (checkpoint, _) = &**vote;
                    require_rule("snapshot.send", operands![checkpoint.sequence, checkpoint.snapshot], is_response)
                }
                Message::ViewChange(change) => {
                    let is_retransmission = change.view == self.before.view;
                    require_rule(
                        "leave.prepared",
                        operands![change.view, change.low(), change.prepared.len()],
                        is_retransmission,
                    );
                    require_rule("leave.view", operands![], is_retransmission);
                }
                Message::NewView(new_view) => {
                    require_rule("announce.quorum", operands![new_view.view], is_response);
                    require_rule("announce.send", operands![new_view.view, new_view.pre_prepares.len()], is_response);
                }
                Message::StatusReport(report) => require_rule("catch-up.poll", operands![report.executed], false),
                Message::Committed(_)
                | Message::Stable(_)
                | Message::FetchValues(_)
                | Message::Body(..)
                | Message::FetchChunk(_)
                | Message::Chunk(_)
                | Message::Evidence(_)
                | Message::Probe(_)
                | Message::Complaint(_)
                | Message::Later { .. }
                | Message::Epoch(_) => {}
            }
        }
        if !self.replied_numbers().is_empty() && !self.step.has_failed("request.new") {
            self.require_rule("reply.send", operands![self.after.view]);
        }
    }

    fn collect_write_actions(&mut self) {
        for write in self.step.writes().filter_map(|write| hard_state(write.hard.as_ref())) {
            if write.stable.is_some() {
                let low = write.low_watermark();
                self.require_rule("garbage.discard", operands![low, low.0 + self.window()]);
                if write.new_view.is_some() {
                    self.require_rule("enter.checkpoint", operands![low, self.before.stable]);
                } else if !matches!(self.input, Some(Message::Stable(_))) {
                    self.require_rule("stable.quorum", operands![low]);
                }
            }
            if let Some(new_view) = &write.new_view {
                self.require_rule("enter.view", operands![new_view.view, self.after.primary]);
                self.require_rule("plan.range", operands![new_view_low_watermark(new_view)]);
            }
            for (sequence, slot) in &write.slots {
                if let Some((subject, _)) = slot.accepted
                    && self.stored_pre_prepare(sequence.0) == Some(subject)
                {
                    self.require_rule("accept.log", target_operands(subject));
                }
                if let Some(prepared) = &slot.prepared {
                    self.require_rule("prepared.pre-prepare", target_operands(prepared.subject));
                    self.require_rule("prepared.quorum", operands![*sequence]);
                }
                if let Some(proof) = &slot.committed {
                    self.require_rule("execute.run", operands![*sequence, proof.subject.hash]);
                }
            }
        }
    }

    fn collect_state_change_actions(&mut self) {
        for slot in &self.after.slots {
            let is_new = slot.committed && !is_committed(self.before, slot.sequence.0);
            if is_new && !self.is_allowed_with("catch-up.commit", &[slot.sequence.into()]) {
                self.require_rule("committed.quorum", operands![slot.sequence]);
            }
        }
        for event in self.step.events() {
            if let AnyEvent::Pbft(Event::RequestTimerSet { timeout, attempts }) = event {
                self.require_rule("timer.start", operands![timeout.0 / 1_000, *attempts]);
            }
            if let AnyEvent::Pbft(Event::TimedOut { view, .. }) = event {
                self.require_rule("timeout.expired", operands![*view]);
            }
            if let AnyEvent::Pbft(Event::ViewChangeBegan { from, to, reason }) = *event {
                match reason {
                    ViewChangeReason::OthersLeft { others } => self.require_rule("join.others", operands![to, others]),
                    ViewChangeReason::Complaints { complaints } => {
                        self.require_rule("complaint.quorum", operands![from, complaints])
                    }
                    ViewChangeReason::RequestWaited(_) | ViewChangeReason::NewViewMissing(_) => {
                        self.require_rule("timeout.expired", operands![from]);
                    }
                }
            }
        }
    }

    /// Checks that a message is dropped exactly if a rule says so, and that otherwise a rule reports how it was
    /// handled.
    fn check_input(&self) -> Result<(), String> {
        let is_dropped = self.has_unfounded_evidence()
            || has_event!(self, Event::Ignored { .. } | Event::Forged { .. })
            || has_event!(self, Event::PrePrepareRejected { .. } | Event::NewViewRejected { .. });
        let has_failed = DROPPING_RULES.iter().any(|rule| self.step.has_failed(rule));
        if is_dropped != has_failed && !self.step.has_failed("buffer.space") {
            return Err(format!("dropped: {is_dropped}, but a dropping rule failed: {has_failed}"));
        }

        let final_rules: &[&str] = match self.input {
            Some(Message::PrePrepare(_)) => {
                &["accept.log", "buffer.early", "buffer.space", "buffer.new-view", "buffer.turn"]
            }
            Some(Message::Prepare(_)) => &["prepare.log"],
            Some(Message::Commit(_)) => &["commit.log"],
            Some(Message::Checkpoint(_)) => &["stable.quorum"],
            Some(Message::ViewChange(_)) => &["view-change.log"],
            Some(Message::NewView(_)) => &["enter.view"],
            Some(_) | None => return Ok(()),
        };
        let is_handled =
            final_rules.iter().any(|rule| self.is_reported(rule)) && self.step.is_allowed("message.signature");
        if !is_dropped && !is_handled {
            return Err("no rule says what became of the message".into());
        }
        // A pre-prepare can release a buffered one, which is then dropped.
        let is_ordering = matches!(self.input, Some(Message::PrePrepare(_) | Message::NewView(_)));
        if is_dropped && is_handled && !is_ordering && !self.step.has_failed("accept.timestamp") {
            return Err("a dropped message was used".into());
        }
        Ok(())
    }

    /// Whether the rule should have passed or been waived.
    fn should_allow(&self, evaluation: &Evaluation) -> bool {
        let Self { step, before, after, .. } = *self;
        let operands = &evaluation.operands;
        // Most rules begin with a view or a sequence number.
        let operand_at = |position| numeric_operand(evaluation, position);
        let is_off = |switch| step.scenario.rules_off.contains(&switch);
        let was_changing = hard_state(step.before.hard.as_ref()).is_some_and(|hard| hard.changing);
        let is_malformed = || has_event!(self, Event::Ignored { reason: IgnoreReason::Malformed, .. });
        let has_bad_proof = || has_event!(self, Event::NewViewRejected { reason: NewViewRejection::ViewChanges, .. });
        let is_accepted =
            |sequence| self.stored_pre_prepare(sequence).is_some_and(|accepted| Some(accepted) == self.input_target());
        let is_counted = |event: &AnyEvent| {
            let AnyEvent::Pbft(Event::ViewChangeCounted { from, view, .. }) = event else { return false };
            operands![*from, *view] == *operands
        };
        let has_acted =
            self.actions.iter().any(|action| action.rule == evaluation.rule && operands.starts_with(&action.operands));

        match &*evaluation.rule {
            "message.signature" => !has_event!(self, Event::Forged { .. }),
            "filter.limits" | "filter.needed" => !has_event!(self, Event::Ignored { .. }),
            "filter.proof" | "view-change.valid" => !is_malformed(),
            "evidence.offence" => !self.has_unfounded_evidence(),

            "request.new" => !self.replied_numbers().contains(&operand_at(0)),
            "request.reply-pending" => after.waiting > before.waiting,
            "request.primary" | "relayed.primary" => after.primary == Some(step.node),
            "relayed.queue" => {
                let queued =
                    step.evaluations_of("relayed.queue").filter(|queue| queue.outcome == RuleOutcome::Passed).count();
                let is_queue_consistent =
                    before.waiting + queued as u64 == after.waiting || self.is_reported("request.new");
                is_queue_consistent == (evaluation.outcome == RuleOutcome::Passed)
            }
            "backlog.watermark" => operand_at(0) <= after.stable.0 + self.window(),
            "backlog.pipeline" => self.is_allowed_with("order.assign", &[after.view.into(), operand_at(0).into()]),

            "pre-prepare.view" | "prepare.view" | "commit.view" => operand_at(0) == before.view.0,
            "pre-prepare.watermarks" | "prepare.watermarks" | "commit.watermarks" | "checkpoint.window" => {
                self.is_in_window(before, operand_at(0))
            }
            "pre-prepare.batch" | "accept.timestamp" => is_accepted(operand_at(0)),
            "pre-prepare.digest" => {
                !has_event!(self, Event::PrePrepareRejected { reason: PrePrepareRejection::OtherDigest { .. }, .. })
            }
            "pre-prepare.new" => !is_accepted(operand_at(0)),
            "buffer.early" => operand_at(0) <= before.view.0 && operand_at(1) <= before.stable.0 + self.window(),
            "buffer.space" | "buffer.turn" => is_accepted(operand_at(0)),
            "buffer.new-view" => !was_changing,
            "accept.committed" => !is_committed(before, operand_at(0)) || operands[1] == operands[2],
            "accept.log" => self.stored_pre_prepare(operand_at(1)).map(target_operands).as_ref() == Some(operands),
            "prepare.needed" => !find_slot(before, operand_at(0)).is_some_and(|slot| slot.prepared),
            "commit.needed" => !is_committed(before, operand_at(0)),
            "prepare.log" => self.is_vote_logged(evaluation, |slot| &slot.prepares),
            "commit.log" => self.is_vote_logged(evaluation, |slot| &slot.commits),
            "match.digest" => is_off(Rule::PbftVotesMatchDigest) || is_accepted(operand_at(1)),
            "prepared.pre-prepare" => {
                self.stored_pre_prepare(operand_at(1)).map(target_operands).as_ref() == Some(operands)
            }
            // A replica that accepts a second digest forgets its certificate, although that stays on disk.
            "committed.prepared" if is_off(Rule::PbftOneDigestPerSlot) => {
                step.evaluations_of("committed.quorum").any(|quorum| quorum.operands.first() == operands.first())
            }
            "committed.prepared" => self.stored_slot(operand_at(0)).is_some_and(|slot| {
                let has_pre_prepare = slot.accepted.is_some_and(|(subject, _)| subject.view == after.view);
                slot.prepared.is_some() || (has_pre_prepare && is_off(Rule::PbftCommitAfterPrepared))
            }),
            "committed.order" => after.executed.0 >= operand_at(0) && operands[1] == Operand::Absent,
            "catch-up.commit" => is_committed(after, operand_at(0)),
            "execute.run" => before.executed.0 < operand_at(0) && operand_at(0) <= after.executed.0,

            "checkpoint.newer" => operand_at(0) > before.stable.0,
            "checkpoint.due" => operand_at(0).is_multiple_of(step.scenario.settings.pbft.checkpoint_interval.into()),

            "timeout.expired" => step.before.status.timer.is_some_and(|timer| timer.deadline <= step.first.mono),
            // A primary can start its timer in the step in which it enters its view, or leaves it.
            "timer.primary" => {
                [before.primary, after.primary].contains(&Some(step.node)) && self.is_reported("timer.start")
            }
            "timeout.primary" => before.primary == Some(step.node) && step.is_allowed("timeout.expired"),
            "progress.awaited" => {
                self.is_reported("timer.start") || after.waiting == 0 || after.executed < after.stable
            }
            "view-change.view" | "new-view.view" => {
                operand_at(0) > before.view.0 || (operand_at(0) == before.view.0 && was_changing)
            }
            "view-change.log" => step.events().any(is_counted),
            "wait.quorum" => {
                let tolerated_shortfall = if is_off(Rule::PbftQuorum) { 1 } else { 0 };
                self.is_reported("timer.start") && operand_at(1) + tolerated_shortfall >= operand_at(2)
            }
            "join.others" if is_off(Rule::PbftJoinViewChange) => !has_acted && operand_at(1) >= operand_at(2),
            "new-view.quorum" => !has_bad_proof() || step.has_failed("new-view.valid"),
            "new-view.valid" => !has_bad_proof(),
            "new-view.follows" => self.actions.iter().any(|action| action.rule == "enter.view"),
            "plan.range" | "plan.prepared" | "plan.null" => self.is_new_view_step_correct(evaluation),
            "redo.watermarks" => self.is_in_window(after, operand_at(0)),
            "redo.once" => operand_at(0) > before.executed.0,
            "redo.request" => self.stored_pre_prepare(operand_at(0)).is_some(),

            // Each remaining rule stands for a message, a write or a change of state.
            _ => has_acted,
        }
    }

    /// Whether the operands are those of the input and of the replica's state.
    fn has_correct_operands(&self, evaluation: &Evaluation) -> bool {
        let voter_count = self.step.scenario.nodes.len() as u32;
        let quorum = byzantine_quorum(voter_count);
        let has_tally_at = |position: usize, needed: u32| {
            let count = numeric_operand(evaluation, position);
            let is_enough = count >= u64::from(needed);
            let named_nodes = evaluation.operands.iter().filter(|operand| matches!(operand, Operand::Node(_)));
            numeric_operand(evaluation, position + 1) == u64::from(needed)
                && named_nodes.count() as u64 >= count
                && (evaluation.outcome == is_enough.into() || evaluation.outcome == RuleOutcome::Waived)
        };

        let low_watermark = self.before.stable.0;
        let view = self.input_target().map(|subject| subject.view);
        let sequence = self.input_target().map(|subject| subject.sequence);
        let digest = self.input_target().map(|subject| subject.hash);
        let expected = match &*evaluation.rule {
            "prepared.quorum" => return has_tally_at(2, quorum) && self.are_signers_listed(evaluation),
            "committed.quorum" | "wait.quorum" | "announce.quorum" => return has_tally_at(1, quorum),
            "stable.quorum" => return has_tally_at(2, quorum),
            "new-view.quorum" => return has_tally_at(0, quorum),
            "join.others" => return has_tally_at(1, one_honest(voter_count)),
            "pre-prepare.view" | "prepare.view" | "commit.view" => operands![view, self.before.view],
            "pre-prepare.watermarks" | "prepare.watermarks" | "commit.watermarks" => {
                operands![sequence, low_watermark, low_watermark + self.window()]
            }
            "pre-prepare.digest" => operands![view, sequence, digest],
            "prepare.log" | "commit.log" | "match.digest" => operands![self.sender(), sequence, digest],
            "message.signature" => operands![self.sender()],
            _ => return true,
        };
        evaluation.operands.starts_with(&expected)
    }

    /// Whether `prepared.quorum` lists the signers of the certificate that it led to.
    fn are_signers_listed(&self, evaluation: &Evaluation) -> bool {
        let prepared = self.stored_slot(numeric_operand(evaluation, 0)).and_then(|slot| slot.prepared.as_ref());
        if evaluation.outcome == RuleOutcome::Failed {
            return true;
        }
        let Some(prepared) = prepared else { return false };
        prepared.certificate.voters().all(|voter| evaluation.operands.contains(&Operand::Node(voter)))
    }

    /// Whether the input has added its sender to `voters`. The status shows only the votes that can count: those of the
    /// current view for the accepted digest, and no prepare of the primary. For any other, this returns the report.
    fn is_vote_logged(&self, evaluation: &Evaluation, voters: fn(&SlotStatus) -> &Vec<NodeId>) -> bool {
        let vote = self.input_target().expect("the input is a vote");
        let sender = self.sender().expect("the input is a vote");
        let has_vote = |status| find_slot(status, vote.sequence.0).is_some_and(|slot| voters(slot).contains(&sender));
        let digest = find_slot(self.after, vote.sequence.0).and_then(|slot| slot.hash);
        let is_primarys_prepare = evaluation.rule == "prepare.log" && Some(sender) == self.after.primary;
        let is_other_digest = digest.is_some_and(|digest| digest != vote.hash);
        if vote.view != self.after.view || is_other_digest || is_primarys_prepare {
            return evaluation.outcome == RuleOutcome::Passed;
        }
        has_vote(self.after) && !has_vote(self.before)
    }

    /// Whether a step of computing O follows from V, and is part of the O that the replica has stored.
    fn is_new_view_step_correct(&self, evaluation: &Evaluation) -> bool {
        let stored = hard_state(self.step.after.hard.as_ref()).and_then(|hard| hard.new_view.as_ref());
        let new_view = if let Some(Message::NewView(received)) = self.input { Some(received) } else { stored };
        let Some(new_view) = new_view else { return false };
        let prepared = new_view.view_changes.iter().flat_map(|change| &change.prepared).map(|proof| proof.subject);
        if evaluation.rule == "plan.range" {
            let highest_prepared =
                prepared.map(|subject| subject.sequence).fold(new_view_low_watermark(new_view), Sequence::max);
            return evaluation.operands == operands![new_view_low_watermark(new_view), highest_prepared];
        }

        let sequence = Sequence(numeric_operand(evaluation, 0));
        let highest_view: Option<Term> =
            prepared.filter(|subject| subject.sequence == sequence).map(|subject| subject.view).max();
        let assigned = new_view.pre_prepares.iter().find(|assigned| assigned.sequence == sequence);
        let digest = assigned.map(|assigned| assigned.hash);
        let is_invalid =
            self.step.evaluations_of("new-view.follows").any(|follows| follows.outcome != RuleOutcome::Passed);
        if evaluation.rule == "plan.prepared" {
            return evaluation.operands[2] == highest_view.into()
                && (is_invalid || evaluation.operands[1] == digest.into());
        }
        let null_digest = if self.step.scenario.rules_off.contains(&Rule::PbftNullRequests) {
            None
        } else {
            Some(Value::null().hash())
        };
        highest_view.is_none() && (is_invalid || digest == null_digest)
    }

    fn is_allowed_with(&self, rule: &str, operands: &[Operand]) -> bool {
        self.step
            .evaluations_of(rule)
            .any(|evaluation| evaluation.outcome != RuleOutcome::Failed && evaluation.operands.starts_with(operands))
    }

    fn is_reported(&self, rule: &str) -> bool {
        self.step.evaluations_of(rule).next().is_some()
    }

    /// The numbers of the requests that got a reply. A step can both execute a batch and admit another request.
    fn replied_numbers(&self) -> Vec<u64> {
        let mut numbers = Vec::new();
        for record in self.step.effects {
            if let Body::ResponseSent { number, outcome: Outcome::Replied(_), .. } = record.body {
                numbers.push(number.0);
            }
        }
        numbers
    }

    fn has_unfounded_evidence(&self) -> bool {
        self.step.events().any(|event| matches!(event, AnyEvent::Evidence(evidence::Event::Unfounded { .. })))
    }

    fn sender(&self) -> Option<NodeId> {
        self.step.message.map(|(from, _)| from)
    }

    /// The v, n and d of the input, if it belongs to one of the three phases.
    fn input_target(&self) -> Option<VoteTarget> {
        match self.input? {
            Message::PrePrepare(pre_prepare) => Some(pre_prepare.target()),
            Message::Prepare(vote) | Message::Commit(vote) => Some(vote.subject),
            _ => None,
        }
    }

    /// The slot as the replica has written it by the end of the step.
    fn stored_slot(&self, sequence: u64) -> Option<&HardSlot> {
        hard_state(self.step.after.hard.as_ref())?
            .slots
            .iter()
            .find(|(slot_sequence, _)| slot_sequence.0 == sequence)
            .map(|(_, slot)| slot)
    }

    /// The stored pre-prepare, if its request is stored too.
    fn stored_pre_prepare(&self, sequence: u64) -> Option<VoteTarget> {
        let slot = self.stored_slot(sequence)?;
        let (subject, _) = slot.accepted?;
        slot.value(subject.hash)?;
        Some(subject)
    }
}

fn pbft_message(message: &AnyMessage) -> &Message {
    let AnyMessage::Pbft(message) = message else { panic!("{message:?} is not PBFT's") };
    message
}

fn pbft_status(node: &NodeView) -> Option<&ReplicaStatus> {
    let Detail::Pbft(status) = node.status.detail.as_deref()? else { return None };
    Some(status)
}

fn hard_state(hard: Option<&AnyHard>) -> Option<&HardState> {
    let AnyHard::Pbft(hard) = hard? else { return None };
    Some(hard)
}

fn find_slot(status: &ReplicaStatus, sequence: u64) -> Option<&SlotStatus> {
    status.slots.iter().find(|slot| slot.sequence.0 == sequence)
}

fn is_committed(status: &ReplicaStatus, sequence: u64) -> bool {
    sequence <= status.stable.0 || find_slot(status, sequence).is_some_and(|slot| slot.committed)
}

fn new_view_low_watermark(new_view: &NewView) -> Sequence {
    new_view.view_changes.iter().map(|change| change.low()).max().unwrap_or_default()
}

fn target_operands(subject: VoteTarget) -> Vec<Operand> {
    operands![subject.view, subject.sequence, subject.hash]
}

fn numeric_operand(evaluation: &Evaluation, position: usize) -> u64 {
    let Operand::Number(number) = evaluation.operands[position] else { panic!("`{evaluation}` lacks a number") };
    number
}
