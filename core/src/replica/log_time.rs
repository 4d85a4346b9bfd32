//! Validation of log time.
//!
//! A lying proposer could advance log time to end leases and expire values. A replica therefore accepts a stamp only if
//! it is close to its own wall clock. If log time is far behind or ahead, only the one stamp that corrects it is valid,
//! so honest nodes agree.

use serde::{Deserialize, Serialize};

use crate::types::{Span, Wall};

/// How far a stamp may be off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tolerance {
    /// Δ: the largest skew between the wall clocks of two honest nodes.
    pub clocks: Span,
    /// J: the largest step of log time from one batch to the next.
    pub jump: Span,
}

impl Tolerance {
    /// Whether a node whose wall clock shows `clock` accepts `stamp` after `previous`.
    #[must_use]
    pub fn believes(&self, clock: Wall, previous: Wall, stamp: Wall) -> bool {
        match self.only(clock, previous) {
            Some(only) => stamp == only,
            None => {
                let close = stamp - clock <= self.clocks && clock - stamp <= self.clocks;
                close && stamp >= previous && stamp - previous <= self.jump
            }
        }
    }

    /// The stamp that an honest proposer uses after `previous`.
    #[must_use]
    pub fn stamp(&self, clock: Wall, previous: Wall) -> Wall {
        self.only(clock, previous).unwrap_or_else(|| clock.max(previous).min(previous + self.jump))
    }

    /// The only valid stamp while log time is ahead of the clock, or far behind it.
    fn only(&self, clock: Wall, previous: Wall) -> Option<Wall> {
        if previous - clock > self.clocks {
            return Some(previous);
        }
        let reach = previous + self.jump;
        (clock - reach > self.clocks).then_some(reach)
    }
}
