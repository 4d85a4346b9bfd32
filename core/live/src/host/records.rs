//! Collects the tabs' records for the live view.
//!
//! Shown tabs send their records to the host, which publishes them. If a batch is missing, the host requests the tab's
//! full state. A tab cannot record its own crash, so the host does that for it.

use quorumscope_core::record::{AnyHard, Body, NodeState, NodeStatus, Record, Roster};
use quorumscope_core::storage::{Hard as _, change_log};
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
        for tab in self.shown.clone() {
            let Some(known) = self.nodes.get_mut(&tab) else { continue };
            known.resync += 1;
            let down = known.stored.clone().filter(|stored| !stored.up);
            self.output.notes.extend(down.map(|stored| (tab, Body::NodeState(stored))));
            self.output.notes.extend(known.halted.clone().map(|fault| (tab, Body::Halted { fault })));
            self.notify(tab);
        }
        self.resync_pbft();
    }

    /// Selects the tabs to show. A class shows its voters or, until tabs are the voters, the first responsive tabs.
    pub(super) fn choose_shown(&mut self) {
        let tabs = self.nodes.iter().filter(|(node, known)| self.is_tab(**node) && !known.is_applicant);
        let shown: Vec<NodeId> = match (self.settings.mode, &self.members) {
            (Mode::Natives, _) => tabs.map(|(node, _)| *node).collect(),
            (Mode::Class { .. }, Some(members)) if members.voters.iter().all(|node| self.is_tab(*node)) => {
                members.members().filter(|node| self.is_tab(*node) && members.is_voter(*node)).collect()
            }
            (Mode::Class { seats }, _) => tabs
                .filter(|(_, known)| known.is_responsive(self.now.mono))
                .map(|(node, _)| *node)
                .take(seats)
                .collect(),
        };
        if shown != self.shown {
            for (_, known) in self.nodes.iter_mut().filter(|(node, _)| !shown.contains(node)) {
                (known.batch, known.stored) = (None, None);
                known.halted = None;
                known.resync += 1;
            }
            (self.shown, self.next_notices) = (shown, self.now.mono);
        }
    }

    pub(super) fn note_crashes(&mut self) {
        for (node, known) in &mut self.nodes {
            let is_awake = known.is_responsive(self.now.mono);
            if let Some(stored) = known.stored.as_mut().filter(|stored| stored.up && !is_awake) {
                (stored.up, stored.status, known.batch) = (false, NodeStatus::default(), None);
                if known.halted.is_none() {
                    self.output.notes.push((*node, Body::Crashed { survived: None }));
                }
            }
            if known.batch.is_none() && self.now.mono >= self.next_notices {
                known.resync += 1;
            }
        }
    }

    pub(super) fn on_records(&mut self, tab: NodeId, number: u64, is_whole: bool, records: &[u8]) {
        let Some(known) = self.nodes.get_mut(&tab).filter(|_| self.shown.contains(&tab)) else { return };
        let follows = (is_whole && known.is_responsive(self.now.mono)) || known.batch == Some(number);
        let records = frame::read::<Vec<Record>>(records).filter(|_| follows);
        known.batch = records.as_ref().and(number.checked_add(1));
        let records: Vec<Record> = records.into_iter().flatten().filter(|record| is_own(record, tab)).collect();
        for record in &records {
            update_stored(&mut known.stored, &record.body);
            if let Body::Halted { fault } = &record.body {
                known.halted = Some(fault.clone());
            } else if let Body::NodeState(state) = &record.body {
                // A state says only that the node is down, which the live view takes for a crash.
                known.halted = known.halted.take().filter(|_| !state.up);
                self.output.notes.extend(known.halted.clone().map(|fault| (tab, Body::Halted { fault })));
            }
        }
        for mut record in records {
            self.check_agreement(tab, &record.body);
            record.at = record.at.min(self.at);
            self.presenter.pace.annotate(&mut record);
            self.output.records.push(record);
        }
    }
}

/// Returns whether `tab` may legitimately produce this record about itself.
fn is_own(record: &Record, tab: NodeId) -> bool {
    let is_of_others = matches!(
        record.body,
        Body::Began(_)
            | Body::RequestSent { .. }
            | Body::RequestCompleted { .. }
            | Body::ReplyReceived { .. }
            | Body::Roster(_)
            | Body::LinksCut { .. }
            | Body::Decided { .. }
            | Body::Violated { .. }
            | Body::BecameByzantine { .. }
            | Body::Gap { .. }
            | Body::Ended
    );
    record.id.origin == tab && record.node == Some(tab) && !is_of_others
}

/// Updates the host's copy of a tab's persistent state. A tab publishes a write only once it is durable.
fn update_stored(stored: &mut Option<Box<NodeState>>, body: &Body) {
    if let Body::NodeState(state) = body {
        *stored = Some(state.clone());
    }
    if let (Body::WriteBegan(write), Some(state)) = (body, stored)
        && state.log.len() < MAX_STORED_ENTRIES
        && state.base.index < LogIndex::MAX
        && change_log(&mut state.base, &mut state.log, write).is_ok()
    {
        if let Some(hard) = write.hard.clone().filter(|_| is_bounded(&state.hard)) {
            state.hard.merge(hard);
        }
        state.snapshot = write.snapshot.as_ref().map(|snapshot| snapshot.meta.clone()).or(state.snapshot.take());
    }
}

/// Returns whether a tab's hard state may grow by another write. A PBFT write holds only the changes.
fn is_bounded(hard: &AnyHard) -> bool {
    match hard {
        AnyHard::Raft(_) => true,
        AnyHard::Pbft(hard) => hard.slots.len() + hard.epoch.proofs.len() < MAX_STORED_ENTRIES,
        AnyHard::Paxos(_) | AnyHard::HotStuff(_) | AnyHard::Hybrid(_) => false,
    }
}
