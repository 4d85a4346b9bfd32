//! Tests of the entries that a Byzantine replica or client could get into the log.

use bytes::Bytes;
use quorumscope_core::driver::client_of;
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::kv::{CommandResult, Condition, Item, ListRequest, Operation, Update, WriteResult};
use quorumscope_core::machine::session::{OneOff, Owner, Payload, SessionResponse};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term, WallTime};
use quorumscope_node::setup::credential::Credential;
use quorumscope_node::setup::keys::SecretKey;
use quorumscope_node::setup::token::{Capability, Operation as Permission};

use super::*;

const CLUSTER: u64 = 9;
const EXPIRES_S: u64 = 100;

const NONCE: u128 = 7;

/// The bytes from which `test_key` derives the keys.
const AUTHORITY_KEY: u8 = 1;
const CLIENT_KEY: u8 = 2;
const UNCERTIFIED_KEY: u8 = 3;

/// The client ID of the proposing node.
const PROPOSER: ClientId = ClientId(1 << 61);

fn test_key(byte: u8) -> SecretKey {
    SecretKey::from_bytes([byte; 32])
}

fn authenticator() -> Authenticator {
    Authenticator::new(CLUSTER, test_key(AUTHORITY_KEY).public())
}

fn credential(operations: &[Permission], prefixes: &[&str]) -> Credential {
    let prefixes = prefixes.iter().map(ToString::to_string).collect();
    let operations = operations.into();
    let capability =
        Capability { subject: "alice".into(), operations, prefixes, expires_s: EXPIRES_S, cluster: CLUSTER };
    Credential::issue(test_key(CLIENT_KEY), capability, &test_key(AUTHORITY_KEY))
}

fn unrestricted_credential() -> Credential {
    credential(&Permission::ALL, &[""])
}

fn request(number: u64, payload: Payload) -> Request {
    Request {
        payload,
        client: Request::client_of(&test_key(CLIENT_KEY).public(), NONCE),
        list: None,
        nonce: NONCE,
        number: RequestNumber(number),
    }
}

/// A command in the session that [`TestReplica::new`] opens.
fn session_command(command: Bytes) -> Payload {
    Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(1), command }
}

fn update_request(number: u64, update: Update) -> Request {
    request(number, session_command(Operation::from(update).encode()))
}

fn signed_entry(signer: &Credential, request: Request) -> Bytes {
    SignedBatch::new(signer, vec![request], None).entries().remove(0)
}

fn set_entry(number: u64, value: &'static str) -> Bytes {
    signed_entry(&unrestricted_credential(), update_request(number, Update::set("x", value)))
}

fn open_session_entry() -> Bytes {
    signed_entry(&unrestricted_credential(), request(1, Payload::OpenFor { owner: Owner::named("alice") }))
}

struct TestReplica {
    store: AuthenticatedStore,
    index: LogIndex,
    time: WallTime,
}

impl TestReplica {
    fn new(signed_writes_only: bool) -> Self {
        let store = AuthenticatedStore::new(NodeId(1), authenticator(), signed_writes_only);
        let mut replica = Self { store, index: LogIndex::ZERO, time: WallTime(0) };
        assert_eq!(replica.apply(&open_session_entry()), Some(RequestResult::Opened(LogIndex(1))));
        replica
    }

    fn apply(&mut self, payload: &[u8]) -> Option<RequestResult> {
        self.apply_as(PROPOSER, payload)
    }

    /// Returns the result if the replica would sign a receipt for it.
    fn apply_as(&mut self, client: ClientId, payload: &[u8]) -> Option<RequestResult> {
        self.index = self.index.next();
        let applied = self.store.apply(EntryRef {
            index: self.index,
            term: Term(0),
            kind: EntryKind::Command,
            log_time: self.time,
            client,
            number: RequestNumber(self.index.0),
            class: Default::default(),
            tags: &[],
            payload,
        });
        self.store.execution_hash(self.index)?;
        Some(RequestResult::decode(&applied.unwrap().result).unwrap())
    }

    fn value_of_x(&self) -> Option<&str> {
        self.store.values.machine().get("x")
    }
}

