//! Versions and checks on replicas that share a log.

use bytes::Bytes;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use crate::machine::user::agreement::Consent;
use crate::machine::user::{
    Announcement, Control, Hashes, ReplicaInfo, Reporter, ReporterAction, Scope, UserMachine, encode_command,
    encode_command_for, is_deferred,
};
use crate::machine::{Context, Previous, RawStateMachine as _, StateMachine};

#[derive(Serialize, Deserialize)]
enum Command {
    Add(u64),
}

/// Multiplies each step by `FACTOR`, which no output reveals.
#[derive(Default, Serialize, Deserialize)]
struct SumV1<const FACTOR: u64 = 1> {
    #[serde(default)]
    sum: u64,
}

impl<const FACTOR: u64> StateMachine for SumV1<FACTOR> {
    type Command = Command;
    type Output = ();

    fn apply(&mut self, Command::Add(step): Command, _: &Context) {
        self.sum += FACTOR * step;
    }
}

/// Updates its new field even before it is active.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct SumV2 {
    sum: u64,
    #[serde(default)]
    commands: u64,
}

impl StateMachine for SumV2 {
    type Command = Command;
    type Output = ();

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::<Self>::of::<SumV1>().on_activation(|state, _| state.sum += 100))
    }

    fn apply(&mut self, Command::Add(step): Command, context: &Context) {
        self.sum += u64::from(context.version) * step;
        self.commands += 1;
    }
}

/// The voter that lies in the Byzantine tests.
const BYZANTINE_NODE: u32 = 3;

/// The number of rounds after which the reporters must be idle.
const MAX_ROUNDS: u32 = 40;

/// Four voters. One that is never started can lie through [`Cluster::append`].
struct Cluster {
    is_byzantine: bool,
    log: Vec<LogEntry>,
    replicas: [Option<Replica>; 4],
    now: MonoTime,
    is_manual: bool,
    /// Whether the reporters' votes are lost, which keeps an activation open.
    drops_votes: bool,
}

struct LogEntry {
    from: NodeId,
    log_time: WallTime,
    payload: Bytes,
}

struct Replica {
    machine: UserMachine,
    reporter: Reporter,
}

impl Cluster {
    fn crash_tolerant() -> Self {
        Self::new(false)
    }

    fn byzantine() -> Self {
        Self::new(true)
    }

    fn new(is_byzantine: bool) -> Self {
        Self {
            is_byzantine,
            log: Vec::new(),
            replicas: Default::default(),
            now: MonoTime(0),
            is_manual: false,
            drops_votes: false,
        }
    }

    /// Starts or restarts nodes, which replay the whole log.
    fn start_nodes<S: StateMachine + Default>(&mut self, nodes: &[u32]) {
        for &node in nodes {
            let info = ReplicaInfo::new(NodeId(node), (0..4).map(NodeId).collect(), self.is_byzantine);
            let mut machine = UserMachine::in_cluster(S::default(), info);
            for (index, entry) in (1..).zip(&self.log) {
                apply_entry(&mut machine, index, entry);
            }
            let mut announcement = Announcement::for_machine::<S>();
            if self.is_manual {
                announcement = announcement.with_manual_activation();
            }
            let reporter = Reporter::new(NodeId(node), announcement, LogIndex(self.log.len() as u64));
            self.replicas[node as usize] = Some(Replica { machine, reporter });
        }
        self.run_until_idle();
    }

    fn append(&mut self, from: u32, payload: Bytes) {
        let entry = LogEntry { from: NodeId(from), log_time: WallTime(self.now.0), payload };
        for Replica { machine, .. } in self.replicas.iter_mut().flatten() {
            apply_entry(machine, self.log.len() as u64 + 1, &entry);
        }
        self.log.push(entry);
    }

    fn add_and_settle(&mut self, step: u64) {
        self.append(0, encode_command::<SumV1>(&Command::Add(step), "").unwrap());
        self.run_until_idle();
    }

