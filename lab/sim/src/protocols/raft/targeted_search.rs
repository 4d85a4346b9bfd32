//! The fault plans that expose each disabled Raft rule.

use quorumscope_core::entry::DurabilityClass;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::{Config, SnapshotConfig};
use quorumscope_core::rules::{Rule, Switches};
use quorumscope_core::types::TimeDelta;

use super::explore::small_snapshot_config;
use super::setup::defaults;
use crate::explore::targeted_search::{SLOW_DISK, busy_plan, heavy_plan};
use crate::protocols::Settings;
use crate::scenario::profile::{FaultPlan, Profile};

/// The plan for one rule. Handles the election rules and delegates the rest to `replication_plan`.
pub(super) fn plan_for_rule(rule: Rule) -> FaultPlan {
    match rule {
        // Figure 8 needs entries of old terms to be replicated one at a time, and repeated leader crashes.
        Rule::CommitOwnTermOnly => FaultPlan {
            settings: raft_settings(Config { max_entries_per_append: 1, ..basic_election_config() }),
            crashes: 8,
            partitions: 4,
            one_way_cuts: 0,
            at_leader_percent: 90,
            downtime: (TimeDelta::from_millis(100), TimeDelta::from_millis(600)),
            ..busy_plan()
        },
        // Pre-vote has its own up-to-date check, which would mask this rule, so pre-vote is off.
        Rule::UpToDateCheck => FaultPlan {
            settings: raft_settings(basic_election_config()),
            partitions: 6,
            at_leader_percent: 60,
            ..busy_plan()
        },
        // Two candidates must request votes at the same time.
        Rule::OneVotePerTerm => FaultPlan {
            settings: raft_settings(split_vote_config()),
            crashes: 6,
            at_leader_percent: 100,
            ..busy_plan()
        },
        // A vote is lost only while the disk is slow. The node then votes twice only if it restarts quickly and another
        // candidate requests a vote in the same term. Clock jumps provide frequent elections.
        Rule::PersistVoteBeforeReply | Rule::PersistBeforeCampaign => FaultPlan {
            settings: raft_settings(split_vote_config()),
            disk: SLOW_DISK,
            slow_disk: (TimeDelta::from_millis(50), TimeDelta::from_millis(150)),
            crashes: 120,
            downtime: (TimeDelta::from_millis(1), TimeDelta::from_millis(10)),
            at_leader_percent: 30,
            skews: 200,
            ..busy_plan()
        },
        // A node with a shorter log must depose a leader that has unreplicated entries, and those entries must be
        // replaced while the old leader is still persisting the new term. Clock jumps start elections during appends.
        Rule::WrittenNamesEntry => FaultPlan {
            settings: raft_settings(Config { pre_vote: false, ..defaults().config }),
            disk: SLOW_DISK,
            crashes: 0,
            skews: 150,
            ..busy_plan()
        },
        _ => replication_plan(rule),
    }
}

/// Plans for the replication and storage rules.
fn replication_plan(rule: Rule) -> FaultPlan {
    match rule {
        Rule::PersistAppendBeforeReply => FaultPlan {
            disk: SLOW_DISK,
            slow_disk: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
            crashes: 8,
            partitions: 4,
            at_leader_percent: 70,
            downtime: (TimeDelta::from_millis(5), TimeDelta::from_millis(300)),
            ..busy_plan()
        },
        // A candidate without the lost entries must depend on the vote of the node that lost its disk.
        Rule::LostStoreDoesNotVote => FaultPlan {
            settings: raft_settings(split_vote_config()),
            crashes: 3,
            lost_disks: 2,
            at_leader_percent: 30,
            partitions: 50,
            one_way_cuts: 0,
            cut_time: (TimeDelta::from_millis(150), TimeDelta::from_millis(300)),
            ..busy_plan()
        },
        // The node forgets its vote on the new leader's first message. A second vote needs an even later RequestVote
        // from a candidate whose log is at least as up to date, so the plan has delayed messages and lagging logs.
        Rule::VoteKeptWithinTerm => FaultPlan {
            settings: raft_settings(split_vote_config()),
            latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(80)),
            drop_ppm: 150_000,
            crashes: 20,
            downtime: (TimeDelta::from_millis(50), TimeDelta::from_millis(200)),
            partitions: 50,
            one_way_cuts: 0,
            cut_time: (TimeDelta::from_millis(150), TimeDelta::from_millis(300)),
            skews: 150,
            at_leader_percent: 60,
            ..busy_plan()
        },
        Rule::ConsistencyCheck | Rule::CommitVerifiedPrefix | Rule::KeepMatchingSuffix | Rule::BackUpOnConflict => {
            FaultPlan {
                partitions: 6,
                at_leader_percent: 80,
                latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(80)),
                ..busy_plan()
            }
        }
        Rule::ExactlyOnce => FaultPlan { client_timeout: TimeDelta::from_millis(60), ..busy_plan() },
        Rule::MajorityQuorum => busy_plan(),
        Rule::RandomizedTimeout => FaultPlan {
            settings: raft_settings(basic_election_config()),
            latency: (TimeDelta::from_millis(10), TimeDelta::from_millis(10)),
            drifts: 0,
            skews: 0,
            ..heavy_plan()
        },
        _ => membership_plan(rule),
    }
}

