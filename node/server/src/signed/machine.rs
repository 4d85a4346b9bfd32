//! The key-value store of a cluster that accepts signed requests.
//!
//! The client ID and request number of a signed entry belong to the node that proposed it, and are ignored. The request
//! runs in a session that is derived from the client's key, so all copies of a write take effect once, whichever nodes
//! propose them. This layer adds nothing to the replicated state, so snapshots and backups keep their format.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumscope_core::conviction::Conviction;
use quorumscope_core::crypto::Hash256;
use quorumscope_core::driver::{gateway_of, is_internal};
use quorumscope_core::entry::{EntryKind, EntryRef};
use quorumscope_core::executor::LogApplier;
use quorumscope_core::machine::kv::{CommandResult, KeyValue, ListRequest, Operation, Page, WriteResult};
use quorumscope_core::machine::session::{
    self, Fingerprint, OneOff, Owner, Payload, SIGNED_SESSION, SessionResponse, Sessions,
};
use quorumscope_core::machine::stream::Stream;
use quorumscope_core::machine::{InvalidSnapshot, RawStateMachine as _};
use quorumscope_core::protocol::ApplyResult;
use quorumscope_core::replica::receipt;
use quorumscope_core::snapshot::Snapshot;
use quorumscope_core::tree::StateTree;
use quorumscope_core::types::{Digest, LogIndex, NodeId, Term, WallTime};
use quorumscope_node::setup::token::{Capability, Operation as Permission};

use super::authenticate::AuthenticRequest;
use super::{Authenticator, Rejection, Request, RequestResult};

/// The number of recent executions for which a replica can sign a receipt. They take 2.5 MiB.
const MAX_RECENT_EXECUTIONS: usize = 1 << 16;

/// A key-value store that checks the signature and the permissions of each signed entry.
#[derive(Clone, Debug)]
pub(crate) struct AuthenticatedStore {
    pub(crate) values: Sessions<KeyValue>,
    node: NodeId,
    authenticator: Authenticator,
    signed_writes_only: bool,
    /// The hashes of the latest executions, sorted by index.
    executions: VecDeque<(LogIndex, Hash256)>,
}

impl AuthenticatedStore {
    pub(crate) fn new(node: NodeId, authenticator: Authenticator, signed_writes_only: bool) -> Self {
        Self { values: Sessions::default(), node, authenticator, signed_writes_only, executions: VecDeque::new() }
    }

    fn accepts_unsigned(&self, entry: EntryRef<'_>) -> bool {
        if entry.client.0 & SIGNED_SESSION != 0 {
            return false;
        }
        if !self.signed_writes_only {
            return true;
        }
        match Payload::decode(entry.payload) {
            Some(Payload::Command { command, .. }) => command.is_empty() || KeyValue::is_read_only(&command),
            _ => true,
        }
    }

    /// Returns the encoded result, or `None` if no client has signed the entry. Such an entry gets no receipt: the
    /// proposer could otherwise corrupt a copy of an executed request, and prove to the client that it was rejected.
    fn apply_signed(&mut self, entry: EntryRef<'_>) -> Option<Bytes> {
        let signed = self.authenticator.verify_entry(entry.payload)?;
        let result = self.execute(&signed, entry).unwrap_or_else(RequestResult::Rejected).encode();
        if self.executions.len() == MAX_RECENT_EXECUTIONS {
            self.executions.pop_front();
        }
        self.executions.push_back((entry.index, receipt::execution_hash(&signed.hash, entry.index, &result)));
        Some(result)
    }

    fn execute(&mut self, signed: &AuthenticRequest, entry: EntryRef<'_>) -> Result<RequestResult, Rejection> {
        let capability = &signed.client.capability;
        let now = entry.log_time;
        let now_s = now.0 / 1_000_000;
        if now_s >= capability.expires_s {
            return Err(Rejection::Expired);
        }
        if signed.request.client != Request::client_of(&signed.client.key, signed.request.nonce) {
            return Err(Rejection::Malformed);
        }

        match (&signed.request.payload, &signed.request.list) {
            (Payload::OpenFor { owner }, None) if *owner == Owner::named(&capability.subject) => {
                let SessionResponse::Opened(id) = self.apply_in_session(signed, entry) else {
                    return Err(Rejection::NoSession);
                };
                Ok(RequestResult::Opened(id))
            }
            (Payload::Close, None) => {
                self.apply_in_session(signed, entry);
                Ok(RequestResult::Closed)
            }
            (Payload::Command { command, .. }, None) => self.execute_command(signed, entry, command),
            (Payload::Command { command, .. }, Some(list)) if command.is_empty() => {
                Rejection::check_list(list, capability)?;
                let store = self.values.machine();
                let revision = store.revision_at(entry.index);
                Ok(RequestResult::Page { page: readable_page(store, list, capability), revision, now })
            }
            (Payload::Open | Payload::OpenFor { .. } | Payload::RaiseFormat { .. }, _) | (_, Some(_)) => {
                Err(Rejection::Malformed)
            }
        }
    }

