//! Collects the tabs' records for the live view.
//!
//! Shown tabs send their records to the host, which publishes them. If a batch is missing, the host requests the tab's
//! full state. A tab cannot record its own crash, so the host does that for it.

use quorumscope_core::record::{AnyHard, Body, NodeState, NodeStatus, Record, Roster};
use quorumscope_core::storage::{Hard as _, apply_to_log};
use quorumscope_core::types::{LogIndex, NodeId};

use super::Host;
use crate::frame;
use crate::policy::Mode;

/// The limit on the host's copy of a tab's log. Snapshots keep the real log far shorter.
const MAX_STORED_ENTRIES: usize = 8_192;

impl Host {
    /// Requests the full state from all shown tabs, and emits the last known state of those that are down.
    pub fn resync(&mut self) {
        self.roster.published = Roster::default();
        for tab in self.shown_tabs.clone() {
            let Some(info) = self.nodes.get_mut(&tab) else { continue };
            info.resync_token += 1;
            if let Some(stored_state) = &info.stored_state
                && !stored_state.up
            {
                self.output.host_records.push((tab, Body::NodeState(stored_state.clone())));
            }
            if let Some(fault) = &info.halt_reason {
                self.output.host_records.push((tab, Body::Halted { fault: fault.clone() }));
            }
            self.send_notice(tab);
        }
        self.resync_pbft();
    }

    /// Selects the tabs to show. A class shows its voters or, until tabs are the voters, the first responsive tabs.
    pub(super) fn select_shown_tabs(&mut self) {
        let tabs = self.nodes.iter().filter(|(node, info)| self.is_tab(**node) && !info.is_applicant);
        let shown_tabs: Vec<NodeId> = match (self.settings.mode, &self.members) {
            (Mode::Natives, _) => tabs.map(|(node, _)| *node).collect(),
            (Mode::Class { .. }, Some(members)) if members.voters.iter().all(|node| self.is_tab(*node)) => {
                members.members().filter(|node| self.is_tab(*node) && members.is_voter(*node)).collect()
            }
            (Mode::Class { seats }, _) => {
                let responsive = tabs.filter(|(_, info)| info.is_responsive(self.now.mono));
                responsive.map(|(node, _)| *node).take(seats).collect()
            }
        };
        if shown_tabs != self.shown_tabs {
            for (_, info) in self.nodes.iter_mut().filter(|(node, _)| !shown_tabs.contains(node)) {
                info.next_batch = None;
                info.stored_state = None;
                info.halt_reason = None;
                info.resync_token += 1;
            }
            self.shown_tabs = shown_tabs;
            self.next_notices = self.now.mono;
        }
    }

    /// Records a crash for each shown tab that has stopped responding, and requests the state after a gap in records.
    pub(super) fn record_crashes(&mut self) {
        for (node, info) in &mut self.nodes {
            if !info.is_responsive(self.now.mono)
                && let Some(stored_state) = &mut info.stored_state
                && stored_state.up
            {
                stored_state.up = false;
                stored_state.status = NodeStatus::default();
                info.next_batch = None;
                if info.halt_reason.is_none() {
                    self.output.host_records.push((*node, Body::Crashed { survived: None }));
                }
            }
            if info.next_batch.is_none() && self.now.mono >= self.next_notices {
                info.resync_token += 1;
            }
        }
    }

    /// Publishes a batch of a shown tab's records, if it continues the previous batch or starts with the full state.
    pub(super) fn on_records(&mut self, tab: NodeId, number: u64, has_full_state: bool, records: &[u8]) {
        if !self.shown_tabs.contains(&tab) {
            return;
        }
        let Some(info) = self.nodes.get_mut(&tab) else { return };
        let starts_over = has_full_state && info.is_responsive(self.now.mono);
        let is_expected = info.next_batch == Some(number);
        info.next_batch = None;
        if !starts_over && !is_expected {
            return;
        }
        let Some(mut records) = frame::deserialize::<Vec<Record>>(records) else { return };
        info.next_batch = number.checked_add(1);
        records.retain(|record| is_own_record(record, tab));

        for record in &records {
            update_stored_state(&mut info.stored_state, &record.body);
            if let Body::Halted { fault } = &record.body {
                info.halt_reason = Some(fault.clone());
            } else if let Body::NodeState(state) = &record.body {
                if state.up {
                    info.halt_reason = None;
                } else if let Some(fault) = &info.halt_reason {
                    // A state says only that the node is down, which the live view takes for a crash.
                    self.output.host_records.push((tab, Body::Halted { fault: fault.clone() }));
                }
            }
        }

        for mut record in records {
            self.check_agreement(tab, &record.body);
            record.at = record.at.min(self.cluster_time);
            self.presenter.pace.annotate(&mut record);
            self.output.records.push(record);
        }
    }
}

/// Returns whether `tab` may legitimately produce this record about itself.
fn is_own_record(record: &Record, tab: NodeId) -> bool {
    let is_host_record = matches!(
        record.body,
        Body::Began(_)
            | Body::RequestSent { .. }
            | Body::RequestCompleted { .. }
            | Body::ReplyReceived { .. }
            | Body::Roster(_)
            | Body::SegmentBegan { .. }
            | Body::Reporting(_)
            | Body::Symptom(_)
            | Body::PastSymptoms(_)
            | Body::RequestTimed(_)
            | Body::LinksCut { .. }
            | Body::Decided { .. }
            | Body::Violated { .. }
            | Body::BecameByzantine { .. }
            | Body::Gap { .. }
            | Body::Ended
    );
    record.id.origin == tab && record.node == Some(tab) && !is_host_record
}

/// Updates the host's copy of a tab's persistent state. A tab publishes a write only once it is durable.
fn update_stored_state(stored_state: &mut Option<Box<NodeState>>, body: &Body) {
    if let Body::NodeState(state) = body {
        *stored_state = Some(state.clone());
    }
    let Body::WriteBegan(write) = body else { return };
    let Some(state) = stored_state else { return };

    let has_space = state.log.len() < MAX_STORED_ENTRIES && state.base.index < LogIndex::MAX;
    if !has_space || apply_to_log(&mut state.base, &mut state.log, write).is_err() {
        return;
    }
    if let Some(hard) = &write.hard
        && is_below_size_limit(&state.hard)
    {
        state.hard.merge(hard.clone());
    }
    if let Some(snapshot) = &write.snapshot {
        state.snapshot = Some(snapshot.meta.clone());
    }
}

/// Returns whether a tab's hard state may grow by another write. A PBFT write holds only the changes.
fn is_below_size_limit(hard: &AnyHard) -> bool {
    match hard {
        AnyHard::Raft(_) => true,
        AnyHard::Pbft(hard) => hard.slots.len() + hard.epoch.proofs.len() < MAX_STORED_ENTRIES,
        AnyHard::Paxos(_) | AnyHard::HotStuff(_) | AnyHard::Hybrid(_) => false,
    }
}
