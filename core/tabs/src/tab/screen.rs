//! The UI state of a tab, which shows only what its own node knows.

use std::collections::VecDeque;

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Timer, TimerKind};
use quorumscope_core::replica::epoch::change;
use quorumscope_core::replica::evidence::submission;
use quorumscope_core::types::{LogIndex, NodeId, TimeDelta};
use serde::Serialize;

use super::{PbftScreen, Tab, TabProtocol};
use crate::member::Member;
use crate::message::Slide;

/// The maximum number of log entries, and of message counters, on the screen.
const MAX_LINES: usize = 8;

/// The maximum number of characters shown per entry.
const MAX_LINE_CHARS: usize = 80;

/// The timeout after which the relay or the host is reported as unreachable.
const UNREACHABLE_AFTER: TimeDelta = TimeDelta::from_secs(4);

/// A problem shown to the user. Each message also suggests a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "each sentence is its documentation")]
pub enum Problem {
    #[error("The relay is not responding. Check your network; this tab keeps retrying.")]
    NoRelay,
    #[error("The host is not responding. Ask whether it is still running; this tab keeps retrying.")]
    NoHost,
    #[error("The relay does not recognize this room. Ask for a new invitation.")]
    NoRoom,
    #[error("The relay is full. This tab keeps retrying.")]
    RelayFull,
    #[error("The relay runs a different version. Reload this page.")]
    OtherVersion,
    #[error("This link is for another protocol than the cluster runs. Scan the code again, or copy the whole link.")]
    OtherProtocol,
    #[error("A newer copy of this node is running in another browser. Close this tab.")]
    Copy,
    #[error("This invitation has expired. Ask for a new one.")]
    Expired,
    #[error("The room is full. Keep this tab open until a place is free.")]
    Full,
    #[error("The room is full. Keep this tab open to follow the lesson until a place is free.")]
    ClassFull,
    #[error("The host does not know a leader yet. This tab keeps retrying.")]
    NoLeader,
    #[error("The host has removed this node. Reload this page to join as a new node.")]
    Removed,
    #[error("You have left the cluster. Reload this page to join as a new node.")]
    Left,
    #[error("This node stopped because its state is corrupt. Leave the cluster and join again.")]
    Halted,
}

impl Problem {
    /// Returns whether the problem is resolved once the relay admits the tab.
    pub(super) fn is_relay_problem(self) -> bool {
        matches!(self, Self::NoRoom | Self::RelayFull | Self::OtherVersion | Self::Copy)
    }
}

/// A tab's state after a turn.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Screen {
    /// The tab's node ID, or `None` if it has not been admitted.
    pub node: Option<NodeId>,
    /// `leader`, `follower`, `pre-candidate`, `candidate` or `learner`; `joining` until it is in its own configuration.
    /// Under PBFT: `primary`, `backup`, `client` or `joining`.
    pub role: &'static str,
    /// The current term or view.
    pub term: u64,
    /// The candidate that this node voted for in the current term.
    pub voted_for: Option<NodeId>,
    /// The current leader or primary, if known.
    pub leader: Option<NodeId>,
    /// The voters in the latest configuration, including both halves of a joint configuration.
    pub voters: Vec<NodeId>,
    /// The latest configuration. It is empty under PBFT.
    #[serde(skip)]
    pub members: Membership,
    /// The responses that the node has received as a candidate, each with whether it grants the vote.
    #[serde(skip)]
    pub votes: Vec<(NodeId, bool)>,
    /// The lowest ID of a tab. Nodes with lower IDs are native.
    pub first_tab: NodeId,
    /// The commit index.
    pub commit: u64,
    /// The election timeout's total and remaining duration, in milliseconds.
    pub timer: Option<(u64, u64)>,
    /// The last log entries, oldest first, without evidence.
    pub log: Vec<Line>,
    /// Counters for the recent kinds of messages, newest first.
    pub messages: Vec<Traffic>,
    /// The display names of this tab and the voters.
    pub names: Vec<(NodeId, String)>,
    /// The voters that the simulated partition separates from this tab.
    pub cut: Vec<NodeId>,
    /// Whether the tab has permission to write.
    pub may_write: bool,
    /// Whether the room is in classroom mode.
    pub is_class: bool,
    /// Whether the tab gave up an earlier ID because its store was rolled back.
    pub was_rolled_back: bool,
    /// The journal key of the latest start frame.
    pub start_frame: u64,
    /// The journal key of the last frame.
    pub frame: u64,
    /// The current problem and its message, if any.
    pub problem: Option<(Problem, String)>,
    /// The presenter's slide.
    pub slide: Option<Slide>,
    /// The user's choice on that slide, and whether the host has counted it.
    pub prediction: Option<(u8, bool)>,
    /// Set in a PBFT room.
    pub pbft: Option<PbftScreen>,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// A human-readable summary of the entry.
    pub text: String,
}

