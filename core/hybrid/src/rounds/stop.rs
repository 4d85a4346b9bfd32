//! Stop statements.
//!
//! A stopped replica never acknowledges, votes or leads in this instance again, even after a restart. Its stop
//! statement therefore covers every commit that it took part in. It still serves links and snapshots, and applies
//! committed entries.

use std::sync::Arc;

use quorumscope_base::crypto::Signature;
use quorumscope_base::rules::Rules;
use quorumscope_base::types::Now;

use super::event::Event;
use super::{Effects, Rounds};
use crate::history::Stop;

impl<R: Rules> Rounds<R> {
    /// Stops the replica and signs its stop statement ([`Rounds::stop_statement`]). The statement must not be sent
    /// until this step's write is durable.
    pub fn stop(&mut self, now: Now, out: &mut Effects) {
        if self.is_stopped || self.kernel.signer.is_none() {
            return;
        }
        self.is_stopped = true;
        self.is_append_due = false;
        self.stop_statement = self.sign_stop_statement();
        self.kernel.persist.hard_state_mut().statement = self.stop_statement.clone();
        let prepared = self.prepared.as_ref().map(|prepared| prepared.mark.rank());
        out.note(|| Event::Stopped { prepared }.into());
        self.finish_step(now, out);
    }

    /// Whether the replica has stopped in this instance.
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.is_stopped
    }

    /// Returns the signed stop statement, once the replica has stopped. The statement never changes, because two
    /// different statements would be evidence of equivocation.
    #[must_use]
    pub fn stop_statement(&self) -> Option<Arc<Stop>> {
        self.stop_statement.clone()
    }

    fn sign_stop_statement(&self) -> Option<Arc<Stop>> {
        let signer = self.kernel.signer.as_ref()?;
        let stable = self.stable.clone();
        let prepared = self.prepared.clone();
        let mut stop = Stop { replica: self.kernel.id, stable, prepared, signature: Signature([0; 64]) };
        stop.signature = signer.sign(&stop.statement(&self.kernel.domain));
        Some(Arc::new(stop))
    }
}
