//! A correct second version passes a rolling upgrade, and each mistake in it fails.

use super::{assert_fails, assert_passes};
use crate::{FailureKind, ProtocolName, StateMachineTest, sweep};

mod v1 {
    use serde::{Deserialize, Serialize};

    use crate::{Context, Rng, StateMachine};

    /// The queue rejects jobs of this size or larger.
    pub(super) const SIZE_LIMIT: u64 = 90;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Queue {
        jobs: u64,
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) enum Command {
        Push { size: u64 },
    }

    pub(super) fn random_command(rng: &mut Rng) -> Command {
        Command::Push { size: rng.below(100) }
    }

    impl StateMachine for Queue {
        type Command = Command;
        type Output = ();

        fn apply(&mut self, Command::Push { size }: Command, _: &Context) {
            if size < SIZE_LIMIT {
                self.jobs += 1;
            }
        }
    }
}

/// Adds a field and a variant, and lowers a limit.
mod v2 {
    use serde::{Deserialize, Serialize};

    use crate::{Context, Previous, Rng, StateMachine};

    const SIZE_LIMIT: u64 = 50;

    // The values of `MISTAKE`.
    pub(super) const CORRECT: u8 = 0;
    pub(super) const IGNORES_VERSION: u8 = 1;
    pub(super) const NO_PREVIOUS: u8 = 2;
    pub(super) const WRONG_PREVIOUS: u8 = 3;
    pub(super) const NO_MIGRATION: u8 = 4;
    pub(super) const SAME_VERSION: u8 = 5;
    pub(super) const MIGRATION_PANICS: u8 = 6;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Queue<const MISTAKE: u8> {
        pub(super) jobs: u64,
        #[serde(default)]
        pub(super) peak: u64,
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) enum Command {
        Pop,
        Push { size: u64 },
    }

    pub(super) fn random_command(rng: &mut Rng) -> Command {
        if rng.below(2) == 0 { Command::Pop } else { Command::Push { size: rng.below(100) } }
    }

    impl<const MISTAKE: u8> StateMachine for Queue<MISTAKE> {
        type Command = Command;
        type Output = ();

        const VERSION: u32 = if MISTAKE == SAME_VERSION { 1 } else { 2 };

        fn previous() -> Option<Previous<Self>> {
            let previous = Previous::<Self>::of::<super::v1::Queue>();
            match MISTAKE {
                NO_PREVIOUS => None,
                WRONG_PREVIOUS => Some(Previous::same_formats()),
                NO_MIGRATION => Some(previous),
                MIGRATION_PANICS => Some(previous.on_activation(|_, _| panic!("a bug"))),
                _ => Some(previous.on_activation(|queue, _| queue.peak = queue.jobs)),
            }
        }

        fn apply(&mut self, command: Command, context: &Context) {
            let limit =
                if context.version >= 2 || MISTAKE == IGNORES_VERSION { SIZE_LIMIT } else { super::v1::SIZE_LIMIT };
            match command {
                Command::Push { size } if size < limit => self.jobs += 1,
                Command::Push { .. } => {}
                Command::Pop => self.jobs = self.jobs.saturating_sub(1),
            }
            self.peak = self.peak.max(self.jobs);
        }
    }
}

const COMMANDS: u32 = 60;

fn upgrade_test<const MISTAKE: u8>() -> StateMachineTest<v2::Queue<MISTAKE>> {
    StateMachineTest::new(v2::Queue::default, v2::random_command)
        .upgrade_from(v1::Queue::default, v1::random_command)
        .invariant(|queue| if queue.peak >= queue.jobs { Ok(()) } else { Err("the peak is too low".into()) })
        .commands(COMMANDS)
        .seeds(0..1)
}

#[test]
#[ignore = "slow without optimisation"]
fn correct_upgrade_passes_under_every_protocol() {
    let mut rejected = 0;
    for protocol in ProtocolName::ALL {
        let report =
            assert_passes(&upgrade_test::<{ v2::CORRECT }>().protocol(protocol).seeds(sweep::long::seeds(0..4)));
        let sent = u64::from(COMMANDS) * report.runs - report.rejected_before_upgrade;
        assert!((sent - report.interrupted..=sent).contains(&report.commands), "{protocol:?}: {report:?}");
        assert!((1..report.commands).contains(&report.commands_before_upgrade), "{protocol:?}: {report:?}");
        assert!(report.restores > 0, "{protocol:?}: {report:?}");
        rejected += report.rejected_before_upgrade;
    }
    assert!(rejected > 0);
}

#[test]
fn single_node_and_idle_cluster_upgrade() {
    for protocol in ProtocolName::ALL.into_iter().step_by(sweep::stride()) {
        assert_passes(&upgrade_test::<{ v2::CORRECT }>().protocol(protocol).nodes(1));
        assert_passes(&upgrade_test::<{ v2::CORRECT }>().protocol(protocol).commands(3));
    }
}

#[test]
fn rule_that_ignores_version_fails_under_every_protocol() {
    for protocol in ProtocolName::ALL {
        let phrases = ["Push { size: ", "`.jobs`", "`Context::version`"];
        assert_fails(&upgrade_test::<{ v2::IGNORES_VERSION }>().protocol(protocol), FailureKind::Upgrade, &phrases);
    }
}

#[test]
fn incomplete_description_of_upgrade_fails() {
    assert_fails(&upgrade_test::<{ v2::SAME_VERSION }>(), FailureKind::Setup, &["`StateMachine::VERSION`"]);
    assert_fails(&upgrade_test::<{ v2::NO_PREVIOUS }>(), FailureKind::Fatal, &["`StateMachine::previous`"]);
    assert_fails(&upgrade_test::<{ v2::WRONG_PREVIOUS }>(), FailureKind::Upgrade, &["`.peak`"]);
    assert_fails(&upgrade_test::<{ v2::NO_MIGRATION }>(), FailureKind::Invariant, &["the peak is too low"]);
    assert_fails(&upgrade_test::<{ v2::MIGRATION_PANICS }>(), FailureKind::Upgrade, &["rehearsal", "a bug"]);
}

mod nightly {
    use super::*;

    /// Users run these seeds by default, so none of them may raise a false alarm.
    #[test]
    #[ignore = "takes minutes without optimization"]
    fn correct_upgrade_passes_with_default_seeds() {
        for protocol in ProtocolName::ALL {
            for seed in 0..20 {
                let report = assert_passes(
                    &upgrade_test::<{ v2::CORRECT }>().protocol(protocol).commands(200).seeds(seed..seed + 1),
                );
                assert!(
                    (1..report.commands).contains(&report.commands_before_upgrade),
                    "{protocol:?} {seed}: {report:?}"
                );
            }
        }
    }
}