/// A counter for one kind of message to or from one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Traffic {
    /// Whether the messages were sent rather than received.
    pub sent: bool,
    /// The peer.
    pub peer: NodeId,
    /// A human-readable name for the kind of message.
    pub kind: &'static str,
    /// The number of messages.
    pub count: u32,
}

#[expect(private_bounds, reason = "only this crate adapts protocols to tabs")]
impl<P: TabProtocol> Tab<P> {
    /// Returns the tab's UI state. Call this only between turns, when the state is durable.
    #[must_use]
    pub fn screen(&self) -> Screen {
        let screen = Screen {
            role: "joining",
            was_rolled_back: self.admission.was_rolled_back,
            start_frame: self.journal.last_start_mark().frame,
            frame: self.journal.last_mark().frame,
            problem: self.problem().map(|problem| (problem, problem.to_string())),
            slide: self.admission.slide().map(|(_, slide)| slide.clone()),
            prediction: self.current_prediction(),
            ..Screen::default()
        };
        let Some(running) = &self.running else { return screen };
        let Some(admission) = &self.member.admission else { return screen };

        // Every honest replica submits its own evidence, which would push the disputed write off the screen.
        let log = running.node.log();
        let newest_first = (0..=log.last_index().0).rev().map_while(|index| log.get(LogIndex(index)));
        let without_evidence = newest_first.filter(|entry| !submission::is_evidence(entry.payload));
        let mut lines: Vec<Line> = without_evidence.take(MAX_LINES).map(to_log_line).collect();
        lines.reverse();

        let rights = admission.grant.rights;
        let status = running.node.status_summary();
        let timer = status.timer.filter(|timer| matches!(timer.kind, TimerKind::Election | TimerKind::Request));
        let notice = self.member.notice.as_ref();
        let mut screen = Screen {
            node: Some(rights.node),
            term: status.term.0,
            voted_for: status.voted_for,
            votes: status.votes,
            leader: status.leader,
            commit: status.commit.0,
            timer: timer.map(|timer| self.timer_millis(timer)),
            log: lines,
            messages: self.traffic.iter().cloned().collect(),
            names: notice.map(|notice| notice.names.clone()).unwrap_or_default(),
            first_tab: admission.params.first_tab,
            may_write: rights.may_write,
            is_class: admission.params.is_class,
            ..screen
        };
        P::fill_screen(running, &mut screen);
        let is_cut = |voter: &NodeId| notice.is_some_and(|notice| notice.cut_to.contains(voter));
        screen.cut = screen.voters.iter().copied().filter(is_cut).collect();
        screen
    }

    /// The user's choice on the current slide, and whether the host has counted it.
    fn current_prediction(&self) -> Option<(u8, bool)> {
        let (question, _) = self.admission.slide()?;
        let prediction = self.admission.prediction?;
        if prediction.question == *question { Some((prediction.choice, prediction.is_counted)) } else { None }
    }

