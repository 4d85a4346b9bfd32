//! Tests that the rules which Raft reports agree with its behaviour.
//!
//! `verdicts` recomputes each evaluation from the records. `behaviour` compares the verdicts with the step's messages,
//! writes and status, in both directions.

mod behaviour;
mod facts;
mod verdicts;

use std::sync::Arc;

use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::{Effect, Effects, Input, Protocol as _};
use quorumscope_core::protocols::raft::{Config, InstallSnapshot, Message, Raft, RequestVoteReply};
use quorumscope_core::record::Record;
use quorumscope_core::rules::{AllOn, Rule};
use quorumscope_core::snapshot::{Exporter, Snapshot, SnapshotMeta, Spool, SpoolFile};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Now, Term, Time, TimeDelta, WallTime};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::scenario::profile::{FaultPlan, Profile, SHORTEST_RUN, generate};

use self::facts::{RaftStep, SnapshotTransfers};
use crate::protocols::paper_tests::{Harness, assert_accepted, for_each_step};
use crate::sweep;

/// Every third run switches one of these rules off.
const SWITCHES: [Rule; 22] = [
    Rule::OneVotePerTerm,
    Rule::ConsistencyCheck,
    Rule::UpToDateCheck,
    Rule::CommitOwnTermOnly,
    Rule::MajorityQuorum,
    Rule::RejectStaleLeader,
    Rule::IgnoreStaleReplies,
    Rule::KeepMatchingSuffix,
    Rule::CommitVerifiedPrefix,
    Rule::PersistAppendBeforeReply,
    Rule::PersistVoteBeforeReply,
    Rule::PersistBeforeCampaign,
    Rule::VoteKeptWithinTerm,
    Rule::RandomizedTimeout,
    Rule::AdoptHigherTerm,
    Rule::BackUpOnConflict,
    Rule::JointConsensus,
    Rule::OneChangeAtATime,
    Rule::PromoteCaughtUp,
    Rule::ChangeAfterOwnCommit,
    Rule::SnapshotKeepsNewerLog,
    Rule::VoteLease,
];

/// The runs cycle through these sizes.
const CLUSTER_SIZES: [u32; 17] = [5, 3, 5, 4, 3, 5, 3, 2, 5, 3, 4, 5, 3, 5, 3, 5, 1];

/// The runs from this seed on use the paper's preset.
const FIRST_PRESET_SEED: u64 = 200;

#[test]
fn verdicts_agree_with_generated_runs() {
    let mut harness = Harness::new(include_str!("../paper.toml"));
    let seeds =
        sweep::long::seeds(0..FIRST_PRESET_SEED).chain(sweep::long::seeds(FIRST_PRESET_SEED..FIRST_PRESET_SEED + 40));
    for scenario in seeds.map(generated_scenario).chain(rare_case_scenarios()) {
        let mut transfers = SnapshotTransfers::default();
        harness.run(&scenario, |step| {
            let raft_step = RaftStep::new(step, &mut transfers);
            verdicts::check(&raft_step)?;
            behaviour::check(&raft_step)
        });
    }
    check_unsimulated_inputs(&mut harness);
    if sweep::long::is_complete() {
        // `follow.vote` is reported only if it is waived.
        assert_eq!(harness.unreached(), ["follow.vote passed"]);
    }
}

/// Judges the steps of a run that another sweep has simulated.
pub(crate) fn judge_records(scenario: &Scenario, records: &[Record]) {
    let mut transfers = SnapshotTransfers::default();
    for_each_step(scenario, [records], |step| {
        let raft_step = RaftStep::new(step, &mut transfers);
        assert_accepted(step, verdicts::check(&raft_step));
    });
}

/// The first part of a run with heavy faults and frequent elections.
fn generated_scenario(seed: u64) -> Scenario {
    let mut plan = FaultPlan { skews: 30, partitions: 6, membership_changes: 5, transfers: 4, ..Profile::Heavy.plan() };

    // Coprime moduli combine the settings independently of each other.
    let config = &mut plan.settings.raft.config;
    config.pre_vote = seed % 5 < 2;
    config.check_quorum = seed % 7 < 4;
    config.leader_no_op = seed % 11 > 2;
    if seed >= FIRST_PRESET_SEED {
        config.use_paper_preset();
    }
    if seed % 13 == 1 {
        config.max_entry_bytes = 12;
    }
    if seed % 4 == 1 {
        plan.latency.1 = TimeDelta::from_millis(80);
    }

    let mut rules_off = Vec::new();
    if seed.is_multiple_of(3) {
        rules_off.push(SWITCHES[seed as usize / 3 % SWITCHES.len()]);
    }
    if rules_off == [Rule::KeepMatchingSuffix] {
        // A node could lose a committed configuration, and its log would no longer show its voters.
        plan.membership_changes = 0;
        plan.observers = 0;
        plan.lost_disks = 0;
    }

    let nodes = CLUSTER_SIZES[seed as usize % CLUSTER_SIZES.len()];
    let mut scenario = generate(ProtocolName::Raft, nodes, seed, &plan, SHORTEST_RUN, &rules_off);
    scenario.end_at(Time(8_000_000));
    scenario
}