/// Plans for the membership and snapshot rules.
fn membership_plan(rule: Rule) -> FaultPlan {
    match rule {
        // Joint consensus masks this rule, because it needs the old majority, which knows of every leader. Without
        // joint consensus, only single-node changes are safe, and only with this rule. Leaders change often and commit
        // slowly, so a change may reach a leader that has not committed anything yet.
        Rule::ChangeAfterOwnCommit => FaultPlan {
            settings: raft_settings(basic_election_config()),
            disk: (TimeDelta::from_millis(20), TimeDelta::from_millis(40)),
            latency: (TimeDelta::from_millis(5), TimeDelta::from_millis(40)),
            membership_changes: 16,
            single_node_changes: true,
            skews: 200,
            partitions: 16,
            one_way_cuts: 0,
            cut_time: (TimeDelta::from_millis(200), TimeDelta::from_millis(1_200)),
            at_leader_percent: 90,
            rules_off: vec![Rule::JointConsensus],
            ..busy_plan()
        },
        // These need many kinds of faults to coincide, and heavy runs have all kinds.
        Rule::OneChangeAtATime | Rule::SnapshotRetry => Profile::Heavy.plan(),
        Rule::LeavingMayCampaign | Rule::JointConsensus | Rule::ConfigurationFollowsLog => {
            FaultPlan { membership_changes: 12, partitions: 8, at_leader_percent: 90, ..busy_plan() }
        }
        Rule::PromoteCaughtUp | Rule::AutoLeave => {
            FaultPlan { membership_changes: 12, at_leader_percent: 90, ..heavy_plan() }
        }
        Rule::AdoptHigherTerm => FaultPlan { partitions: 6, at_leader_percent: 80, ..heavy_plan() },
        Rule::SnapshotCarriesSessions => {
            FaultPlan { settings: raft_settings(small_snapshot_config(12)), crashes: 8, ..busy_plan() }
        }
        // A receiver must crash after its reply and before its sync.
        Rule::SnapshotDurableBeforeReply => FaultPlan {
            settings: raft_settings(small_snapshot_config(12)),
            disk: SLOW_DISK,
            slow_disk: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
            crashes: 40,
            downtime: (TimeDelta::from_millis(50), TimeDelta::from_millis(600)),
            at_leader_percent: 10,
            ..busy_plan()
        },
        // A duplicate of a whole snapshot must arrive after newer entries, and after a newer snapshot or a restart.
        Rule::StaleSnapshotIgnored | Rule::SnapshotKeepsNewerLog => FaultPlan {
            settings: raft_settings(Config {
                snapshots: SnapshotConfig { threshold: 4, retained_entries: 0, ..SnapshotConfig::default() },
                ..defaults().config
            }),
            duplicate_ppm: 300_000,
            latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(120)),
            crashes: 60,
            downtime: (TimeDelta::from_millis(1), TimeDelta::from_millis(60)),
            at_leader_percent: 10,
            partitions: 40,
            one_way_cuts: 0,
            cut_time: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
            ..busy_plan()
        },
        _ => read_plan(rule),
    }
}

