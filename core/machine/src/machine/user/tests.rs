//! Tests of the adapter for typed state machines.

mod cluster;
mod rehearsal;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use quorumscope_base::types::{LogIndex, WallTime};
use serde::{Deserialize, Serialize};

use super::{StateChange, UserMachine, decode_output, encode_command};
use crate::executor::FrozenState;
use crate::machine::session::Sessions;
use crate::machine::{Context, RawStateMachine, SnapshotError, Snapshotter, StateMachine};

/// Leases by name, each with its expiry time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Leases<const PARAMETER: bool = false>(BTreeMap<String, u64>);

#[derive(Serialize, Deserialize)]
enum Command {
    Grant(String, u64),
    Panic,
    #[serde(skip_deserializing)]
    WriteOnly,
}

impl<const PARAMETER: bool> StateMachine for Leases<PARAMETER> {
    type Command = Command;
    type Output = usize;

    fn apply(&mut self, command: Command, context: &Context) -> usize {
        let Command::Grant(name, ttl) = command else { panic!("a bug") };
        self.0.insert(name, context.time.0 + ttl);
        self.0.len()
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.0.values().min().copied().map(WallTime)
    }

    fn expire(&mut self, now: WallTime) {
        self.0.retain(|_, expiry| *expiry > now.0);
    }
}

fn empty_leases_machine() -> UserMachine {
    UserMachine::new(<Leases>::default())
}

const LEASE_TTL_US: u64 = 10;

/// Grants a lease at `now`, and returns the number of leases.
fn grant_lease(machine: &mut UserMachine, now: WallTime, name: &str) -> Option<usize> {
    let command = encode_command::<Leases>(&Command::Grant(name.into(), LEASE_TTL_US), "").unwrap();
    decode_output::<Leases>(&machine.apply(LogIndex(now.0), now, &command)).map(Result::unwrap)
}

/// A command with a variant that `Command` does not have: an empty label, `Some` version 1, and the CBOR text "X".
const NEWER_COMMAND: [u8; 6] = [super::COMMAND_PREFIX, 0, 1, 1, 0x61, b'X'];

#[test]
fn default_name_omits_path_and_parameters() {
    assert_eq!(Leases::<true>::name(), "Leases");
}

#[test]
fn command_never_observes_expired_data() {
    let mut machine = empty_leases_machine();
    assert_eq!(grant_lease(&mut machine, WallTime(1), "a"), Some(1));
    assert_eq!(grant_lease(&mut machine, WallTime(5), "b"), Some(2));
    assert_eq!(grant_lease(&mut machine, WallTime(11), "c"), Some(2));
    assert_eq!(machine.next_expiry(), Some(WallTime(15)));
}

#[test]
fn data_that_expires_at_once_is_removed_and_reported() {
    static EXPIRIES: AtomicUsize = AtomicUsize::new(0);
    let count_expiries = |change: StateChange<'_>| {
        if let StateChange::Expired { context, .. } = change
            && context.time == WallTime(5)
        {
            EXPIRIES.fetch_add(1, Relaxed);
        }
    };

    let mut machine = empty_leases_machine().with_observer(Box::new(count_expiries));
    machine.apply(LogIndex(1), WallTime(5), &encode_command::<Leases>(&Command::Grant("a".into(), 0), "").unwrap());
    assert_eq!(machine.state::<Leases>(), Some(&<Leases>::default()));
    assert_eq!(EXPIRIES.load(Relaxed), 1);
}

#[test]
fn snapshot_restores_state_digest_and_expiry() {
    let mut machine = empty_leases_machine();
    grant_lease(&mut machine, WallTime(1), "a");
    let frozen = machine.freeze().unwrap();
    let state = machine.state::<Leases>().cloned();
    grant_lease(&mut machine, WallTime(2), "b");

    let saved = Sessions::new(frozen);
    let mut restored = Sessions::new(empty_leases_machine());
    restored.restore(&saved.snapshot()).unwrap();
    assert_eq!(restored.machine().state::<Leases>(), state.as_ref());
    assert_eq!(restored.digest(), saved.digest());
    assert_eq!(restored.next_expiry(), Some(WallTime(11)));
    assert_ne!(restored.machine().digest(), machine.digest());
}

#[test]
fn panic_fails_machine_and_hides_state() {
    let mut machine = empty_leases_machine();
    machine.apply(LogIndex(7), WallTime(0), &encode_command::<Leases>(&Command::Panic, "").unwrap());
    assert!(machine.failure().unwrap().starts_with("the state machine panicked while applying entry 7: a bug;"));
    assert_eq!(grant_lease(&mut machine, WallTime(8), "a"), None);
    assert_eq!(machine.state::<Leases>(), None);
}

#[test]
fn unknown_command_fails_machine() {
    let mut machine = empty_leases_machine();
    assert!(decode_output::<Leases>(&machine.apply(LogIndex(3), WallTime(0), &NEWER_COMMAND)).is_none());
    assert!(machine.failure().unwrap().starts_with("this version of Leases cannot decode the command in entry 3"));
}

#[test]
fn command_that_cannot_be_decoded_is_not_encoded() {
    let error = encode_command::<Leases>(&Command::WriteOnly, "").unwrap_err();
    assert!(error.to_string().contains("unknown variant `WriteOnly`"), "{error}");
}

#[test]
fn snapshot_that_cannot_be_decoded_fails_only_copy() {
    #[derive(Serialize, Deserialize)]
    struct Sparse(#[serde(skip_serializing_if = "Option::is_none")] Option<u8>, Option<u8>);

    impl StateMachine for Sparse {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    let machine = UserMachine::new(Sparse(None, None));
    assert!(machine.freeze().unwrap().failure().unwrap().starts_with("the state cannot be saved"));
    assert_eq!(machine.failure(), None);
}

#[test]
fn cheap_copy_is_serialized_later_and_only_once() {
    static SAVES: AtomicUsize = AtomicUsize::new(0);
    struct Cheap;

    impl Snapshotter for Cheap {
        fn save(&self) -> Result<Vec<u8>, SnapshotError> {
            SAVES.fetch_add(1, Relaxed);
            Err("out of memory".into())
        }

        fn restore(&mut self, _: &[u8]) -> Result<(), SnapshotError> {
            Ok(())
        }
    }

    impl StateMachine for Cheap {
        type Command = ();
        type Output = ();

        fn apply(&mut self, (): (), _: &Context) {}

        fn freeze(&self) -> Option<Self> {
            Some(Self)
        }
    }

    let machine = UserMachine::new(Cheap);
    let frozen = Sessions::new(machine.freeze().unwrap());
    assert_eq!(SAVES.load(Relaxed), 0);
    assert_eq!(machine.failure(), None);

    let stream =
        FrozenState::from_machine(&frozen, LogIndex(1)).stream(Sessions::new(UserMachine::new(Cheap)), |_, _, _| {
            panic!("no file may receive the incomplete snapshot");
        });
    assert!(stream.unwrap_err().to_string().contains("out of memory"));
    assert_eq!(SAVES.load(Relaxed), 1);
    assert_eq!(machine.failure(), None);
}