/// n1 writes and reads in a session, and repeats some request numbers. The states must not depend on who reads.
#[test]
fn only_the_gateway_copies_a_value_for_its_internal_session() {
    let shared_client = client_of(NodeId(1), 7);
    let internal_client = ClientId(shared_client.0 | 1 << 60);
    let open_for_owner = Payload::OpenFor { owner: Owner::named("alice") };
    let write = session_command(Operation::from(Update::set("x", vec![7; 1_000])).encode());
    let read = session_command(Operation::Read { key: "x".into() }.encode());
    let one_off = OneOff { nonce: 5, deadline: WallTime(1_000) }.payload(Operation::Read { key: "y".into() }.encode());
    for (client, open, expected_copies) in
        [(internal_client, Payload::Open, 1), (internal_client, open_for_owner, 2), (shared_client, Payload::Open, 2)]
    {
        let mut stores = [1, 2].map(|node| AuthenticatedStore::new(NodeId(node), authenticator(), false));
        let mut results = Vec::new();
        let requests =
            [(1, &open), (2, &write), (3, &read), (2, &read), (3, &write), (3, &read), (5, &one_off), (4, &read)];
        for (index, (number, payload)) in (1..).zip(requests) {
            let entry = EntryRef {
                index: LogIndex(index),
                term: Term(0),
                kind: EntryKind::Command,
                log_time: WallTime(index),
                client,
                number: RequestNumber(number),
                class: Default::default(),
                tags: &[],
                payload: &payload.encode(),
            };
            results = stores.iter_mut().map(|store| store.apply(entry).unwrap().result).collect();
            assert_eq!(stores[0].values.snapshot(), stores[1].values.snapshot());
        }
        assert_eq!(results.iter().take_while(|result| result.len() > 1_000).count(), expected_copies);
    }
}

#[test]
fn decoded_read_shares_the_response_buffer() {
    let item = Item { value: vec![7; 1_000].into(), revision: 300, expires: Some(WallTime(5)) };
    let response = SessionResponse::Result(CommandResult::Item(Some(item.clone())).encode()).encode();
    let Some(SessionResponse::Result(result)) = SessionResponse::decode_shared(&response) else { panic!("no result") };
    let Some(CommandResult::Item(Some(decoded))) = CommandResult::decode_shared(&result) else { panic!("no item") };
    assert_eq!(decoded, item);
    assert!(response.as_ptr_range().contains(&decoded.value.as_ptr()));
}

#[test]
fn each_entry_of_a_batch_verifies_alone() {
    for size in [1, 2, 3, 5, 6, MAX_RECEIPT_REQUESTS as u64] {
        let requests = (0..size).map(|number| update_request(number, Update::delete("x"))).collect();
        let batch = SignedBatch::new(&unrestricted_credential(), requests, None);
        let hash = |entry: &Bytes| authenticator().verify_entry(entry).unwrap().hash;
        assert_eq!(Vec::from_iter(batch.entries().iter().map(hash)), batch.hashes());
    }
}

/// The first entry of the batch puts the certificate and the signature into the caches. A corrupt entry may be a
/// valid unsigned one, such as the proposer opening its own session. It must not touch the client's session.
#[test]
fn altered_entry_changes_no_key_and_gets_no_receipt() {
    let mut replica = TestReplica::new(false);
    let requests = vec![update_request(2, Update::set("x", "1")), update_request(3, Update::set("x", "2"))];
    let entries = SignedBatch::new(&unrestricted_credential(), requests, None).entries();
    replica.apply(&entries[0]);
    let initial_store = replica.store.values.machine().clone();
    for position in 0..entries[1].len() {
        let mut altered = entries[1].to_vec();
        altered[position] ^= 1;
        assert_eq!(
            (replica.apply(&altered), replica.store.values.machine()),
            (None, &initial_store),
            "byte {position}"
        );
        assert_eq!((replica.apply(&entries[1][..position]), replica.store.values.machine()), (None, &initial_store));
    }
    replica.apply(&entries[1]);
    assert_eq!(replica.value_of_x(), Some("2"));
}

#[test]
fn uncertified_keys_cannot_write() {
    let mut replica = TestReplica::new(false);
    let capability = unrestricted_credential().capability;
    for forged in [
        Credential { key: test_key(UNCERTIFIED_KEY), ..unrestricted_credential() },
        Credential::issue(test_key(CLIENT_KEY), capability.clone(), &test_key(UNCERTIFIED_KEY)),
        Credential::issue(test_key(CLIENT_KEY), Capability { cluster: 8, ..capability }, &test_key(AUTHORITY_KEY)),
    ] {
        assert_eq!(replica.apply(&signed_entry(&forged, update_request(2, Update::set("x", "1")))), None);
    }
    assert_eq!(replica.value_of_x(), None);
}

#[test]
fn replayed_write_takes_effect_once() {
    let mut replica = TestReplica::new(false);
    let first = replica.apply(&set_entry(2, "old"));
    replica.apply(&set_entry(3, "new"));
    assert_eq!(replica.apply(&set_entry(2, "old")), first);

    replica.apply(&signed_entry(&unrestricted_credential(), request(4, Payload::Close)));
    replica.apply(&open_session_entry());
    assert_eq!(replica.apply(&set_entry(2, "old")), Some(RequestResult::Rejected(Rejection::NoSession)));
    assert_eq!(replica.value_of_x(), Some("new"));
}