    /// Runs the reporters until all are idle.
    fn run_until_idle(&mut self) {
        for _ in 0..MAX_ROUNDS {
            self.now = self.now + TimeDelta::from_secs(1);
            let mut is_idle = true;
            for node in 0..4 {
                let Some(Replica { machine, reporter }) = &mut self.replicas[node as usize] else { continue };
                if machine.failure().is_some() {
                    continue;
                }
                match reporter.next_action(machine.agreement(), LogIndex::ZERO, self.now) {
                    ReporterAction::Wait(None) => continue,
                    // A failed rehearsal is repeated forever.
                    ReporterAction::Wait(Some(_))
                        if machine.agreement().is_confirmed(Scope::State, LogIndex(u64::MAX)) =>
                    {
                        continue;
                    }
                    ReporterAction::Propose(Control::Vote { .. }) if self.drops_votes => continue,
                    ReporterAction::Wait(Some(_)) => {}
                    ReporterAction::Rehearse => {
                        reporter.on_rehearsed(machine.rehearse(WallTime(0)), self.now, self.now)
                    }
                    ReporterAction::Propose(control) => self.append(node, control.encode()),
                }
                is_idle = false;
            }
            if is_idle {
                return;
            }
        }
        panic!("the cluster never becomes idle");
    }

    fn request_activation(&mut self, nodes: &[usize]) {
        for &node in nodes {
            let Replica { machine, reporter } = self.replicas[node].as_mut().unwrap();
            reporter.request_activation(machine.agreement().last_cancellation_index());
        }
        self.run_until_idle();
    }

    fn machine(&self, node: usize) -> &UserMachine {
        &self.replicas[node].as_ref().unwrap().machine
    }

    fn assert_healthy(&self) {
        for Replica { machine, reporter } in self.replicas.iter().flatten() {
            assert_eq!(machine.failure(), None);
            assert!(reporter.has_started(machine.agreement()));
            assert!(machine.agreement().is_confirmed(Scope::State, LogIndex(u64::MAX)));
            assert_eq!(machine.snapshot(), self.machine(0).snapshot());
        }
    }
}

fn apply_entry(machine: &mut UserMachine, index: u64, entry: &LogEntry) {
    let LogEntry { from, log_time, payload } = entry;
    match Control::decode(payload) {
        Some(control) => machine.apply_control(LogIndex(index), *log_time, *from, &control),
        None => drop(machine.apply(LogIndex(index), *log_time, payload)),
    }
}

#[test]
fn version_is_activated_once_all_voters_run_it() {
    for is_byzantine in [false, true] {
        let mut cluster = Cluster::new(is_byzantine);
        cluster.start_nodes::<SumV1>(&[0, 1, 2, 3]);
        cluster.add_and_settle(1);

        // Node 1 is rolled back before the last node is upgraded.
        cluster.start_nodes::<SumV2>(&[0, 1, 2]);
        cluster.start_nodes::<SumV1>(&[1]);
        cluster.start_nodes::<SumV2>(&[3]);
        cluster.add_and_settle(1);
        cluster.assert_healthy();
        assert_eq!(cluster.machine(0).agreement().voters_blocking_upgrade(), [NodeId(1)]);

        // The upgrade of node 1 activates version 2.
        cluster.start_nodes::<SumV2>(&[1]);
        cluster.add_and_settle(1);
        cluster.assert_healthy();
        assert_eq!(cluster.machine(0).state(), Some(&SumV2 { sum: 104, commands: 1 }));

        cluster.start_nodes::<SumV1>(&[2]);
        assert!(cluster.machine(2).failure().unwrap().contains("cannot be rolled back"));
    }
}

#[test]
fn new_cluster_starts_at_its_own_version() {
    let mut cluster = Cluster::crash_tolerant();
    cluster.start_nodes::<SumV2>(&[0, 1, 2]);
    cluster.add_and_settle(1);
    assert_eq!(cluster.machine(0).state(), Some(&SumV2 { sum: 2, commands: 1 }));
}

#[test]
fn dispute_ends_when_corrected_binaries_report() {
    for is_byzantine in [false, true] {
        let mut cluster = Cluster::new(is_byzantine);
        cluster.start_nodes::<SumV1>(&[0, 1]);
        cluster.start_nodes::<SumV1<2>>(&[2, 3]);
        cluster.add_and_settle(1);
        let index = cluster.machine(0).agreement().disputed_index().unwrap();
        assert!((0..4).all(|node| cluster.machine(node).failure().is_none()));

        cluster.start_nodes::<SumV1>(&[2]);
        assert!(cluster.machine(3).failure().unwrap().contains(&format!("a quorum's at index {index},")));
        cluster.start_nodes::<SumV1>(&[3]);
        cluster.assert_healthy();
    }
}

