//! When does a simulated message arrive?

use quorumscope_core::rng::Rng;
use quorumscope_core::types::{NodeId, Span, Time};

use super::script::{Disturbance, Traffic};

/// The network at one moment.
pub(crate) struct Network<'a> {
    pub now: Time,
    pub latency: (Span, Span),
    /// So many of a million messages are lost, and as many arrive twice. `None` after the last fault.
    pub loss_ppm: Option<u32>,
    /// Each disturbance with its end.
    pub disturbances: &'a [(Disturbance, Time)],
}

impl Network<'_> {
    /// When a message arrives, and when it arrives again. `None`: it is lost.
    pub fn arrival(&self, rng: &mut Rng, from: NodeId, to: NodeId, traffic: Traffic) -> Option<(Time, Option<Time>)> {
        let mut arrival = self.now + rng.span(self.latency);
        for (fault, _) in self.disturbances.iter().filter(|(_, end)| self.now < *end) {
            let crosses = |from, to| fault.from.contains(from) && fault.to.contains(to);
            if (crosses(from, to) || fault.both_ways && crosses(to, from)) && fault.traffic.includes(traffic) {
                arrival = arrival + fault.delay?;
            }
        }
        if !self.loss_ppm.is_some_and(|ppm| rng.chance_ppm(ppm.saturating_mul(2))) {
            return Some((arrival, None));
        }
        (rng.below(2) > 0).then(|| (arrival, Some(arrival + rng.span((Span(0), Span::from_secs(3))))))
    }
}
