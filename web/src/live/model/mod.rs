//! The parts of the Laboratory that concern a live cluster: pacing, suggestions, a class's view, and lost records.
//!
//! Real nodes elect a leader within one frame. The view's `slow_motion` finds such periods in the stream, `pacer` decides which of
//! them to replay, and `time_map` spreads a replay over its messages. Only the cursor is slowed, never a node.

use quorumscope_core::record::{Command, Names};
use quorumscope_core::sim::TRUE_RATE_PPM;
use quorumscope_core::types::Time;
use quorumscope_lab::protocols::ProtocolName;

use super::text;
use crate::fault_buttons::view::FaultButton;
use crate::model::cursor::to_record_time;
use crate::model::faults::{Fault, Outage};

use crate::model::{Effect, Laboratory, Notice, Origin, Preferences};
use crate::narration::model::HeldSubject;
use crate::narration::steps::Mode;
use crate::notice;
use crate::scene::motion::Micros;
use crate::source::{Capabilities, Connection, DeliverySizes, Request, StreamedRecords};

mod demo_client;
pub mod gaps;
pub(crate) mod history;
mod leave_behind;
pub(crate) mod pacer;
mod time_map;

use leave_behind::{ClusterState, LeaveBehind};
pub use pacer::Pacing;
pub use quorumscope_view::slow_motion::{PeriodKind, SlowMotionPeriod};

/// How far the cursor may run ahead of the last record: just over the slowest heartbeat interval.
const MAX_EXTRAPOLATION: Micros = Micros(3_000_000.0);

/// The lag behind the newest record of a class, so that a message's arrival is known when it is drawn.
const CLASS_DELAY: Micros = Micros(120_000.0);

/// The lowest speed of a class's view, relative to real time.
const MIN_CLASS_SPEED: f64 = 0.25;

/// The state of the live view.
#[derive(Default)]
pub(crate) struct LiveState {
    connection: Connection,
    history: history::History,
    detector: quorumscope_view::slow_motion::SlowMotionDetector,
    pacer: pacer::Pacer,
    demo_client: demo_client::DemoClient,
    /// The progress of *Leave a server behind*, until the view shows the restart.
    leave_behind: Option<LeaveBehind>,
    /// The time of a command that the view has not reached, and the notice that confirms it until then.
    confirmation: Option<(Time, Notice)>,
}

/// The contents of the line below a live cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveStatus {
    /// The speed of the view. `None` if the user has paused or rewound it.
    pub pacing: Option<Pacing>,
    /// The state of the connection to the relay.
    pub connection: Connection,
    /// Whether requests arrive too fast to replay them all.
    pub is_sampling: bool,
    /// How far back the recorded history reaches, in whole seconds.
    pub history_seconds: u64,
    /// How far back it reaches without a gap, if it has one.
    pub unbroken_seconds: Option<u64>,
    /// Whether the demo client is switched on. `None` if the cluster has none.
    pub demo_client: Option<bool>,
    /// The cluster's protocol.
    pub protocol: ProtocolName,
    /// The names of its nodes.
    pub names: Names,
}

impl Laboratory {
    /// The status of the view, if it paces a live cluster.
    #[must_use]
    pub fn live_status(&self, preferences: &Preferences) -> Option<LiveStatus> {
        let run = self.player.run();
        if !run.is_live() || run.is_disconnected() || self.is_paced_by_presenter(preferences) {
            return None;
        }
        let is_following = self.player.follows_stream();
        let is_teaching = self.is_teaching_cluster(preferences);
        Some(LiveStatus {
            pacing: if is_following { Some(self.live.pacer.pacing()) } else { None },
            connection: self.live.connection,
            is_sampling: is_following && self.live.pacer.is_sampling(),
            history_seconds: run.cursor.marks.duration_seconds,
            unbroken_seconds: run.cursor.marks.unbroken_seconds,
            demo_client: if is_teaching { Some(self.live.demo_client.is_on(&run.cursor.view)) } else { None },
            protocol: run.cursor.view.protocol_name(),
            names: run.cursor.view.names.clone(),
        })
    }