#[test]
fn difference_in_unversioned_field_is_found_and_corrected_by_upgrade() {
    #[derive(Default, Serialize, Deserialize)]
    struct Unversioned<const STEP: u64>(SumV2);

    impl<const STEP: u64> StateMachine for Unversioned<STEP> {
        type Command = Command;
        type Output = ();

        fn apply(&mut self, Command::Add(step): Command, _: &Context) {
            self.0.sum += step;
            self.0.commands += STEP;
        }
    }

    let mut cluster = Cluster::crash_tolerant();
    cluster.start_nodes::<SumV1>(&[0, 1]);
    cluster.start_nodes::<Unversioned<1>>(&[2]);
    cluster.start_nodes::<Unversioned<2>>(&[3]);
    cluster.add_and_settle(1);

    let has_stopped = [0, 1, 2, 3].map(|node| cluster.machine(node).failure().is_some());
    assert!(matches!(has_stopped, [false, false, third, fourth] if third != fourth), "{has_stopped:?}");
    cluster.start_nodes::<SumV2>(&[0, 1, 2, 3]);
    cluster.assert_healthy();
}

#[test]
fn byzantine_voter_chooses_no_version_and_blocks_no_command() {
    for version in [0, 1, u32::MAX] {
        let mut cluster = Cluster::byzantine();
        cluster
            .append(BYZANTINE_NODE, Control::Announce(Announcement { version, consent: Consent::Automatic }).encode());
        cluster.start_nodes::<SumV1>(&[0, 1, 2]);
        assert_eq!(cluster.machine(0).version(), Some(1));

        cluster.append(BYZANTINE_NODE, Control::Check { scope: Scope::Format, from: LogIndex(u64::MAX) }.encode());
        let check = LogIndex(cluster.log.len() as u64);
        // Nodes 4 and 5 are not voters.
        for from in [3, 3, 4, 5] {
            cluster.append(from, Control::Report { check, hashes: Some(Hashes::default()) }.encode());
        }
        assert_eq!(cluster.machine(0).agreement().disputed_index(), None);

        cluster.append(BYZANTINE_NODE, Bytes::from_static(b"no command"));
        cluster.append(BYZANTINE_NODE, encode_command::<SumV2>(&Command::Add(7), "").unwrap());
        cluster.add_and_settle(1);
        cluster.assert_healthy();
        assert_eq!(cluster.machine(0).state::<SumV1>().unwrap().sum, 1);
    }
}

/// An operator removes the voters that an upgrade waits for.
#[test]
fn upgrade_waits_for_byzantine_voter_with_higher_version() {
    let mut cluster = Cluster::byzantine();
    cluster.start_nodes::<SumV1>(&[0, 1, 2]);
    cluster
        .append(BYZANTINE_NODE, Control::Announce(Announcement { version: 9, consent: Consent::Automatic }).encode());
    cluster.start_nodes::<SumV2>(&[0, 1, 2]);
    assert_eq!(cluster.machine(0).version(), Some(1));
    assert_eq!(cluster.machine(0).agreement().voters_blocking_upgrade(), [NodeId(3)]);
}

#[test]
fn large_byzantine_state_is_compared_at_limited_rate() {
    #[derive(Default, Serialize, Deserialize)]
    struct Large<const FACTOR: u64>(SumV1<FACTOR>, String);

    impl<const FACTOR: u64> StateMachine for Large<FACTOR> {
        type Command = Command;
        type Output = ();

        fn apply(&mut self, command: Command, context: &Context) {
            self.0.apply(command, context);
            self.1 = "x".repeat(1_100_000);
        }
    }

    let mut cluster = Cluster::byzantine();
    cluster.start_nodes::<Large<1>>(&[0, 1, 2]);
    cluster.start_nodes::<Large<2>>(&[3]);
    cluster.add_and_settle(0);
    cluster.add_and_settle(1);
    assert!(cluster.machine(3).failure().unwrap().contains("has diverged"));

    // No time passes between these requests, so only the first one is worth the cost.
    for should_hash in [true, false] {
        cluster.append(BYZANTINE_NODE, Control::Check { scope: Scope::State, from: LogIndex(u64::MAX) }.encode());
        let check = cluster.machine(0).agreement().check.clone().unwrap();
        assert_eq!(!check.local_hashes.fields.is_empty(), should_hash);
        for from in 0..3 {
            let report = Control::Report { check: check.index, hashes: Some(check.local_hashes.clone()) };
            cluster.append(from, report.encode());
        }
    }
}

