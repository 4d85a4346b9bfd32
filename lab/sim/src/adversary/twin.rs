//! The second copy of a twin.
//!
//! The second copy is another instance of the honest protocol with the same key, but its own store and state machine.
//! Its executor completes every effect immediately, because Byzantine nodes do not wait for disk writes. Its clock is
//! slightly ahead, so the two copies propose different values even after the same inputs. Only its messages are
//! recorded, because the checkers ignore the state of Byzantine nodes.

use std::sync::Arc;

use quorumscope_core::executor::{Executor, Output};
use quorumscope_core::machine::any::AnyMachine;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::{Input, Protocol};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{MonoTime, NodeId, Now, TimeDelta, WallTime};

/// The offset of the second copy's wall clock.
const CLOCK_OFFSET: TimeDelta = TimeDelta::from_millis(1);

/// The second copy of a node. Clones share it until one of them steps.
#[derive(Clone, Debug)]
pub(crate) struct TwinCopy<P: Protocol>(Arc<Executor<P, Sessions<AnyMachine>>>);

impl<P: Protocol> TwinCopy<P> {
    /// Starts from the disk of the first copy.
    pub(crate) fn recover(
        config: &P::Config,
        node: NodeId,
        image: &DiskImage<P::Hard>,
        initial_machine: Sessions<AnyMachine>,
        seed: u64,
        now: Now,
    ) -> Self {
        let executor = Executor::recover(config, node, image.clone(), initial_machine, seed, with_clock_offset(now));
        Self(Arc::new(executor))
    }

    pub(crate) fn protocol(&self) -> &P {
        self.0.protocol()
    }

    pub(crate) fn has_halted(&self) -> bool {
        self.0.stop_reason().is_some()
    }

    pub(crate) fn deadline(&self) -> Option<MonoTime> {
        self.0.next_deadline()
    }

    /// Processes an input to completion and returns the outputs.
    pub(crate) fn step(&mut self, now: Now, input: Input<P::Message>) -> Vec<Output<P>> {
        let mut outputs = Vec::new();
        // A Byzantine node may violate its own invariants. It then stays silent.
        let _ = Arc::make_mut(&mut self.0).step(with_clock_offset(now), input, |output| outputs.push(output));
        outputs
    }
}

fn with_clock_offset(now: Now) -> Now {
    Now { wall: WallTime(now.wall.0.saturating_add(CLOCK_OFFSET.0)), ..now }
}
