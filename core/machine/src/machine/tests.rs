//! Property tests for all state machines, with random commands.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorumscope_base::types::{ClientId, RequestNumber, TimeDelta};

use super::any::{AnyCommand, AnyMachine, MachineKind};
use super::kv::{CommandResult, KeyValue, Operation};
use super::session::{Payload, SessionResponse, Sessions};
use super::*;

/// The log time that elapses before a command, and the command.
type Step = (u64, AnyCommand);

fn arbitrary_key() -> impl Strategy<Value = String> {
    "[abc](/[xy])?"
}

fn kv_command() -> impl Strategy<Value = AnyCommand> {
    prop_oneof![
        (arbitrary_key(), "[0-9]{1,2}").prop_map(|(key, value)| Operation::Set { key, value }),
        (arbitrary_key(), "[0-9]{1,2}", 0u64..40).prop_map(|(key, value, ttl)| Operation::SetFor {
            key,
            value,
            ttl: TimeDelta(ttl)
        }),
        arbitrary_key().prop_map(|key| Operation::Get { key }),
        arbitrary_key().prop_map(|key| Operation::Delete { key }),
    ]
    .prop_map(AnyCommand::Kv)
}

fn workflow_command() -> impl Strategy<Value = AnyCommand> {
    let verbs = prop_oneof![
        Just("create case"),
        Just("update case"),
        Just("apply policy"),
        Just("deploy overlay"),
        Just("custom")
    ];
    let changes = (verbs, "c[12]", 1u64..6, "[a-c]").prop_map(|(verb, case, version, word)| {
        let field = if verb == "custom" { " fact" } else { "" };
        format!("{verb} {case} v{version}{field} {word}")
    });
    let text = prop_oneof![9 => changes, 1 => "get c[12](/fact|/policies)?"];
    text.prop_map(|text| AnyCommand::parse(MachineKind::Workflow, &text).expect("a command"))
}

fn cluster_command() -> impl Strategy<Value = AnyCommand> {
    let name = || "[ab]";
    let text = prop_oneof![
        (name(), 1u64..9).prop_map(|(node, capacity)| format!("join node {node} zone {capacity}")),
        name().prop_map(|node| format!("leave node {node}")),
        (name(), name()).prop_map(|(agent, node)| format!("spawn agent {agent} {node}")),
        name().prop_map(|agent| format!("kill agent {agent}")),
        (name(), name(), 1u64..6)
            .prop_map(|(name, agent, amount)| format!("allocate resource {name} {agent} {amount}")),
        (name(), name(), 1u64..6, 1u64..9)
            .prop_map(|(name, agent, amount, ttl)| format!("allocate resource {name} {agent} {amount} for {ttl}")),
        name().prop_map(|name| format!("free resource {name}")),
        (name(), name(), 1u64..4)
            .prop_map(|(name, value, version)| format!("configure setting {name} {value} {version}")),
        name().prop_map(|node| format!("quarantine node {node} lied")),
        name().prop_map(|node| format!("release node {node}")),
        (name(), name(), 1u64..4).prop_map(|(node, evidence, cost)| format!("slash node {node} {evidence} {cost}")),
    ];
    let changes =
        (text, prop_oneof![9 => Just(0u64), 1 => 0u64..3]).prop_map(|(text, epoch)| format!("epoch {epoch} {text}"));
    let text = prop_oneof![9 => changes, 1 => "get (epoch|(node|agent|resource|setting|evidence)/[ab])"];
    text.prop_map(|text| AnyCommand::parse(MachineKind::Cluster, &text).expect("a command"))
}

fn machine_and_steps() -> impl Strategy<Value = (MachineKind, Vec<Step>)> {
    let steps = |command: BoxedStrategy<AnyCommand>| prop::collection::vec((0u64..3_000, command), 0..60);
    prop_oneof![
        prop::collection::vec((0u64..30, kv_command()), 0..60).prop_map(|steps| (MachineKind::Kv, steps)),
        steps(workflow_command().boxed()).prop_map(|steps| (MachineKind::Workflow, steps)),
        steps(cluster_command().boxed()).prop_map(|steps| (MachineKind::Cluster, steps)),
    ]
}

/// Applies a step at the next log index.
fn apply_step(machine: &mut AnyMachine, position: &mut LogPosition, (elapsed_us, command): &Step) -> CommandResult {
    position.time_us += elapsed_us;
    position.index += 1;
    let result = machine.apply(LogIndex(position.index), WallTime(position.time_us), &command.encode());
    CommandResult::decode(&result).expect("a result")
}

/// A replica's log time and applied index.
#[derive(Clone, Copy, Default)]
struct LogPosition {
    time_us: u64,
    index: u64,
}