#[test]
fn backup_keeps_version_and_forgets_voters() {
    let mut cluster = Cluster::crash_tolerant();
    cluster.start_nodes::<SumV1>(&[0, 1, 2]);

    let info = ReplicaInfo { cluster: 7, ..ReplicaInfo::new(NodeId(9), vec![NodeId(9)], false) };
    let mut restored = UserMachine::in_cluster(SumV2::default(), info);
    restored.restore(&cluster.machine(0).snapshot()).unwrap();
    assert_eq!(restored.version(), Some(1));
    assert_eq!(restored.digest(), cluster.machine(0).digest());

    restored.apply_control(
        LogIndex(99),
        WallTime(0),
        NodeId(9),
        &Control::Announce(Announcement::for_machine::<SumV2>()),
    );
    let vote = Control::Vote { activation: LogIndex(99), result: Some(0) };
    restored.apply_control(LogIndex(100), WallTime(0), NodeId(9), &vote);
    assert_eq!(restored.version(), Some(2));
}

#[test]
fn conversion_that_loses_field_is_rejected() {
    #[derive(Default, Serialize, Deserialize)]
    struct Renamed {
        #[serde(alias = "sum")]
        total: u64,
    }

    impl StateMachine for Renamed {
        type Command = Command;
        type Output = ();

        const VERSION: u32 = 2;

        fn previous() -> Option<Previous<Self>> {
            Some(Previous::of::<SumV1>())
        }

        fn apply(&mut self, _: Command, _: &Context) {}
    }

    let mut machine = UserMachine::new(Renamed::default());
    assert!(machine.restore(&UserMachine::new(SumV1::<1> { sum: 5 }).snapshot()).is_err());
    assert!(machine.failure().unwrap().contains("use `Previous::converting`"));
}

#[test]
fn unsupported_version_names_its_remedy() {
    let skipped_version_error = encode_command_for::<SumV2>(&Command::Add(1), "", 0).unwrap_err();
    assert!(skipped_version_error.to_string().contains("upgrades only from version 1"));
    let undescribed_version_error = encode_command_for::<SumV1>(&Command::Add(1), "", 0).unwrap_err();
    assert!(undescribed_version_error.to_string().contains("`StateMachine::previous`"));
}

/// The initial state does not show the type of its elements.
#[test]
#[allow(clippy::disallowed_types, reason = "applications use hash sets")]
fn nested_hash_set_fails_first_byzantine_check_until_replaced() {
    #[derive(Default, Serialize, Deserialize)]
    struct Teams<T> {
        teams: Vec<T>,
    }

    impl<T: FromIterator<u64> + Serialize + serde::de::DeserializeOwned + Send + 'static> StateMachine for Teams<T> {
        type Command = Command;
        type Output = ();

        fn apply(&mut self, Command::Add(size): Command, _: &Context) {
            self.teams.push((0..size).collect());
        }
    }

    let mut cluster = Cluster::byzantine();
    cluster.start_nodes::<Teams<std::collections::HashSet<u64>>>(&[0, 1, 2, 3]);
    cluster.add_and_settle(5);
    let reason = cluster.machine(0).failure().unwrap();
    assert!(reason.contains("`.teams[0]`") && reason.contains("`BTreeSet`"), "{reason}");
    cluster.start_nodes::<Teams<std::collections::BTreeSet<u64>>>(&[0, 1, 2, 3]);
    cluster.assert_healthy();
}

/// Its migration panics if the sum is 13.
#[derive(Default, Serialize, Deserialize)]
struct Fragile(SumV1);

impl StateMachine for Fragile {
    type Command = Command;
    type Output = ();

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::<Self>::same_formats().on_activation(|state, _| assert_ne!(state.0.sum, 13)))
    }

    fn apply(&mut self, command: Command, context: &Context) {
        self.0.apply(command, context);
    }
}

/// Runs version 1, and upgrades all nodes to `S` with manual activation.
fn ready_cluster<S: StateMachine + Default>(is_byzantine: bool) -> Cluster {
    let mut cluster = Cluster { is_manual: true, ..Cluster::new(is_byzantine) };
    cluster.start_nodes::<SumV1>(&[0, 1, 2, 3]);
    cluster.add_and_settle(1);
    cluster.start_nodes::<S>(&[0, 1, 2, 3]);
    let agreement = cluster.machine(0).agreement();
    assert_eq!((agreement.version(), agreement.ready_version()), (Some(1), Some(2)));
    cluster
}