    /// The buttons that inject a fault. Of the live clusters, only a teaching cluster has any.
    #[must_use]
    pub fn fault_buttons(&self, preferences: &Preferences) -> Vec<FaultButton> {
        let run = self.player.run();
        if !run.is_live() {
            return if self.shows_counterexample() { Vec::new() } else { self.player.fault_buttons(&run.cursor.view) };
        }
        if run.is_disconnected() || self.is_paced_by_presenter(preferences) || !self.is_teaching_cluster(preferences) {
            return Vec::new();
        }
        let view = run.cursor.timeline.end_view();
        [Fault::ReplaceLeader, Fault::TogglePartition, Fault::LeaveBehind]
            .map(|fault| FaultButton::new(fault, view))
            .into()
    }

    /// Injects `fault` into the present state of a teaching cluster, and follows the stream to show its effects.
    pub(crate) fn inject_live_fault(&mut self, fault: Fault) -> Vec<Effect> {
        let timeline = &self.player.run().cursor.timeline;
        let view = timeline.end_view();
        let Some(commands) = fault.commands(view) else { return Vec::new() };
        let outage = if fault == Fault::LeaveBehind { Outage::new(view, timeline.marks()) } else { None };
        // Byzantine replicas suspect their leader only while a request waits.
        let needs_write = view.is_bft() && outage.is_none();
        self.live.leave_behind = outage.map(LeaveBehind::new);
        if !self.player.follows_stream() {
            self.return_to_present();
        }

        let mut effects = Vec::new();
        for command in commands {
            effects.extend(self.player.execute(command));
        }
        if needs_write {
            effects.push(Effect::Send(Request::Background(self.live.demo_client.next_write())));
        }
        self.on_live_command_sent();
        effects
    }

    /// Whether *Leave a server behind* has yet to show the server's restart.
    pub(crate) fn is_leaving_server_behind(&self) -> bool {
        self.live.leave_behind.is_some()
    }

    /// The subject on which the caption stays while *Leave a server behind* plays. A pause and a replay are slow enough
    /// for their own captions.
    pub(crate) fn held_subject(&self) -> Option<HeldSubject> {
        let leave_behind = self.live.leave_behind.as_ref()?;
        if !self.player.follows_stream() || matches!(self.live.pacer.pacing(), Pacing::SlowMotion(_)) {
            return None;
        }
        leave_behind.held_subject(&self.player.run().cursor.view)
    }

    /// Appends the next records of the stream.
    pub(crate) fn on_live_records(
        &mut self,
        mut records: StreamedRecords,
        known_until: Time,
        sizes: DeliverySizes,
        preferences: &Preferences,
    ) {
        let is_paced = self.player.playback.following && !self.is_paced_by_presenter(preferences);
        let cursor = &mut self.player.run_mut().cursor;
        let live = &mut self.live;
        live.history.clock.adjust_times(&mut records);
        // Reading the records from the timeline would decode them again, and so add to the heap that is being limited.
        let mut periods = Vec::new();
        let known_until = known_until.max(live.history.clock.latest_time());
        cursor.push_observed(records, known_until, &mut |_, record, view| {
            periods.extend(live.detector.observe(record, view.protocol_name()));
        });
        for period in periods {
            // If leaders rotate, a server that is left behind misses its turn again and again.
            let is_missed_turn = live.leave_behind.is_some() && period.kind == PeriodKind::LeaderChange(None);
            if is_paced && !is_missed_turn {
                live.pacer.offer_period(period, cursor.time, cursor.known_until);
            }
        }

        self.limit_history(sizes);
    }

    pub(crate) fn on_connection_changed(&mut self, connection: Connection) {
        self.live.connection = connection;
        // The relay's next description of the cluster restores the actions.
        if !matches!(connection, Connection::Open { .. }) && !self.player.run().is_disconnected() {
            self.player.run_mut().origin = Origin::Live(Capabilities::LIVE);
        }
    }

    /// Whether the page has lost the relay, and is trying to reach it again.
    #[must_use]
    pub fn is_reconnecting(&self) -> bool {
        self.live.connection == Connection::Lost && !self.player.run().is_disconnected()
    }