    /// The total and the remaining duration of `timer`, in milliseconds of real time.
    fn timer_millis(&self, timer: Timer) -> (u64, u64) {
        let to_millis = |duration: TimeDelta| self.clock.pace.to_real_time(duration).0 / 1_000;
        let total = timer.deadline - timer.armed;
        let remaining = timer.deadline - self.clock.node_time.max(timer.armed);
        (to_millis(total), to_millis(remaining))
    }

    pub(super) fn display_name_of(&self, node: NodeId) -> Option<String> {
        let names = &self.member.notice.as_ref()?.names;
        let (_, name) = names.iter().find(|(id, _)| *id == node)?;
        Some(name.clone())
    }

    /// The most important current problem. A lost connection hides the rejections that are only temporary.
    fn problem(&self) -> Option<Problem> {
        if self.running.as_ref().is_some_and(|running| running.node.stop_reason().is_some()) {
            return Some(Problem::Halted);
        }
        let is_silent = self.clock.mono - self.admission.last_contact >= UNREACHABLE_AFTER;
        let has_lost_relay = is_silent && !self.member.endpoint.is_registered();
        match self.admission.rejection {
            Some(Problem::Full | Problem::ClassFull | Problem::NoLeader) | None if has_lost_relay => {
                Some(Problem::NoRelay)
            }
            Some(Problem::NoLeader) | None if is_silent => Some(Problem::NoHost),
            rejection => rejection,
        }
    }
}

fn to_log_line(entry: EntryRef<'_>) -> Line {
    let text = match entry.kind {
        EntryKind::Configuration => describe_members(&Membership::decode(entry.payload).unwrap_or_default()),
        EntryKind::Command => describe_command(entry.payload),
        EntryKind::NoOp => "no-op".into(),
        EntryKind::Tick => "clock tick".into(),
        EntryKind::Elided => "a command".into(),
    };
    Line { index: entry.index.0, term: entry.term.0, text: text.chars().take(MAX_LINE_CHARS).collect() }
}

fn describe_members(members: &Membership) -> String {
    let join_ids = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
    let voters = join_ids(&members.voters);
    if members.is_joint() {
        return format!("voters {} → {voters}", join_ids(&members.outgoing));
    }
    match members.learners.len() {
        0 => format!("voters {voters}"),
        1 => format!("voters {voters}, 1 learner"),
        learners => format!("voters {voters}, {learners} learners"),
    }
}

/// Summarizes the payload of a command.
pub(crate) fn describe_command(payload: &[u8]) -> String {
    let text: String = match Payload::decode(payload) {
        Some(Payload::Command { command, .. }) => {
            Operation::decode(&command).map_or("a command".into(), |operation| operation.to_string())
        }
        Some(Payload::Open | Payload::OpenFor { .. }) => "a client opens a session".into(),
        Some(Payload::Close) => "a client closes its session".into(),
        Some(Payload::RaiseFormat { level }) => format!("an upgrade to disk format {level}"),
        None if change::is_change(payload) => "a membership change".into(),
        None if submission::is_evidence(payload) => "evidence against a replica".into(),
        None => "a command".into(),
    };
    text.chars().take(MAX_LINE_CHARS).collect()
}

/// Whether a counted message leaves or reaches the tab.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Sent,
    Received,
}

/// Counts a message, unless the peer is a hidden learner. Those messages would crowd out all others.
pub(super) fn count_message(
    traffic: &mut VecDeque<Traffic>,
    member: &Member,
    direction: Direction,
    peer: NodeId,
    kind: &'static str,
) {
    let is_native = member.admission.as_ref().is_some_and(|admission| peer < admission.params.first_tab);
    let is_shown = member.notice.as_ref().is_some_and(|notice| notice.shown_tabs.contains(&peer));
    if !is_native && !is_shown {
        return;
    }

    let sent = direction == Direction::Sent;
    match traffic.iter_mut().find(|counter| counter.sent == sent && counter.peer == peer && counter.kind == kind) {
        Some(counter) => counter.count = counter.count.saturating_add(1),
        None => traffic.push_front(Traffic { sent, peer, kind, count: 1 }),
    }
    traffic.truncate(MAX_LINES);
}
