//! Restores the data group from a backup. See [`backup`](crate::backup) for an overview.

use super::DataGroup;
use crate::types::AgentId;

/// The offset added to message numbers after a restore. A device skips numbers that it has already seen, and it may
/// have seen messages that were sent after the backup.
const RESTORE_MESSAGE_OFFSET: u64 = 1 << 32;

impl DataGroup {
    pub(crate) fn is_dropped(&self, agent: AgentId) -> bool {
        self.denylist.contains(agent)
    }

    pub(crate) fn last_agent(&self) -> Option<AgentId> {
        self.histories.keys().next_back().copied()
    }

    /// Drops the agents terminated since the copy was taken. Clears the bans, because new nodes reuse the old IDs.
    pub(crate) fn restore_from(&mut self, is_live: impl Fn(AgentId) -> bool) {
        for (agent, history) in self.histories.extract_if(.., |agent, _| !is_live(*agent)) {
            self.mail.set_receiver(&history.name, None);
            self.denylist.add(agent);
        }
        self.denylist.nodes.clear();
        self.mail.posted.0 = self.mail.posted.0.saturating_add(RESTORE_MESSAGE_OFFSET);
    }
}