/// Plans for the read rules and all remaining ones.
fn read_plan(rule: Rule) -> FaultPlan {
    match rule {
        // Check-quorum is off, so that a deposed leader keeps serving the clients that can still reach it.
        Rule::ReadIndexConfirmsLeadership => FaultPlan {
            settings: raft_settings(Config { check_quorum: false, ..defaults().config }),
            reads: [Some(ReadConsistency::Index); 4],
            keys: 1,
            partitions: 8,
            at_leader_percent: 100,
            ..busy_plan()
        },
        // A read must reach a new leader before its first entry is committed, so use slow disks and many leader
        // changes.
        Rule::ReadWaitsForOwnTermCommit => FaultPlan {
            disk: (TimeDelta::from_millis(20), TimeDelta::from_millis(40)),
            reads: [Some(ReadConsistency::Index); 4],
            keys: 1,
            crashes: 12,
            transfers: 20,
            at_leader_percent: 100,
            ..busy_plan()
        },
        // A new leader must commit while the old one is cut off and still trusts its lease. Clients with short timeouts
        // reach both. Slow and fast clocks, within a wide bound, make this likely.
        Rule::LeaseDriftBound => FaultPlan {
            settings: raft_settings(Config { pre_vote: false, ..lease_config(400_000) }),
            drifts: 20,
            drift_ppm: 400_000,
            ..fast_lease_reads(busy_plan())
        },
        // This needs slow replies. It is seldom found, because the fastest replies form the quorum.
        Rule::LeaseFromSend => FaultPlan {
            settings: raft_settings(lease_config(0)),
            latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(70)),
            drifts: 0,
            ..fast_lease_reads(busy_plan())
        },
        // The old leader must miss the election that it requested, or one in which nodes voted before its lease
        // expired.
        Rule::VoteLease | Rule::LeaseEndsAtTransfer => FaultPlan {
            settings: raft_settings(Config { pre_vote: false, ..lease_config(20_000) }),
            drop_ppm: 200_000,
            transfers: 60,
            ..fast_lease_reads(busy_plan())
        },
        // A partition must separate the leader and two observers from two other voters, with clients on both sides.
        Rule::VotersConfirm => FaultPlan {
            reads: [Some(ReadConsistency::Index); 4],
            keys: 1,
            observers: 1,
            non_voter_time: (TimeDelta::from_millis(12_000), TimeDelta::from_millis(12_700)),
            partitions: 20,
            one_way_cuts: 0,
            crashes: 0,
            at_leader_percent: 0,
            client_timeout: TimeDelta::from_millis(100),
            ..busy_plan()
        },
        // A single voter fails at its first commit. Five voters need a leader that crashes with a slow disk.
        Rule::LeaderCopyIsDurable => FaultPlan {
            disk: SLOW_DISK,
            slow_disk: (TimeDelta::from_millis(100), TimeDelta::from_millis(400)),
            crashes: 12,
            at_leader_percent: 90,
            ..busy_plan()
        },
        // Two requests must be in flight at once, and the first must be lost. A run sends two after its faults end.
        Rule::EachNumberByItself | Rule::NamedByItsOpening => busy_plan(),
        Rule::MajorityConfirmsTime => FaultPlan { wall_clock_jumps: true, ..heavy_plan() },
        // The checker verifies every early acknowledgement, so no special faults are needed.
        Rule::EarlyAnswerIsDurable => FaultPlan { classes: [DurabilityClass::Relaxed; 4], ..busy_plan() },
        // A voter that holds entries which no other node has must be asked to feed a lagging non-voter.
        Rule::FeederSendsCommitted => FaultPlan {
            zones: true,
            observers: 3,
            drop_ppm: 200_000,
            partitions: 8,
            at_leader_percent: 90,
            ..busy_plan()
        },
        // An edge must leave and rejoin with other ranges, while clients write to all ranges.
        Rule::EdgeResyncs => FaultPlan { edges: 4, ..busy_plan() },
        Rule::LeaderDiskWorks => FaultPlan { permanent_disk_hang: true, ..heavy_plan() },
        // These rules matter only during a cut or crash, and the fault-free period ends both.
        Rule::HandOverInCalm => FaultPlan { zones: true, ..heavy_plan() },
        Rule::CheckQuorum | Rule::TransferHasDeadline => FaultPlan { one_way_cuts: 4, transfers: 10, ..heavy_plan() },
        _ => busy_plan(),
    }
}

fn raft_settings(config: Config<Switches>) -> Settings {
    let mut settings = Profile::None.settings();
    settings.raft.config = config;
    settings
}

/// Elections as in the Raft paper, without pre-vote and check-quorum.
fn basic_election_config() -> Config<Switches> {
    Config { pre_vote: false, check_quorum: false, ..defaults().config }
}

/// A timeout range so narrow that many nodes campaign at once, with pre-vote off so that it cannot separate them.
fn split_vote_config() -> Config<Switches> {
    Config { election_timeout: (TimeDelta::from_millis(150), TimeDelta::from_millis(155)), ..basic_election_config() }
}

/// Settings for lease reads: a narrow timeout range, so that a new leader is elected early, and this drift bound.
fn lease_config(drift_bound_ppm: u32) -> Config<Switches> {
    Config {
        election_timeout: (TimeDelta::from_millis(150), TimeDelta::from_millis(170)),
        drift_bound_ppm,
        ..defaults().config
    }
}

/// Isolates leaders repeatedly, while clients read one key by lease and quickly retry on another node.
fn fast_lease_reads(plan: FaultPlan) -> FaultPlan {
    FaultPlan {
        reads: [Some(ReadConsistency::Lease); 4],
        keys: 1,
        think: (TimeDelta::from_millis(10), TimeDelta::from_millis(60)),
        clients: 12,
        operations: 4_000,
        client_timeout: TimeDelta::from_millis(30),
        latency: (TimeDelta::from_millis(1), TimeDelta::from_millis(5)),
        crashes: 0,
        partitions: 30,
        one_way_cuts: 0,
        cut_time: (TimeDelta::from_millis(250), TimeDelta::from_millis(500)),
        skews: 0,
        at_leader_percent: 100,
        ..plan
    }
}
