//! Validation of log time.
//!
//! A lying proposer could advance log time to end leases and expire values. A replica therefore accepts a stamp only if
//! it is close to its own time, which a majority has confirmed ([`clocks`]). While log time is ahead of
//! that, only the previous stamp is valid, so honest nodes agree.

use serde::{Deserialize, Serialize};

use crate::clocks;
use crate::types::{Span, Wall};

/// How far a stamp may be off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tolerance {
    /// Δ: the largest difference between a stamp and the time of an honest node that accepts it.
    pub clocks: Span,
    /// J: an idle leader moves log time in steps of this size.
    pub jump: Span,
}

impl Tolerance {
    /// Whether a node whose time is `clock` accepts `stamp` after `previous`.
    ///
    /// A step of J towards the clock is valid too. Proposers of earlier releases catch up by such steps.
    #[must_use]
    pub fn believes(&self, clock: Wall, previous: Wall, stamp: Wall) -> bool {
        if previous - clock > self.clocks {
            return stamp == previous;
        }
        let not_behind = clock - stamp <= self.clocks || stamp == previous + self.jump;
        stamp >= previous && stamp - clock <= self.clocks && not_behind
    }

    /// The stamp that an honest proposer uses after `previous`. A tick that is slightly late takes exactly one step,
    /// which replicas of earlier releases accept.
    #[must_use]
    pub fn stamp(&self, clock: Wall, previous: Wall) -> Wall {
        let step = previous + self.jump;
        if clock - step > self.clocks.min(clocks::TOLERANCE) { clock } else { clock.max(previous).min(step) }
    }
}
