//! Membership changes in simulated runs: random steps, hand-written scripts, and the checker's invariant.

use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::membership::Membership;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId, Time, TimeDelta};
use quorumscope_federation::node::Group;

use super::check::{Checker, Invariant};
use super::named::{SOURCE, TARGET, disturb_at, millis, step_at, two_way_loss, with_steps};
use super::script::{Action, Script, When};
use crate::sim::{FOREVER, ScriptRng, Traffic};

const SPARE: NodeId = NodeId(6);

/// Two of the four equally likely kinds of script. The others have no membership changes.
const REPLACE_VOTER: u32 = 1;
const RANDOM_CHANGES: u32 = 2;

/// Adds membership changes. A quarter of the scripts replace a voter that lost its disk; another quarter change the
/// voters at random.
pub(super) fn add_membership_changes(mut script: Script) -> Script {
    let mut rng = ScriptRng(Rng::new(script.seed, 11));
    let node_count = script.founders.len() as u32;
    let voter_count = script.cluster_voters.len() as u32;
    let kind = rng.number_between(1, 4);

    // Limit quarantines, which could cost the run its majority: the log cannot foresee a lost disk and does not know
    // that the two groups may start with different voters.
    let max_quarantines = match kind {
        REPLACE_VOTER => 0,
        RANDOM_CHANGES => usize::MAX,
        _ => 1,
    };
    let mut quarantine_count = 0;
    for (when, action) in core::mem::take(&mut script.steps) {
        if matches!(action, Action::Quarantine(_)) {
            if quarantine_count == max_quarantines {
                continue;
            }
            quarantine_count += 1;
        }
        script.steps.push((when, action));
    }

    let mut actions = Vec::new();
    match kind {
        REPLACE_VOTER => {
            let lost_voter = NodeId(rng.number_between(1, voter_count));
            let replacement = NodeId(rng.number_between(voter_count + 1, node_count + 1));
            actions.extend([
                Action::LoseDisk(lost_voter),
                Action::Promote(replacement),
                Action::Demote(lost_voter),
                Action::Leave(lost_voter),
            ]);
            actions.swap(1, rng.number_between(1, 2) as usize);
        }
        RANDOM_CHANGES => {
            for _ in 0..rng.number_between(2, 7) {
                actions.push(match rng.number_between(1, 7) {
                    1..=3 => Action::Promote(NodeId(rng.number_between(1, node_count + 1))),
                    4..=6 => Action::Demote(NodeId(rng.number_between(1, node_count))),
                    _ => Action::Quarantine(NodeId(rng.number_between(2, node_count))),
                });
            }
        }
        _ => return script,
    }

    let mut time = Time(0) + TimeDelta::from_secs(2);
    for action in actions {
        let gap = if rng.one_in(3) { rng.millis_between(0, 300) } else { rng.millis_between(300, 4_000) };
        time = time + gap;
        script.steps.push((When::At(time), action));
    }
    // n1 issues the tokens.
    script.steps.retain(|(_, action)| *action != Action::Leave(NodeId(1)));
    Script { data_voters: script.cluster_voters.clone(), ..script }
}

/// n2 loses its disk and is replaced by n6. The cluster then survives the loss of n1.
pub(super) fn voter_replaced() -> Script {
    with_steps([
        step_at(2_000, Action::LoseDisk(NodeId(2))),
        step_at(4_000, Action::Promote(SPARE)),
        step_at(5_000, Action::Demote(NodeId(2))),
        step_at(6_000, Action::Leave(NodeId(2))),
        step_at(7_000, Action::Crash(NodeId(1), FOREVER)),
    ])
}

/// The operator demotes n2 while n3 is down.
pub(super) fn demotion_while_voter_is_down() -> Script {
    with_steps([step_at(2_000, Action::Crash(NodeId(3), FOREVER)), step_at(6_000, Action::Demote(NodeId(2)))])
}

/// n6 is promoted. The voters then restart three times and miss the announcements for a while after each restart.
pub(super) fn restarts_after_a_promotion() -> Script {
    let restart = |at_ms| {
        let crashes = [1, 2, 3, 6].map(|node| step_at(at_ms, Action::Crash(NodeId(node), millis(100))));
        crashes
            .into_iter()
            .chain([disturb_at(at_ms, two_way_loss(&[1, 2, 3, 6], &[1, 2, 3, 6], Traffic::Views, millis(1_500)))])
    };
    with_steps([4_000, 6_000, 8_000].into_iter().flat_map(restart).chain([step_at(2_000, Action::Promote(SPARE))]))
}

/// n5 and n6 replace all founders. The host then restarts, knowing only the founders.
pub(super) fn all_voters_replaced() -> Script {
    let promotions = [TARGET, SPARE].map(|node| step_at(2_000, Action::Promote(node)));
    let demotions = (1..=3).map(|node| step_at(3_000 + 1_500 * u64::from(node), Action::Demote(NodeId(node))));
    with_steps(demotions.chain(promotions).chain([step_at(10_000, Action::Crash(SOURCE, millis(100)))]))
}

/// n2 loses its disk and hears from a leader before it gets a response to its `Up`.
pub(super) fn disk_lost() -> Script {
    with_steps([
        step_at(3_000, Action::LoseDisk(NodeId(2))),
        disturb_at(3_000, two_way_loss(&[2], &[1, 3], Traffic::Commands, millis(2_000))),
    ])
}

impl Checker {
    /// Checks, when an entry is first applied, that each group has the decided voters unless a change is in progress.
    pub fn check_members(&mut self, group: Group, entry: EntryRef<'_>) {
        if entry.kind == EntryKind::Configuration {
            self.members[group as usize] = Membership::decode(entry.payload);
        }
        let voters = &self.cluster.voters;
        if voters.index == LogIndex::ZERO || voters.are_changing() {
            return;
        }
        let expected = Membership::from_voters(voters.target_voters());
        let Some(unexpected) = self.members.iter().flatten().find(|members| **members != expected) else { return };
        self.require(false, Invariant::Voters, || {
            let names: Vec<String> = unexpected.members().map(|node| node.to_string()).collect();
            format!("a group has unexpected members: {}", names.join(" "))
        });
    }
}