    /// Moves the cursor along the stream by one frame.
    pub(crate) fn follow_stream(&mut self, elapsed_ms: f64, preferences: &Preferences) -> Vec<Effect> {
        let frame_ms = elapsed_ms.clamp(0.0, pacer::LONGEST_FRAME_MS);
        let time = if self.is_paced_by_presenter(preferences) {
            self.cancel_replays();
            self.extrapolate(frame_ms);
            let cursor = &self.player.run().cursor;
            let min_time = cursor.time + Micros::from_millis(frame_ms) * MIN_CLASS_SPEED;
            (cursor.known_until - CLASS_DELAY).max(min_time)
        } else {
            let cursor = &self.player.run().cursor;
            self.live.pacer.advance(
                &cursor.timeline,
                cursor.time.max(cursor.start_time),
                cursor.known_until,
                elapsed_ms,
            )
        };
        self.player.advance(time);

        // The confirmation of a command disappears once the view has reached that command.
        let reached_confirmation = self.live.confirmation.take_if(|(at, _)| *at <= to_record_time(time));
        if let Some((_, confirmation)) = reached_confirmation
            && self.player.notice.as_ref() == Some(&confirmation)
        {
            self.player.notice = None;
        }

        let commands =
            if self.is_reconnecting() { Vec::new() } else { self.background_commands(frame_ms, preferences) };
        if !commands.is_empty() {
            // The user's operations have ended. They would look unsent again once these writes displace them.
            self.player.run_mut().proposed_operations.clear();
        }
        commands.into_iter().map(|command| Effect::Send(Request::Background(command))).collect()
    }

    /// Lets `frame_ms` pass, and returns the commands that the page sends on its own.
    fn background_commands(&mut self, frame_ms: f64, preferences: &Preferences) -> Vec<Command> {
        let is_teaching = self.is_teaching_cluster(preferences);
        let run = self.player.run();
        let live = &mut self.live;
        let has_waiting_client = live.detector.has_waiting_client(to_record_time(run.cursor.known_until));

        let Some(leave_behind) = &mut live.leave_behind else {
            let is_on = is_teaching && live.demo_client.is_on(&run.cursor.view);
            let may_write = is_on && live.pacer.is_idle() && !has_waiting_client;
            return Vec::from_iter(live.demo_client.poll(may_write, frame_ms));
        };
        let cluster = ClusterState {
            view: run.cursor.timeline.end_view(),
            has_waiting_client,
            takes_snapshots_on_request: run.source_capabilities().snapshot,
        };
        let commands = leave_behind.poll(cluster, &mut live.demo_client, frame_ms);
        if leave_behind.is_over(&run.cursor.view) {
            live.leave_behind = None;
        } else if leave_behind.keeps_server_down() {
            // The missed writes pass in real time.
            live.pacer.on_command();
        }
        commands
    }

    /// Follows the stream again from its newest record.
    pub(crate) fn return_to_present(&mut self) {
        self.player.playback.following = true;
        self.player.playback.playing = true;
        self.player.playback.mode = Mode::Continuous;
        // The notice may refer to the past moment that the user was viewing.
        self.player.notice = None;
        self.cancel_replays();
        self.player.seek_within_known(self.player.run().cursor.known_until);
    }

    fn cancel_replays(&mut self) {
        self.live.pacer = pacer::Pacer::default();
    }

    pub(crate) fn toggle_demo_client(&mut self) {
        self.live.demo_client.toggle(&self.player.run().cursor.view);
    }

    /// Makes the view hurry towards the effects of the user's command.
    pub(crate) fn on_live_command_sent(&mut self) {
        self.live.pacer.on_command();
    }

    /// Confirms the user's command with a notice, unless the view is about to show it.
    pub(crate) fn on_live_command_applied(&mut self, at: Time) {
        self.player.history.unconfirmed = None;
        let Some((_, command)) = self.player.run_mut().last_command.take() else { return };
        if !self.player.playback.following {
            self.player.notice = Some(Notice {
                text: notice::text::command_applied_now(
                    &command,
                    self.player.run().cursor.time.0,
                    self.player.run().cursor.timeline.names(),
                ),
                is_error: false,
                offers_undo: false,
            });
        } else if matches!(self.live.pacer.pacing(), Pacing::SlowMotion(_)) {
            let confirmation = Notice {
                text: notice::text::command_applied_during_replay(&command, self.player.run().cursor.timeline.names()),
                is_error: false,
                offers_undo: false,
            };
            self.player.notice = Some(confirmation.clone());
            self.live.confirmation = Some((at, confirmation));
        }
    }

