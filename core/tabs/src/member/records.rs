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
const MAX_HIDDEN_MESSAGES: usize = 4_096;

#[derive(Default)]
pub(super) struct RecordFilter {
    hidden_messages: BTreeSet<RecordId>,
    /// The tabs that were shown when records were last filtered.
    shown_tabs: Option<Vec<NodeId>>,
    /// The last resync request from the host that this tab has served.
    resync_token: Option<u64>,
    sent_batches: u64,
}

impl Member {
    /// Removes the records of messages to and from tabs that are not shown in the live view.
    ///
    /// Returns whether other tabs are shown than before. If so, call [`RecordingExecutor::reset_status`].
    #[must_use]
    pub fn filter_records(&mut self, records: &mut Vec<Record>) -> bool {
        let Some(notice) = &self.notice else { return false };
        let Some(admission) = &self.admission else { return false };
        let is_shown = |node: NodeId| node < admission.params.first_tab || notice.shown_tabs.contains(&node);
        let hidden_messages = &mut self.records.hidden_messages;
        records.retain_mut(|record| match &mut record.body {
            Body::Sent { to, .. } if !is_shown(*to) => {
                let is_new = hidden_messages.insert(record.id);
                !is_new
            }
            Body::Departed { message, .. } | Body::Delivered { message } | Body::Dropped { message, .. } => {
                is_shown(message.origin) && !hidden_messages.contains(message)
            }
            Body::Status(change) => {
                change.status.progress.retain(|progress| is_shown(progress.node));
                true
            }
            _ => true,
        });
        while hidden_messages.len() > MAX_HIDDEN_MESSAGES {
            hidden_messages.pop_first();
        }
        let has_changed = self.records.shown_tabs.as_ref() != Some(&notice.shown_tabs);
        if has_changed {
            self.records.shown_tabs = Some(notice.shown_tabs.clone());
        }
        has_changed
    }

    /// Sends a tab's records to the host. `started_record` is the record of the current startup.
    pub(crate) fn publish_records<P: Recordable, C: Clock>(
        &mut self,
        now: MonoTime,
        node: &mut RecordingExecutor<P, C>,
        started_record: Body,
    ) {
        let Some(rights) = self.rights() else { return };
        self.send_records(now, node, false);

        // A tab records only while it is shown, and resends its state whenever the host's `resync_token` changes.
        let requested_resync = match &self.notice {
            Some(notice) if notice.shown_tabs.contains(&rights.node) => Some(notice.resync_token),
            Some(_) | None => None,
        };
        if self.records.resync_token == requested_resync {
            return;
        }
        self.records.resync_token = requested_resync;
        let is_shown = requested_resync.is_some();
        node.set_recording(is_shown);
        if is_shown {
            if self.records.sent_batches == 0 {
                node.record(started_record);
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
            self.records.sent_batches += 1;
            let message = Message::Records {
                number: self.records.sent_batches,
                has_full_state,
                records: frame::serialize(&records),
            };
            self.endpoint.send(now, Address::Host, &message);
        }
    }
}
