//! Filters and publishes records for the live view.
//!
//! Only records about the displayed nodes are kept. A leader with 60 learners produces 2,000 records per second, all of
//! which a phone would otherwise have to send.

use std::collections::BTreeSet;

use quorumscope_core::executor::{Clock, RecordingExecutor};
use quorumscope_core::record::{Body, Record, Recordable};
use quorumscope_core::types::{MonoTime, NodeId, RecordId};

use super::Member;
use crate::frame;
use crate::message::Message;
use crate::trust::Address;

/// The maximum number of messages to hidden nodes to remember, so that their later records are hidden too.
const MAX_HIDDEN: usize = 4_096;

#[derive(Default)]
pub(super) struct Filter {
    hidden: BTreeSet<RecordId>,
    /// The tabs that were shown when records were last filtered.
    shown: Option<Vec<NodeId>>,
    /// The last resync request from the host that this tab has served.
    resync: Option<u64>,
    batches: u64,
}

impl Member {
    /// Removes the records of messages to and from tabs that are not shown in the live view.
    ///
    /// Returns whether other tabs are shown than before. If so, call [`RecordingExecutor::reset_status`].
    #[must_use]
    pub fn filter_records(&mut self, records: &mut Vec<Record>) -> bool {
        let Some(notice) = &self.notice else { return false };
        let Some(admission) = &self.admission else { return false };
        let is_shown = |node: NodeId| node < admission.params.first_tab || notice.shown.contains(&node);
        let hidden = &mut self.records.hidden;
        records.retain_mut(|record| match &mut record.body {
            Body::Sent { to, .. } if !is_shown(*to) => {
                let is_new = hidden.insert(record.id);
                !is_new
            }
            Body::Departed { message, .. } | Body::Delivered { message } | Body::Dropped { message, .. } => {
                is_shown(message.origin) && !hidden.contains(message)
            }
            Body::Status(change) => {
                change.status.progress.retain(|progress| is_shown(progress.node));
                true
            }
            _ => true,
        });
        while hidden.len() > MAX_HIDDEN {
            hidden.pop_first();
        }
        let has_changed = self.records.shown.as_ref() != Some(&notice.shown);
        if has_changed {
            self.records.shown = Some(notice.shown.clone());
        }
        has_changed
    }

    /// Sends a tab's records to the host. `started` is the record of the current startup.
    pub(crate) fn publish<P: Recordable, C: Clock>(
        &mut self,
        now: MonoTime,
        node: &mut RecordingExecutor<P, C>,
        started: Body,
    ) {
        let Some(rights) = self.rights() else { return };
        self.send_records(now, node, false);

        // A tab records only while it is shown, and resends its state whenever the host's `resync` value changes.
        let requested_resync = match &self.notice {
            Some(notice) if notice.shown.contains(&rights.node) => Some(notice.resync),
            Some(_) | None => None,
        };
        if self.records.resync == requested_resync {
            return;
        }
        self.records.resync = requested_resync;
        let is_shown = requested_resync.is_some();
        node.set_recording(is_shown);
        if is_shown {
            if self.records.batches == 0 {
                node.record(started);
            }
            node.record_state(false, false);
            self.send_records(now, node, true);
        }
    }

    fn send_records<P: Recordable, C: Clock>(
        &mut self,
        now: MonoTime,
        node: &mut RecordingExecutor<P, C>,
        has_full_state: bool,
    ) {
        let mut records = core::mem::take(&mut node.recorder().records);
        if self.filter_records(&mut records) {
            node.reset_status();
        }
        if !records.is_empty() {
            self.records.batches += 1;
            let message =
                Message::Records { number: self.records.batches, has_full_state, records: frame::write(&records) };
            self.endpoint.send(now, Address::Host, &message);
        }
    }
}
