//! Forwarding of client requests from a backup to the leader (PBFT §4.1).

use std::sync::Arc;

use quorumscope_base::protocol::Effects;
use quorumscope_base::types::{NodeId, Now};

use super::{Kernel, Retransmission};
use crate::batch::wire_bytes;
use crate::probe::Stream;
use crate::{Bundle, KernelEvent, Probe};

impl<H> Kernel<H> {
    /// Admits clients' bundles to the pool, and returns those that have become pending.
    pub fn admit_new<M, E>(
        &mut self,
        now: Now,
        bundles: Vec<Arc<Bundle>>,
        out: &mut Effects<M, H, E>,
    ) -> Vec<Arc<Bundle>> {
        let mut new_bundles = bundles.clone();
        new_bundles.retain(|bundle| self.pool.get(&bundle.hash()).is_none());
        self.pool.admit_requests(now.mono, bundles, out);
        new_bundles.retain(|bundle| self.pool.get(&bundle.hash()).is_some());
        new_bundles
    }

    /// Forwards new `bundles` to `leader`. `to_message` makes the protocol's message.
    pub fn forward<M, E: From<KernelEvent>>(
        &self,
        leader: NodeId,
        bundles: Vec<Arc<Bundle>>,
        to_message: impl FnOnce(Vec<Arc<Bundle>>) -> M,
        out: &mut Effects<M, H, E>,
    ) {
        if !bundles.is_empty() {
            out.note(|| KernelEvent::RequestsRelayed { leader, bundles: bundles.len() as u64 }.into());
            out.send(leader, to_message(bundles), None);
        }
    }

    /// Forwards the oldest pending bundles again, unless earlier copies may still be in flight.
    pub fn forward_again<M: From<Probe>, E: From<KernelEvent>>(
        &mut self,
        leader: NodeId,
        includes_proposed: bool,
        to_message: impl FnOnce(Vec<Arc<Bundle>>) -> M,
        out: &mut Effects<M, H, E>,
    ) {
        let bundles = self.pool.bundles_to_forward(includes_proposed);
        if bundles.is_empty() {
            return;
        }
        let event = KernelEvent::RequestsRelayed { leader, bundles: bundles.len() as u64 };
        let bytes = bundles.iter().map(|bundle| wire_bytes(bundle)).sum();
        let messages = Retransmission::single(Stream::Requests, 0, bytes, to_message(bundles));
        let is_sent = self.retransmitter.send(leader, messages, None, out);
        if is_sent {
            out.note(|| event.into());
        }
    }
}