    fn execute_command(
        &mut self,
        signed: &AuthenticRequest,
        entry: EntryRef<'_>,
        command: &[u8],
    ) -> Result<RequestResult, Rejection> {
        let capability = &signed.client.capability;
        let operation = Operation::decode(command).ok_or(Rejection::Malformed)?;
        Rejection::check_operation(&operation, capability)?;
        if let Operation::Read { key } = &operation {
            return Ok(RequestResult::Item { item: self.values.machine().item(key), now: entry.log_time });
        }

        let is_one_off =
            matches!(signed.request.payload, Payload::Command { session, .. } if OneOff::is_one_off_session(session));
        let result = match self.apply_in_session(signed, entry) {
            SessionResponse::Bound { request, result } if request == Fingerprint::of(command) => result,
            SessionResponse::Result(result) if is_one_off => result,
            SessionResponse::TooManyOutstanding if is_one_off => return Err(Rejection::Declined),
            SessionResponse::Forgotten if is_one_off => return Err(Rejection::OneOffExpired),
            SessionResponse::Bound { .. }
            | SessionResponse::Result(_)
            | SessionResponse::TooManyOutstanding
            | SessionResponse::Forgotten
            | SessionResponse::Opened(_)
            | SessionResponse::Closed
            | SessionResponse::NoSession
            | SessionResponse::NotHere
            | SessionResponse::Malformed => return Err(Rejection::NoSession),
        };
        to_request_result(&result, entry.term, capability.allows(Permission::Get, operation.key()))
    }

    fn apply_in_session(&mut self, signed: &AuthenticRequest, entry: EntryRef<'_>) -> SessionResponse {
        self.values.apply(entry.index, entry.log_time, signed.request.client, signed.request.number, entry.payload)
    }
}

/// Converts the store's result. A client that may not read the key learns only whether the key existed.
fn to_request_result(result: &[u8], term: Term, may_get: bool) -> Result<RequestResult, Rejection> {
    let Some(CommandResult::Written { mut written, previous }) = CommandResult::decode(result) else {
        return Err(Rejection::Malformed);
    };
    if !may_get && let WriteResult::Unmet { current: Some(revision) } = &mut written {
        *revision = 0;
    }
    let previous = if may_get { previous } else { None };
    Ok(RequestResult::Written { term, written, previous })
}

/// The first non-empty page among the prefixes that the client may read.
fn readable_page(store: &KeyValue, list: &ListRequest, capability: &Capability) -> Page {
    let mut prefixes = capability.readable_prefixes(&list.prefix).into_iter().peekable();
    while let Some(prefix) = prefixes.next() {
        let page = store.list(&ListRequest { prefix: prefix.into(), ..list.clone() });
        if !page.items.is_empty() {
            return Page { more: page.more || prefixes.peek().is_some(), ..page };
        }
    }
    Page::default()
}

impl LogApplier for AuthenticatedStore {
    fn apply(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let is_ordinary = || session::signed_request_id(entry.payload).is_none() && self.accepts_unsigned(entry);
        if entry.kind != EntryKind::Command || is_ordinary() {
            // Only a node itself receives the results of its internal session.
            if is_internal(entry.client) && gateway_of(entry.client) != Some(self.node) {
                return self.values.apply_entry_without_reading(entry);
            }
            return self.values.apply_entry(entry);
        }
        // Every entry advances log time, even if it is rejected.
        self.values.apply_entry(EntryRef { kind: EntryKind::Tick, ..entry });
        let result = self.apply_signed(entry).unwrap_or_else(|| SessionResponse::Malformed.encode());
        Some(ApplyResult { index: entry.index, client: entry.client, number: entry.number, result })
    }

    fn execution_hash(&self, index: LogIndex) -> Option<Hash256> {
        let position = self.executions.binary_search_by_key(&index, |(executed, _)| *executed).ok()?;
        self.executions.get(position).map(|(_, hash)| *hash)
    }

    fn freeze(&self) -> Option<Self> {
        let empty_store = Self::new(self.node, self.authenticator.with_empty_caches(), self.signed_writes_only);
        Some(Self { values: self.values.freeze()?, ..empty_store })
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.executions.retain(|(index, _)| *index <= snapshot.meta.index);
        LogApplier::restore(&mut self.values, snapshot)
    }

    fn install(&mut self, snapshot: &Snapshot) -> Result<(), InvalidSnapshot> {
        self.executions.retain(|(index, _)| *index <= snapshot.meta.index);
        self.values.install(snapshot)
    }

    fn read(&self, query: &[u8]) -> Bytes {
        LogApplier::read(&self.values, query)
    }

    fn snapshot(&self, ranges: Option<&[u64]>) -> (Digest, Bytes) {
        LogApplier::snapshot(&self.values, ranges)
    }

    fn stream(&self) -> (Digest, Stream<'_>) {
        self.values.stream()
    }

    fn checkpoint(&mut self) -> Option<StateTree> {
        self.values.checkpoint()
    }

    fn allows_replay(&self) -> bool {
        self.values.allows_replay()
    }

    fn next_expiry(&self) -> Option<WallTime> {
        self.values.next_expiry()
    }

    fn convictions(&self) -> &[Conviction] {
        self.values.convictions()
    }

    fn format(&self) -> u8 {
        self.values.format()
    }

    fn recorded_digest(&self) -> Digest {
        self.values.recorded_digest()
    }
}
