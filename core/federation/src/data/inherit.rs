//! What does a new data group take from a backup? [`backup`](crate::backup) explains the whole.

use super::DataGroup;
use crate::types::AgentId;

/// New effects are numbered this far above the backup's. A device skips each number that it has seen, and it may have
/// seen effects that were sent after the backup.
const EFFECTS_ABOVE: u64 = 1 << 32;

impl DataGroup {
    pub(crate) fn refuses(&self, agent: AgentId) -> bool {
        self.refused.has(agent)
    }

    pub(crate) fn last_agent(&self) -> Option<AgentId> {
        self.histories.keys().next_back().copied()
    }

    /// Drops each agent that has ended since the copy. The bans go, because the new nodes take the old numbers.
    pub(crate) fn inherit(&mut self, lives: impl Fn(AgentId) -> bool) {
        for (agent, history) in self.histories.extract_if(.., |agent, _| !lives(*agent)) {
            self.mail.set_receiver(&history.name, None);
            self.refused.add(agent);
        }
        self.refused.nodes.clear();
        self.mail.posted.0 = self.mail.posted.0.saturating_add(EFFECTS_ABOVE);
    }
}