    /// Whether the page may write on its own and offers faults. It does not in a class, which the presenter controls.
    fn is_teaching_cluster(&self, preferences: &Preferences) -> bool {
        let run = self.player.run();
        run.source_capabilities().demo_writes && !preferences.has_class && run.cursor.view.nodes.len() > 1
    }

    /// Whether the cluster is a class, whose view must stay in step with the phones.
    fn is_paced_by_presenter(&self, preferences: &Preferences) -> bool {
        preferences.has_class || self.has_slow_clocks()
    }

    fn has_slow_clocks(&self) -> bool {
        self.player.run().cursor.view.nodes.values().any(|node| (1..TRUE_RATE_PPM).contains(&node.clock.rate_ppm))
    }

    /// Whether any node is not a browser tab. A class has such a node until its seats are full.
    #[must_use]
    pub fn has_native_node(&self) -> bool {
        let view = &self.player.run().cursor.view;
        view.nodes.keys().any(|node| !view.tabs.contains(*node))
    }

    /// What to try on this live cluster, given its protocol and the commands that it accepts.
    #[must_use]
    pub fn live_suggestions(&self) -> Vec<&'static str> {
        let run = self.player.run();
        let capabilities = run.source_capabilities();
        let mut suggestions = Vec::new();
        if capabilities.propose {
            suggestions.push(text::TRY_WRITE);
        }
        if capabilities.crash && self.has_native_node() {
            suggestions.push(text::crash_suggestion(run.cursor.view.protocol_name()));
        }
        if capabilities.network {
            suggestions.push(text::TRY_PARTITION);
        }
        if !capabilities.propose && !run.is_disconnected() {
            suggestions.push(text::TRY_OUTSIDE);
        }
        suggestions
    }

    /// Lets time pass between the records of a class in slow motion. Otherwise its messages would stop in mid-flight.
    fn extrapolate(&mut self, elapsed_ms: f64) {
        if self.has_slow_clocks() {
            let cursor = &mut self.player.run_mut().cursor;
            let limit = Micros::from(cursor.view.at) + MAX_EXTRAPOLATION;
            cursor.known_until =
                (cursor.known_until + Micros::from_millis(elapsed_ms)).min(limit).max(cursor.known_until);
        }
    }

    /// Returns a staleness warning if the cursor is in a gap or the connection has closed.
    #[must_use]
    pub fn staleness_warning(&self) -> Option<String> {
        let run = self.player.run();
        let now = to_record_time(run.cursor.time);
        if let Some(gap) = run.cursor.marks.gaps.iter().find(|(from, to)| (*from..*to).contains(&now)) {
            return Some(text::gap_warning(*gap));
        }
        if self.live.connection == Connection::NoCluster && !run.is_disconnected() {
            return Some(text::NO_NODES.into());
        }
        if self.is_reconnecting() {
            return Some(text::reconnecting(to_record_time(run.cursor.known_until)));
        }
        if !run.is_disconnected() {
            return None;
        }
        Some(text::connection_ended(to_record_time(run.cursor.known_until)))
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::types::NodeId;
    use quorumscope_view::View;

    use super::*;
    use crate::shared::Shared;

    #[test]
    fn suggestions_fit_protocol_and_source() {
        let suggestions_for = |protocol: &str, capabilities| {
            let mut laboratory = Laboratory::new(capabilities);
            let mut view = View { protocol: protocol.into(), ..View::default() };
            view.nodes.insert(NodeId(1), Default::default());
            laboratory.player.run_mut().cursor.view = Shared::new(view);
            laboratory.live_suggestions().concat()
        };
        let controlled = Capabilities { is_replayable: false, ..Capabilities::SIMULATION };
        for protocol in ["raft", "paxos", "pbft", "hotstuff", "hybrid"] {
            assert_eq!(suggestions_for(protocol, controlled).contains(" elect"), protocol == "raft");
            for action in ["Crash", "Set a key", "partition"] {
                assert!(suggestions_for(protocol, controlled).contains(action), "{protocol}: {action}");
                assert!(!suggestions_for(protocol, Capabilities::LIVE).contains(action), "{protocol}: {action}");
            }
        }
    }
}