#[test]
fn unsigned_entry_cannot_use_signed_session() {
    let mut replica = TestReplica::new(false);
    let victim = request(1, Payload::Close).client;
    replica.apply_as(victim, &update_request(2, Update::set("x", "forged")).payload.encode());
    replica.apply_as(victim, &Payload::Close.encode());
    replica.apply(&set_entry(2, "1"));
    assert_eq!(replica.value_of_x(), Some("1"));
}

#[test]
fn signed_writes_only_rejects_writes_of_nodes() {
    for (signed_writes_only, expected) in [(false, Some("1")), (true, None)] {
        let mut replica = TestReplica::new(signed_writes_only);
        replica.apply(&Payload::Open.encode());
        let command = Operation::from(Update::set("x", "1")).encode();
        replica.apply(&Payload::Command { session: replica.index, acknowledged: RequestNumber(0), command }.encode());
        assert_eq!(replica.value_of_x(), expected);
    }
}

#[test]
fn replicas_enforce_permissions_limits_and_expiry() {
    let mut replica = TestReplica::new(false);
    let writer = credential(&[Permission::Set], &["x", "\0"]);
    for (request, rejection) in [
        (update_request(2, Update::set("y", "1")), Rejection::Forbidden(Permission::Set)),
        (update_request(2, Update::delete("x")), Rejection::Forbidden(Permission::Delete)),
        (
            request(2, session_command(Operation::Read { key: "x".into() }.encode())),
            Rejection::Forbidden(Permission::Get),
        ),
        (update_request(2, Update::set("\0x", "1")), Rejection::InvalidKey),
        (update_request(2, Update::set("x", vec![0; crate::api::MAX_VALUE_BYTES + 1])), Rejection::ValueTooLarge),
        (request(2, Payload::OpenFor { owner: Owner::named("bob") }), Rejection::Malformed),
        (
            Request {
                client: Request::client_of(&test_key(UNCERTIFIED_KEY).public(), NONCE),
                ..request(2, Payload::Close)
            },
            Rejection::Malformed,
        ),
        (request(2, Payload::RaiseFormat { level: 9 }), Rejection::Malformed),
    ] {
        assert_eq!(replica.apply(&signed_entry(&writer, request)), Some(RequestResult::Rejected(rejection)));
    }
    replica.time = WallTime(EXPIRES_S * 1_000_000);
    assert_eq!(replica.apply(&set_entry(2, "1")), Some(RequestResult::Rejected(Rejection::Expired)));
    assert_eq!(replica.value_of_x(), None);
}

#[test]
fn results_hide_what_client_may_not_read() {
    let mut replica = TestReplica::new(false);
    for (number, key) in (2..).zip(["a", "b", "x"]) {
        replica.apply(&signed_entry(&unrestricted_credential(), update_request(number, Update::set(key, "secret"))));
    }
    let writer = credential(&[Permission::Set], &[""]);
    let replaced = replica.apply(&signed_entry(&writer, update_request(5, Update::set("x", "1"))));
    assert!(matches!(replaced, Some(RequestResult::Written { previous: None, .. })));
    let unmet =
        replica.apply(&signed_entry(&writer, update_request(6, Update::set("x", "1").when(Condition::absent()))));
    assert!(matches!(unmet, Some(RequestResult::Written { written: WriteResult::Unmet { current: Some(0) }, .. })));

    let reader = credential(&[Permission::Get], &["x", "a"]);
    for (after, key, more) in [(None, "a", true), (Some("a".into()), "x", false)] {
        let list = Some(ListRequest { prefix: String::new(), after, limit: 10 });
        let result =
            replica.apply(&signed_entry(&reader, Request { list, ..request(7, session_command(Bytes::new())) }));
        let Some(RequestResult::Page { page, .. }) = result else { panic!("{result:?}") };
        assert_eq!((page.items.len(), &*page.items[0].0, page.more), (1, key, more));
    }
}

#[test]
fn replica_cannot_replay_or_forge_one_off_write() {
    let deadline = WallTime(9);
    let payload = |nonce| OneOff { nonce, deadline }.payload(Operation::from(Update::set("x", "old")).encode());
    let write = |nonce| signed_entry(&unrestricted_credential(), request(5, payload(nonce)));
    let mut replica = TestReplica::new(true);
    assert_eq!(replica.apply(&payload(1).encode()), None);
    assert_eq!(replica.value_of_x(), None);

    let first = replica.apply(&write(1));
    assert_eq!(replica.value_of_x(), Some("old"));
    replica.apply(&set_entry(2, "new"));
    replica.apply(&signed_entry(&unrestricted_credential(), request(3, Payload::Close)));
    assert_eq!(replica.apply(&write(1)), first);
    assert_eq!(replica.apply(&write(2)), Some(RequestResult::Rejected(Rejection::Declined)));

    replica.time = deadline;
    assert_eq!(replica.apply(&write(1)), Some(RequestResult::Rejected(Rejection::OneOffExpired)));
    assert_eq!(replica.value_of_x(), Some("new"));
}