/// The reference model of a store with TTLs: the last write to each key, unless it has expired by `now_us`.
fn live_contents(now_us: u64, writes: &BTreeMap<String, (String, Option<u64>)>) -> BTreeMap<String, String> {
    let live_writes = writes.iter().filter(|(_, (_, expires))| expires.is_none_or(|expiry| expiry > now_us));
    live_writes.map(|(key, (value, _))| (key.clone(), value.clone())).collect()
}

proptest! {
    #![proptest_config(quorumscope_base::property_config!(quorumscope_base::testing::sweep::cases(256)))]
    #[test]
    fn command_round_trips_as_bytes_and_text((kind, steps) in machine_and_steps()) {
        for (_, command) in steps {
            prop_assert_eq!(AnyCommand::decode(&command.encode()), Some(command.clone()));
            if kind != MachineKind::Kv {
                prop_assert_eq!(AnyCommand::parse(kind, &command.to_string()), Ok(command));
            }
        }
    }

    #[test]
    fn restored_machine_behaves_like_original((kind, steps) in machine_and_steps(), snapshot_step in 0usize..60) {
        let mut original = AnyMachine::new(kind);
        let mut position = LogPosition::default();
        let snapshot_step = snapshot_step.min(steps.len());
        for step in &steps[..snapshot_step] {
            apply_step(&mut original, &mut position, step);
        }

        let mut restored = AnyMachine::new(kind);
        prop_assert_eq!(restored.restore(&original.snapshot()), Ok(()));
        prop_assert_eq!(&restored, &original);
        prop_assert_eq!(restored.next_expiry(), original.next_expiry());

        let mut restored_position = position;
        for step in &steps[snapshot_step..] {
            let result = apply_step(&mut restored, &mut restored_position, step);
            prop_assert_eq!(result, apply_step(&mut original, &mut position, step));
            prop_assert_eq!(restored.digest(), original.digest());
        }
        prop_assert_eq!(restored.snapshot(), original.snapshot());
    }

    #[test]
    fn restore_never_panics_on_corrupt_snapshot(
        (kind, steps) in machine_and_steps(), byte_index in any::<prop::sample::Index>(), mask in any::<u8>()
    ) {
        let mut machine = AnyMachine::new(kind);
        let mut position = LogPosition::default();
        for step in &steps {
            apply_step(&mut machine, &mut position, step);
        }

        // Every truncated snapshot is rejected.
        let snapshot = machine.snapshot();
        let old_machine = machine.clone();
        for length in 0..snapshot.len() {
            prop_assert_eq!(machine.restore(&snapshot[..length]), Err(InvalidSnapshot));
        }
        prop_assert_eq!(&machine, &old_machine, "a rejected command changes nothing");

        // A snapshot with a changed byte is rejected, or is a usable state.
        let mut corrupt = snapshot.to_vec();
        let offset = byte_index.index(corrupt.len());
        corrupt[offset] ^= mask;
        match machine.restore(&corrupt) {
            Ok(()) => machine.advance(WallTime(u64::MAX)),
            Err(InvalidSnapshot) => prop_assert_eq!(&machine, &old_machine, "a rejected command changes nothing"),
        }
    }

    #[test]
    fn digests_are_equal_iff_states_are_equal((kind, steps) in machine_and_steps()) {
        let mut machine = AnyMachine::new(kind);
        let mut position = LogPosition::default();
        let mut states: Vec<AnyMachine> = vec![machine.clone()];
        for step in &steps {
            apply_step(&mut machine, &mut position, step);
            states.push(machine.clone());
        }

        for left in &states {
            for right in &states {
                prop_assert_eq!(left == right, left.digest() == right.digest());
                prop_assert_eq!(left == right, left.snapshot() == right.snapshot());
            }
        }
    }

    #[test]
    fn ttl_store_matches_reference_model(
        steps in prop::collection::vec((0u64..30, kv_command()), 0..80)
    ) {
        let mut machine = AnyMachine::new(MachineKind::Kv);
        let mut position = LogPosition::default();
        let mut writes = BTreeMap::new();
        for step in &steps {
            let (elapsed_us, command) = step;
            let old_contents = live_contents(position.time_us + elapsed_us, &writes);
            let response = apply_step(&mut machine, &mut position, step);
            let AnyCommand::Kv(operation) = command else { unreachable!("only key-value commands are generated") };
            prop_assert_eq!(response, CommandResult::Value(old_contents.get(operation.key()).cloned()));

            match operation.clone() {
                Operation::Set { key, value } => drop(writes.insert(key, (value, None))),
                Operation::SetFor { key, value, ttl } => {
                    let expiry_us = position.time_us + ttl.0;
                    writes.insert(key, (value, Some(expiry_us)));
                }
                Operation::Delete { key } => drop(writes.remove(&key)),
                Operation::Get { .. } | Operation::Read { .. } | Operation::Update(_) => {}
            }

            let AnyMachine::Kv(store) = &machine else { unreachable!("the machine remains a key-value store") };
            let contents: BTreeMap<String, String> =
                store.iter().map(|(key, value)| (key.into(), value.into())).collect();
            prop_assert_eq!(contents, live_contents(position.time_us, &writes));

            let expiries = writes.values().filter_map(|(_, expires)| *expires);
            let next_expiry = expiries.filter(|expiry| *expiry > position.time_us).min();
            prop_assert_eq!(store.next_expiry(), next_expiry.map(WallTime));
        }
    }

    #[test]
    fn ticks_do_not_change_expiry_results((kind, steps) in machine_and_steps()) {
        let mut with_ticks = AnyMachine::new(kind);
        let mut without_ticks = AnyMachine::new(kind);
        let mut position = LogPosition::default();
        let mut position_without_ticks = LogPosition::default();
        for step in &steps {
            let (elapsed_us, _) = *step;
            for offset in 0..=elapsed_us.min(5) {
                with_ticks.advance(WallTime(position.time_us + offset));
            }
            with_ticks.advance(WallTime(position.time_us + elapsed_us));
            let result = apply_step(&mut with_ticks, &mut position, step);
            prop_assert_eq!(result, apply_step(&mut without_ticks, &mut position_without_ticks, step));
        }
        prop_assert_eq!(with_ticks, without_ticks);
    }

    #[test]
    fn projection_needs_only_commands_in_its_ranges((kind, steps) in machine_and_steps()) {
        let ranges = [range_of("a"), range_of("c1")];
        let mut original = AnyMachine::new(kind);
        let mut edge = AnyMachine::new(kind);
        let mut position = LogPosition::default();
        let mut edge_position = LogPosition::default();
        for step in &steps {
            apply_step(&mut original, &mut position, step);
            let (_, command) = step;
            let command_ranges = AnyMachine::ranges(&command.encode());
            if command_ranges.is_empty() || command_ranges.iter().any(|range| ranges.contains(range)) {
                apply_step(&mut edge, &mut edge_position, step);
            } else {
                edge_position = position;
                edge.advance(WallTime(edge_position.time_us));
            }
            prop_assert_eq!(&edge, &original.project(&ranges));
        }
    }

    /// Duplicated changes, in any order that keeps the first copies in sequence, produce the same case as applying each
    /// change once.
    #[test]
    fn duplicate_workflow_commands_are_idempotent(
        words in prop::collection::vec("[a-d]", 1..20),
        copies in prop::collection::vec(any::<prop::sample::Index>(), 0..40)
    ) {
        let text = |index: usize| match index {
            0 => format!("create case c1 {}", words[0]),
            index => format!("update case c1 v{} {}", index + 1, words[index]),
        };
        let step = |index: usize| (0, AnyCommand::parse(MachineKind::Workflow, &text(index)).expect("a command"));
        let mut applied_once = AnyMachine::new(MachineKind::Workflow);
        let mut applied_repeatedly = AnyMachine::new(MachineKind::Workflow);
        let mut position = LogPosition::default();

        for index in 0..words.len() {
            apply_step(&mut applied_once, &mut position, &step(index));
            let first_response = apply_step(&mut applied_repeatedly, &mut position, &step(index));
            prop_assert!(matches!(first_response, CommandResult::Value(_)));
            for copy in &copies {
                let response = apply_step(&mut applied_repeatedly, &mut position, &step(copy.index(index + 1)));
                prop_assert_eq!(response, CommandResult::Value(applied_once.lookup("c1")));
            }
            prop_assert_eq!(&applied_once, &applied_repeatedly);
        }
    }

    /// Commands arrive in any order, some more than once. Each is applied once, and every duplicate gets the original
    /// response.
    #[test]
    fn session_deduplicates_reordered_requests(
        arrivals in prop::collection::vec(2u64..20, 0..80)
    ) {
        let mut sessions = Sessions::<KeyValue>::default();
        let client = ClientId(1);
        sessions.apply(LogIndex(1), WallTime(0), client, RequestNumber(1), &Payload::Open.encode());
        let mut model = KeyValue::default();
        let mut responses = BTreeMap::new();
        for (index, number) in (2..).zip(&arrivals) {
            let command = Operation::Set { key: "x".into(), value: number.to_string() }.encode();
            let acknowledged = RequestNumber(0);
            let payload = Payload::Command { session: LogIndex(1), acknowledged, command: command.clone() }.encode();
            let response = sessions.apply(LogIndex(index), WallTime(0), client, RequestNumber(*number), &payload);

            let apply_to_model = || model.apply(LogIndex(index), WallTime(0), &command);
            let first_result = responses.entry(*number).or_insert_with(apply_to_model);
            prop_assert_eq!(response, SessionResponse::Result(first_result.clone()));
            prop_assert_eq!(sessions.machine(), &model);
        }
    }
}