/// A conflict with a committed entry, a snapshot that the log already covers, and a hung disk without a successor or
/// without a commit.
fn rare_case_scenarios() -> [Scenario; 4] {
    let conflict = include_str!("../../../../../../scenarios/witness/commit-verified-prefix.toml");
    let snapshot = include_str!("../../../../../../scenarios/witness/snapshot-keeps-newer-log.toml");
    let hung_disk = r#"
        protocol = "raft"
        nodes = 3
        until = "3s"
        step = [
            { at = "1s", disk = { node = "leader", latency = "60s" } },
            { at = "1s", drop = { kind = "timeout-now", for = "2s" } },
            { at = "1s", propose = { to = "leader", set = { key = "x", value = "1" } } },
        ]
    "#;
    let cut_link = include_str!("../../../../../../tests/scenarios/found/hung-leader-with-cut-link.toml");
    let parse = |text| Scenario::from_toml(text).expect("a valid scenario");
    [parse(conflict), Scenario { rules_off: Vec::new(), ..parse(snapshot) }, parse(hung_disk), parse(cut_link)]
}

/// Gives a node the inputs that generated runs lack.
fn check_unsimulated_inputs(harness: &mut Harness) {
    let voters = vec![NodeId(1), NodeId(2)];
    let membership = Membership::from_voters(voters.clone());
    let meta = SnapshotMeta {
        index: LogIndex(1),
        term: Term(1),
        log_time: WallTime(0),
        membership: membership.clone(),
        digest: Digest(0),
        subscription: None,
    };
    let install = |index, total| {
        let meta = SnapshotMeta { index: LogIndex(index), ..meta.clone() };
        let install = InstallSnapshot {
            term: Term(1),
            meta,
            total,
            checksum: None,
            offset: 0,
            data: bytes::Bytes::new(),
            round: 1,
        };
        Message::InstallSnapshot(Box::new(install))
    };
    let vote = Message::RequestVoteReply(RequestVoteReply { term: Term(1), vote_granted: true });

    let config = Config::new(voters, AllOn);
    let mut image = DiskImage::formatted(1, NodeId(1), membership);
    let voter = Raft::recover(&config, NodeId(1), &image, 1, Now::default()).unwrap();
    let mut node_with_disk_state = voter.clone();
    node_with_disk_state.set_spool(Arc::new(StateOnDisk));
    let projection = SnapshotMeta { subscription: Some(Digest(1)), ..meta.clone() };
    image.snapshot = Some(Arc::new(Snapshot { meta: projection, data: Default::default() }));
    let edge = Raft::recover(&config, NodeId(1), &image, 1, Now::default()).unwrap();

    for (node, message, expected) in [
        (&voter, install(0, 1), "message.well-formed failed"),
        (&voter, install(1, u64::MAX), "message.size failed"),
        (&voter, vote, "message.member failed"),
        (&node_with_disk_state, install(1, 0), "snapshot.export failed"),
        (&edge, install(2, 0), "message.partial-store failed"),
    ] {
        let mut raft = node.clone();
        let mut effects = Effects::new();
        effects.set_explaining(true);
        raft.step(Now::default(), Input::Receive { from: NodeId(3), message }, &mut effects);

        let last_evaluation = effects.as_slice().iter().rfind(|effect| matches!(effect, Effect::Evaluated(_)));
        let Some(Effect::Evaluated(evaluation)) = last_evaluation else { panic!("no report in place of `{expected}`") };
        assert_eq!(evaluation.to_string(), expected);
        assert_eq!(raft.snapshot(), node.snapshot());
        harness.record_outcome(evaluation, &[]);
    }
}

/// A state machine on disk that has no export yet.
#[derive(Debug)]
struct StateOnDisk;

impl Spool for StateOnDisk {
    fn create(&self, _: &SnapshotMeta, _: u64) -> Option<Arc<dyn SpoolFile>> {
        None
    }

    fn exporter(&self) -> Option<&dyn Exporter> {
        Some(self)
    }
}

impl Exporter for StateOnDisk {
    fn export(&self, _: LogIndex) -> Option<Arc<Snapshot>> {
        None
    }

    fn has_failed(&self) -> bool {
        false
    }
}