#[test]
fn old_binary_replays_activation_that_failed_after_rehearsals() {
    for is_byzantine in [false, true] {
        let mut cluster = ready_cluster::<Fragile>(is_byzantine);
        cluster.add_and_settle(12);
        cluster.request_activation(&[0, 1]);
        assert!(cluster.machine(0).agreement().cancellation_reason().unwrap().contains("could not migrate"));
        cluster.assert_healthy();

        cluster.start_nodes::<SumV1>(&[0, 1, 2, 3]);
        cluster.add_and_settle(1);
        cluster.assert_healthy();
        assert_eq!(cluster.machine(0).state::<SumV1>().unwrap().sum, 14);

        cluster.is_manual = false;
        cluster.start_nodes::<Fragile>(&[0, 1, 2, 3]);
        assert_eq!(cluster.machine(0).version(), Some(2));
    }
}

#[test]
fn open_activation_defers_commands_until_old_binary_cancels_it() {
    for is_byzantine in [false, true] {
        let mut cluster = ready_cluster::<Fragile>(is_byzantine);
        cluster.drops_votes = true;
        cluster.request_activation(&[0, 1]);
        cluster.add_and_settle(12);
        let command =
            cluster.log.iter().rfind(|entry| Control::decode(&entry.payload).is_none()).unwrap().payload.clone();
        let machine = &mut cluster.replicas[0].as_mut().unwrap().machine;
        assert!(is_deferred(&machine.apply(machine.agreement().index, WallTime(0), &command)));

        cluster.drops_votes = false;
        cluster.start_nodes::<SumV1>(&[0, 1, 2, 3]);
        cluster.add_and_settle(1);
        cluster.assert_healthy();
        assert_eq!(cluster.machine(0).state::<SumV1>().unwrap().sum, 2);
    }
}

#[test]
fn nondeterministic_migration_is_cancelled() {
    #[derive(Default, Serialize, Deserialize)]
    struct Random(SumV1);

    impl StateMachine for Random {
        type Command = Command;
        type Output = ();

        const VERSION: u32 = 2;

        fn previous() -> Option<Previous<Self>> {
            static CALLS: core::sync::atomic::AtomicU64 = core::sync::atomic::AtomicU64::new(0);
            let migrate = |state: &mut Self, _: &Context| {
                state.0.sum = CALLS.fetch_add(1, core::sync::atomic::Ordering::Relaxed);
            };
            Some(Previous::same_formats().on_activation(migrate))
        }

        fn apply(&mut self, command: Command, context: &Context) {
            self.0.apply(command, context);
        }
    }

    let mut cluster = ready_cluster::<Random>(false);
    cluster.request_activation(&[0]);
    assert!(cluster.machine(0).agreement().cancellation_reason().unwrap().contains("make it deterministic"));
    assert_eq!(cluster.machine(0).version(), Some(1));
    cluster.assert_healthy();
}

#[test]
fn byzantine_voter_neither_requests_nor_repeats_activation() {
    let announce = |consent| Control::Announce(Announcement { version: 2, consent }).encode();
    let mut cluster = ready_cluster::<SumV2>(true);
    cluster.replicas[BYZANTINE_NODE as usize] = None;
    cluster.append(BYZANTINE_NODE, announce(Consent::Requested));
    assert!(!cluster.machine(0).agreement().is_activating());

    // Without manual activation, the voter can cancel one activation, but cannot open the next.
    cluster.is_manual = false;
    cluster.drops_votes = true;
    cluster.start_nodes::<SumV2>(&[0, 1, 2]);
    let activation = cluster.machine(0).agreement().activation.as_ref().unwrap().index;
    cluster.append(BYZANTINE_NODE, Control::Vote { activation, result: None }.encode());
    for consent in [Consent::Automatic, Consent::Requested] {
        cluster.append(BYZANTINE_NODE, announce(consent));
        cluster.run_until_idle();
        assert!(!cluster.machine(0).agreement().is_activating());
    }

    cluster.drops_votes = false;
    cluster.request_activation(&[0, 1]);
    assert_eq!(cluster.machine(0).version(), Some(2));
}
