//! Client sessions, which provide exactly-once execution of commands.
//!
//! Each client has a session (thesis §6.3). It keeps the result of every request above the client's acknowledged
//! low-water mark. A retry gets the stored result, and pipelined commands may arrive in any order.
//!
//! A [read-only](RawStateMachine::is_read_only) command uses up its request number, but its result is not stored: reads
//! could otherwise multiply the size of the state. A retry reads again, which is still linearizable.
//!
//! Log entries open and close sessions. Opening a session in a full table evicts another (see `owner`). An idle session
//! expires by log time, so all replicas expire it at the same entry. A command without an open session fails and never
//! executes. Its client opens a new session and continues with higher request numbers.
//!
//! Each command names its session by the index of the opening entry. A late duplicate of that entry therefore opens a
//! different session, in which old commands cannot execute.
//!
//! Three kinds of request need no session. A replica requests a conviction under its own key ([`submission`]), and this
//! layer records it regardless of the state machine. It also records the cluster's disk format
//! ([`Payload::RaiseFormat`]). A membership change concerns only the protocols ([`change`]).
//!
//! An empty command in a session without an owner is a no-op, which never reaches the state machine. Nodes use it as a
//! barrier.
//!
//! See `payload` for the response types, `one_off` for writes that open no session of their own, and `tree`
//! for a Byzantine replica's checkpoints.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorumscope_base::conviction::Conviction;
use quorumscope_base::entry::{ElidedPayload, EntryKind, EntryRef};
use quorumscope_base::protocol::ApplyResult;
use quorumscope_base::session::PayloadRef;
use quorumscope_base::types::{ClientId, Digest, LogIndex, RequestNumber, TimeDelta, WallTime};
use quorumscope_bft::epoch::change;
use quorumscope_bft::evidence::{Evidence, submission};
use serde::{Deserialize, Serialize};

use crate::machine::stream::{Sink, collect_bytes, put};
use crate::machine::{InvalidSnapshot, RawStateMachine, decode_state};

mod changes;
mod last_uses;
mod one_off;
mod owner;
mod payload;
mod reads;
mod stream;
mod switches;
mod tree;

pub(super) use changes::{SessionChanges, SessionTable};
use last_uses::LastUses;
pub use one_off::OneOff;
pub use owner::{Fingerprint, MAX_OWNED_SESSIONS};
pub use payload::{SIGNED_SESSION, SessionResponse, ranges_of_payload, signed_request_id};
pub use quorumscope_base::session::{Owner, Payload, session_of};

/// The maximum number of open sessions. Each session uses memory on every replica.
pub const MAX_SESSIONS: usize = 4_096;

/// The maximum number of unacknowledged results per session, which limits a client's outstanding requests.
pub const MAX_RESULTS: usize = 1_024;

/// An owned session rejects new commands while its unacknowledged results have this many bytes.
///
/// Other sessions have no such limit, because a node's internal session acknowledges its results by itself. An edge does
/// not know the sizes of results, so it [stops](Sessions::failure) at a command that the limit may have rejected.
pub const MAX_RESULT_BYTES: usize = 32 << 20;

/// While the results of all sessions together have this many bytes, [`MIN_RESULT_BYTES`] replaces [`MAX_RESULT_BYTES`].
const MAX_TABLE_BYTES: usize = 256 << 20;

/// The bytes of results that an owned session may always store, so that other clients cannot block it.
const MIN_RESULT_BYTES: usize = MAX_TABLE_BYTES / MAX_SESSIONS;

/// The default idle timeout of a session, in log time.
pub const SESSION_IDLE_LIMIT: TimeDelta = TimeDelta::from_secs(600);

/// One client's session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Session {
    /// The index of the entry that opened the session.
    opened: LogIndex,
    acknowledged: RequestNumber,
    last_used: LogIndex,
    /// The log time of the entry at `last_used`.
    last_used_at: WallTime,
    /// The cached results of unacknowledged commands, sorted by request number. Usually short and appended to.
    results: Vec<(RequestNumber, Bytes)>,
}

impl Session {
    /// Discards the results up to `acknowledged`.
    #[inline]
    fn acknowledge(&mut self, acknowledged: RequestNumber) {
        if acknowledged > self.acknowledged {
            self.acknowledged = acknowledged;
            let acknowledged_count = self.results.partition_point(|(number, _)| *number <= acknowledged);
            self.results.drain(..acknowledged_count);
        }
    }

    /// The number of results below `number`.
    #[inline]
    fn position_of(&self, number: RequestNumber) -> usize {
        self.results.partition_point(|(stored_number, _)| *stored_number < number)
    }

    /// The result at `position`, if it belongs to request `number`.
    #[inline]
    fn result_at(&self, position: usize, number: RequestNumber) -> Option<&Bytes> {
        let (stored_number, result) = self.results.get(position)?;
        if *stored_number == number { Some(result) } else { None }
    }

    fn has_result(&self, number: RequestNumber) -> bool {
        self.results.binary_search_by_key(&number, |(stored_number, _)| *stored_number).is_ok()
    }

    fn has_sorted_results(&self) -> bool {
        self.results.is_sorted_by(|(number, _), (next_number, _)| number < next_number)
    }

    fn result_bytes(&self) -> usize {
        self.results.iter().map(|(_, result)| result.len()).sum()
    }

    /// A copy with the request numbers but empty results, as an edge stores it.
    fn without_results(&self) -> Self {
        let results = self.results.iter().map(|(number, _)| (*number, Bytes::new())).collect();
        Self { results, ..*self }
    }
}

/// The output of [`Sessions::snapshot`], decoded.
#[derive(Deserialize)]
struct DecodedSnapshot<'a> {
    sessions: BTreeMap<ClientId, Session>,
    machine: &'a [u8],
    subscription: Option<Vec<u64>>,
    convicted: Vec<Conviction>,
    owners: BTreeMap<ClientId, Owner>,
    format: u8,
}

/// The content of a [`Payload::Command`].
#[derive(Clone, Copy)]
struct SessionCommand<'a> {
    /// The index of the entry that opened the session.
    session_id: LogIndex,
    /// The client has the results of all requests up to this one.
    acknowledged: RequestNumber,
    /// The state machine's command, or `None` if it was elided.
    command: Option<&'a [u8]>,
}

/// A state machine wrapped in client sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sessions<S> {
    sessions: BTreeMap<ClientId, Session>,
    /// The owner of each session that has one.
    owners: BTreeMap<ClientId, Owner>,
    machine: S,
    /// The convictions in log order, at most one per node.
    convicted: Vec<Conviction>,
    /// The highest disk format that the log has requested, or 0.
    format: u8,
    /// The idle timeout of a session, or `None` for `SESSION_IDLE_LIMIT`.
    idle_limit: Option<TimeDelta>,
    /// An index of `sessions` by `last_used_at`.
    last_uses: LastUses,
    /// Disables deduplication of retries. Used only to demonstrate the resulting violation.
    deduplication_off: bool,
    /// Treats any request number below the highest as a retry. Used only to demonstrate the resulting violation.
    swallows_late: bool,
    /// Accepts commands regardless of their session id. Used only to demonstrate the resulting violation.
    any_session: bool,
    /// Omits sessions from snapshots. Used only to demonstrate the resulting violation.
    snapshots_without_sessions: bool,
    /// The ranges that an edge holds, or `None` for the full state. An edge does not respond to commands, so it keeps
    /// the used request numbers but not their results.
    subscription: Option<Vec<u64>>,
    /// Whether this edge has met a command that the voters may have rejected because of [`MAX_RESULT_BYTES`].
    is_outcome_unknown: bool,
}

impl<S: RawStateMachine> Sessions<S> {
    /// The wrapped state machine.
    pub fn machine(&self) -> &S {
        &self.machine
    }

    /// The wrapped state machine, for modification when restoring a snapshot or a backup.
    pub(crate) fn machine_mut(&mut self) -> &mut S {
        &mut self.machine
    }

    /// Moves the sessions to a wrapper of their state machine, or back.
    pub(in crate::machine) fn map_machine<T>(self, wrap: impl FnOnce(S) -> T) -> Sessions<T> {
        Sessions {
            sessions: self.sessions,
            owners: self.owners,
            machine: wrap(self.machine),
            convicted: self.convicted,
            format: self.format,
            idle_limit: self.idle_limit,
            last_uses: self.last_uses,
            deduplication_off: self.deduplication_off,
            swallows_late: self.swallows_late,
            any_session: self.any_session,
            snapshots_without_sessions: self.snapshots_without_sessions,
            subscription: self.subscription,
            is_outcome_unknown: self.is_outcome_unknown,
        }
    }

    /// Why the node must stop, with the remedy. `None` if it can continue.
    pub fn failure(&self) -> Option<&str> {
        if self.is_outcome_unknown {
            return Some("an edge cannot apply pipelined commands of an owned session; replace it with an observer");
        }
        self.machine.failure()
    }

    /// The convictions applied so far, in log order.
    #[must_use]
    pub fn convictions(&self) -> &[Conviction] {
        &self.convicted
    }

    /// Clears all convictions. A cluster restored from a backup reuses the old ids for different nodes.
    pub fn clear_convictions(&mut self) {
        self.convicted.clear();
    }

    /// Moves each session's last use back, for a restored cluster whose log time starts before its backup's.
    ///
    /// Also discards the results of one-off writes, whose deadlines cannot move. Servers bind such a write to its
    /// cluster's ID, so no copy reaches the restored cluster's log.
    pub(crate) fn rewind_sessions(&mut self, delta: TimeDelta) {
        self.close_session(one_off::SHARED_CLIENT);
        for session in self.sessions.values_mut() {
            session.last_used_at = WallTime(session.last_used_at.0.saturating_sub(delta.0));
        }
        self.rebuild_last_uses();
    }

    /// The disk format that the cluster was upgraded to, or 0 if it was never upgraded.
    #[must_use]
    pub fn format(&self) -> u8 {
        self.format
    }

    /// The number of open sessions.
    #[must_use]
    pub fn open_count(&self) -> u64 {
        self.sessions.len() as u64
    }

    /// Wraps `machine`, with no open sessions.
    pub fn new(machine: S) -> Self {
        Self {
            sessions: BTreeMap::new(),
            owners: BTreeMap::new(),
            machine,
            convicted: Vec::new(),
            format: 0,
            idle_limit: None,
            last_uses: LastUses::default(),
            deduplication_off: false,
            swallows_late: false,
            any_session: false,
            snapshots_without_sessions: false,
            subscription: None,
            is_outcome_unknown: false,
        }
    }

    /// Evaluates a read that bypasses the log. Reads have no side effects, so they need no session. An empty query is
    /// a barrier and has an empty result.
    pub fn read(&self, query: &[u8]) -> SessionResponse {
        if query.is_empty() {
            return SessionResponse::Result(Bytes::new());
        }
        if let Some(subscription) = &self.subscription {
            let query_ranges = S::ranges(query);
            let is_covered = !query_ranges.is_empty() && query_ranges.iter().all(|range| subscription.contains(range));
            if !is_covered {
                return SessionResponse::NotHere;
            }
        }
        SessionResponse::Result(self.machine.query(query))
    }

    /// The ranges that this node holds, or `None` if it holds the full state.
    pub fn subscription(&self) -> Option<&[u64]> {
        self.subscription.as_deref()
    }

    /// Returns the state and sessions of an edge that subscribes to `ranges`. See [`RawStateMachine::project`].
    #[must_use]
    pub fn project(&self, ranges: &[u64]) -> Self {
        Self {
            sessions: self.sessions.iter().map(|(client, session)| (*client, session.without_results())).collect(),
            owners: self.owners.clone(),
            machine: self.machine.project(ranges),
            subscription: Some(ranges.to_vec()),
            convicted: self.convicted.clone(),
            last_uses: self.last_uses.clone(),
            ..*self
        }
    }

    /// Serializes the state and the sessions. Equal states produce equal bytes, both natively and in wasm. Without the
    /// sessions, a replica restored from the snapshot would execute retried commands again (thesis §6.3).
    #[must_use]
    pub fn snapshot(&self) -> Bytes {
        collect_bytes(&|out| self.write_snapshot(out)).into()
    }

    /// Writes the output of [`Sessions::snapshot`] in chunks.
    pub fn write_snapshot(&self, out: Sink<'_>) {
        let no_sessions = BTreeMap::new();
        let sessions = if self.snapshots_without_sessions { &no_sessions } else { &self.sessions };
        let owners = if self.snapshots_without_sessions { BTreeMap::new() } else { self.owners.clone() };
        put(out, sessions);
        self.machine.write_snapshot(out);
        put(out, &(&self.subscription, &self.convicted, owners, self.format));
    }

    /// Returns a copy for taking a snapshot. See [`RawStateMachine::freeze`].
    #[must_use]
    pub fn freeze(&self) -> Option<Self> {
        Some(Self {
            machine: self.machine.freeze()?,
            sessions: self.sessions.clone(),
            owners: self.owners.clone(),
            convicted: self.convicted.clone(),
            subscription: self.subscription.clone(),
            last_uses: self.last_uses.clone(),
            ..*self
        })
    }

    /// The digest that a machine has after it is restored from [`Sessions::snapshot`].
    #[must_use]
    pub fn snapshot_digest(&self) -> Digest {
        if self.snapshots_without_sessions {
            return self.digest_with(&BTreeMap::new(), &BTreeMap::new());
        }
        self.digest()
    }

    /// Replaces the state and the sessions with the output of [`Sessions::snapshot`].
    ///
    /// # Errors
    /// Fails if `bytes` is not a snapshot of this state machine. The state is then unchanged.
    pub fn restore(&mut self, bytes: &[u8]) -> Result<(), InvalidSnapshot> {
        let DecodedSnapshot { sessions, machine, subscription, convicted, owners, format } = decode_state(bytes)?;
        let are_results_sorted = sessions.values().all(Session::has_sorted_results);
        let are_owners_valid = owners.keys().all(|client| sessions.contains_key(client));
        if !are_results_sorted || !are_owners_valid {
            return Err(InvalidSnapshot);
        }

        self.machine.restore(machine)?;
        self.sessions = sessions;
        self.subscription = subscription;
        self.convicted = convicted;
        self.owners = owners;
        self.format = format;
        self.rebuild_last_uses();
        Ok(())
    }

    /// Sets the idle timeout of sessions, in log time.
    pub fn with_idle_limit(mut self, limit: TimeDelta) -> Self {
        self.idle_limit = Some(limit);
        self
    }

    /// Advances log time without a command. Sessions and values may expire.
    pub fn advance(&mut self, log_time: WallTime) {
        self.expire_sessions(log_time);
        self.expire_one_off_results(log_time);
        self.machine.advance(log_time);
    }

    /// The log time at which the next session or value expires. Replicas with equal states return the same time.
    pub fn next_expiry(&self) -> Option<WallTime> {
        self.next_session_expiry().into_iter().chain(self.machine.next_expiry()).min()
    }

    fn next_session_expiry(&self) -> Option<WallTime> {
        Some(self.last_uses.oldest()? + self.idle_timeout())
    }

    /// Closes idle sessions. Scans the table only if one is due.
    fn expire_sessions(&mut self, log_time: WallTime) {
        if self.next_session_expiry().is_none_or(|expiry| log_time < expiry) {
            return;
        }
        while let Some(client) = self.first_idle_client(log_time) {
            self.close_session(client);
        }
    }

    /// The first client whose session has reached the idle timeout at `log_time`.
    fn first_idle_client(&self, log_time: WallTime) -> Option<ClientId> {
        let idle_timeout = self.idle_timeout();
        let (client, _) = self.sessions.iter().find(|(_, session)| session.last_used_at + idle_timeout <= log_time)?;
        Some(*client)
    }

    /// Ends a session. Returns whether it was open.
    fn close_session(&mut self, client: ClientId) -> bool {
        self.owners.remove(&client);
        let Some(session) = self.sessions.remove(&client) else { return false };
        self.last_uses.remove(session.last_used_at);
        true
    }

    fn idle_timeout(&self) -> TimeDelta {
        self.idle_limit.unwrap_or(SESSION_IDLE_LIMIT)
    }

    fn rebuild_last_uses(&mut self) {
        self.last_uses = LastUses::default();
        for session in self.sessions.values() {
            self.last_uses.insert(session.last_used_at);
        }
    }

    /// Applies one command entry from `client` and returns the response.
    pub fn apply(
        &mut self,
        index: LogIndex,
        log_time: WallTime,
        client: ClientId,
        number: RequestNumber,
        payload: &[u8],
    ) -> SessionResponse {
        self.advance(log_time);
        if client == one_off::SHARED_CLIENT {
            return SessionResponse::Malformed;
        }

        if submission::is_evidence(payload) {
            return self.apply_conviction(log_time, submission::in_payload(client, payload));
        }
        if change::is_change(payload) {
            return SessionResponse::Result(Bytes::new());
        }

        match PayloadRef::read(payload) {
            None => SessionResponse::Malformed,
            Some(PayloadRef::Open) => SessionResponse::Opened(self.open_session(client, None, number, index, log_time)),
            Some(PayloadRef::OpenFor { owner }) => {
                SessionResponse::Opened(self.open_session(client, Some(owner), number, index, log_time))
            }
            Some(PayloadRef::Close) => {
                let was_open = self.close_session(client);
                if was_open { SessionResponse::Closed } else { SessionResponse::NoSession }
            }
            Some(PayloadRef::Command { session, acknowledged, command }) => {
                let request = SessionCommand { session_id: session, acknowledged, command: Some(command) };
                self.apply_command(index, log_time, client, number, request)
            }
            Some(PayloadRef::RaiseFormat { level }) => {
                self.format = self.format.max(level);
                SessionResponse::Result(Bytes::new())
            }
        }
    }

    /// Applies one committed entry of any kind. Returns the result of a command, for
    /// [`Input::Applied`](quorumscope_base::protocol::Input::Applied); other entries have none.
    pub fn apply_entry(&mut self, entry: EntryRef<'_>) -> Option<ApplyResult> {
        let EntryRef { index, log_time, client, number, .. } = entry;
        self.machine.begin_entry(index);
        self.machine.observe_entry(&entry);
        match entry.kind {
            EntryKind::Command => {
                let result = self.apply(index, log_time, client, number, entry.payload).encode();
                Some(ApplyResult { index, client, number, result })
            }
            EntryKind::Elided => {
                self.apply_elided(index, log_time, client, number, entry.payload);
                None
            }
            EntryKind::Configuration | EntryKind::NoOp | EntryKind::Tick => {
                self.advance(log_time);
                None
            }
        }
    }

    /// Applies a replica's request for a conviction. The replicas that ordered it have verified its signatures, so only
    /// the attestations are checked again. Only the first conviction of a node counts.
    fn apply_conviction(&mut self, log_time: WallTime, evidence: Option<Evidence>) -> SessionResponse {
        let Some(conviction) = evidence.and_then(|evidence| evidence.to_conviction().ok()) else {
            return SessionResponse::Malformed;
        };
        if self.convicted.iter().all(|earlier| earlier.culprit != conviction.culprit) {
            self.convicted.push(conviction);
            self.machine.on_convicted(log_time, &conviction);
        }
        SessionResponse::Result(Bytes::new())
    }

    /// Applies an elided command, which updates only its session.
    pub fn apply_elided(
        &mut self,
        index: LogIndex,
        log_time: WallTime,
        client: ClientId,
        number: RequestNumber,
        payload: &[u8],
    ) {
        self.advance(log_time);
        if client != one_off::SHARED_CLIENT
            && let Some(ElidedPayload { session, acknowledged, .. }) = ElidedPayload::decode(payload)
        {
            let request = SessionCommand { session_id: session, acknowledged, command: None };
            self.apply_command(index, log_time, client, number, request);
        }
    }

    /// Opens a session. Lower request numbers belong to an earlier session, whose results are gone. The new session
    /// never executes them, because the earlier one may have done so.
    fn open_session(
        &mut self,
        client: ClientId,
        owner: Option<Owner>,
        number: RequestNumber,
        index: LogIndex,
        log_time: WallTime,
    ) -> LogIndex {
        if let Some(session) = self.sessions.get_mut(&client) {
            self.last_uses.replace(session.last_used_at, log_time);
            session.last_used = index;
            session.last_used_at = log_time;
            return session.opened;
        }
        if let Some(evicted_client) = owner::session_to_evict(&self.sessions, &self.owners, owner) {
            self.close_session(evicted_client);
        }

        if let Some(owner) = owner {
            self.owners.insert(client, owner);
        }
        let acknowledged = RequestNumber(number.0.saturating_sub(1));
        let results = Vec::new();
        let session = Session { opened: index, acknowledged, last_used: index, last_used_at: log_time, results };
        self.sessions.insert(client, session);
        self.last_uses.insert(log_time);
        index
    }

    /// Executes a command at most once. A retry gets the stored result (thesis §6.3).
    fn apply_command(
        &mut self,
        index: LogIndex,
        log_time: WallTime,
        client: ClientId,
        number: RequestNumber,
        request: SessionCommand<'_>,
    ) -> SessionResponse {
        let SessionCommand { session_id, acknowledged, command } = request;
        if OneOff::is_one_off_session(session_id) {
            let write = OneOff { nonce: session_id.0, deadline: WallTime(acknowledged.0) };
            return self.apply_one_off(index, log_time, write, command);
        }

        let is_pipelined = number.0.saturating_sub(acknowledged.0) > 1;
        let is_restricted = is_pipelined && self.exceeds_share_of_full_table(client);
        let max_result_bytes = if is_restricted { MIN_RESULT_BYTES } else { MAX_RESULT_BYTES };

        // 1. The command must name its client's open session.
        let Some(session) = self.sessions.get_mut(&client) else { return SessionResponse::NoSession };
        if session.opened != session_id && !self.any_session {
            return SessionResponse::NoSession;
        }
        self.last_uses.replace(session.last_used_at, log_time);
        session.last_used = index;
        session.last_used_at = log_time;
        session.acknowledge(acknowledged);

        // An owned session binds each result to its command's fingerprint. An edge stores neither.
        let is_edge = self.subscription.is_some();
        let is_owned = self.owners.contains_key(&client);
        let has_fingerprint = is_owned && !is_edge;
        let read_placeholder = match command {
            Some(command) if !is_edge && S::is_read_only(command) => {
                Some(placeholder_for_read(command, has_fingerprint))
            }
            Some(_) | None => None,
        };

        let position = session.position_of(number);
        let stored_result = session.result_at(position, number);
        let is_new = stored_result.is_none();
        let is_retried_read = !is_new && stored_result == read_placeholder.as_ref();
        if !self.deduplication_off && !is_retried_read {
            // 2. Never execute a request number twice.
            if let Some(result) = stored_result {
                return stored_result_to_response(result.clone(), has_fingerprint);
            }
            if self.swallows_late
                && let Some((highest_number, result)) = session.results.last()
                && number < *highest_number
            {
                return stored_result_to_response(result.clone(), has_fingerprint);
            }
            if number <= session.acknowledged {
                return SessionResponse::Forgotten;
            }

            // 3. Bound the stored results. The oldest request is exempt from the byte limit, because the client cannot
            //    acknowledge any result until that request has one.
            let is_oldest = number.0 - 1 == session.acknowledged.0;
            let has_byte_limit = is_owned && !is_oldest;
            if session.results.len() >= MAX_RESULTS {
                return SessionResponse::TooManyOutstanding;
            }
            if has_byte_limit && !is_edge && session.result_bytes() >= max_result_bytes {
                return SessionResponse::TooManyOutstanding;
            }
            if has_byte_limit && is_edge && !session.results.is_empty() {
                self.is_outcome_unknown = true;
                return SessionResponse::NotHere;
            }
        }

        // 4. Execute the command, and store its result for retries.
        let result = match command {
            Some(command) if has_fingerprint => {
                let fingerprint = Fingerprint::of(command);
                fingerprint.prepend_to(&self.machine.apply(index, log_time, command))
            }
            Some(_) | None => Self::execute(&mut self.machine, self.subscription.as_deref(), index, log_time, command),
        };
        if !self.deduplication_off && is_new {
            let stored_result = read_placeholder.unwrap_or_else(|| result.clone());
            session.results.insert(position, (number, stored_result));
        }
        stored_result_to_response(result, has_fingerprint)
    }

    /// Whether `client` has an owned session with [`MIN_RESULT_BYTES`], in a table with [`MAX_TABLE_BYTES`].
    fn exceeds_share_of_full_table(&self, client: ClientId) -> bool {
        if !self.owners.contains_key(&client) {
            return false;
        }
        let Some(session) = self.sessions.get(&client) else { return false };
        if session.result_bytes() < MIN_RESULT_BYTES {
            return false;
        }
        let table_bytes: u64 = self.sessions.values().map(|session| session.result_bytes() as u64).sum();
        table_bytes >= MAX_TABLE_BYTES as u64
    }

    /// Applies a command, unless it is a no-op, elided or outside an edge's ranges. An edge's results are empty.
    #[inline]
    fn execute(
        machine: &mut S,
        subscription: Option<&[u64]>,
        index: LogIndex,
        log_time: WallTime,
        command: Option<&[u8]>,
    ) -> Bytes {
        match (command, subscription) {
            (None, _) | (Some([]), None) => Bytes::new(),
            (Some(command), None) => machine.apply(index, log_time, command),
            (Some(command), Some(ranges)) => {
                let command_ranges = S::ranges(command);
                if command_ranges.is_empty() || command_ranges.iter().any(|range| ranges.contains(range)) {
                    machine.apply(index, log_time, command);
                }
                Bytes::new()
            }
        }
    }

    /// Returns a digest of the sessions and the state machine.
    pub fn digest(&self) -> Digest {
        self.digest_with(&self.sessions, &self.owners)
    }

    fn digest_with(&self, sessions: &BTreeMap<ClientId, Session>, owners: &BTreeMap<ClientId, Owner>) -> Digest {
        Digest::of(&(sessions, self.machine.digest(), &self.convicted, owners, self.format))
    }
}

/// The bytes that a session stores for a read in place of its result: the fingerprint if `has_fingerprint`, or else
/// nothing.
fn placeholder_for_read(command: &[u8], has_fingerprint: bool) -> Bytes {
    if has_fingerprint { Fingerprint::of(command).prepend_to(&[]) } else { Bytes::new() }
}

/// Converts a result from its stored form, which starts with a fingerprint if `has_fingerprint`.
#[inline]
fn stored_result_to_response(stored_result: Bytes, has_fingerprint: bool) -> SessionResponse {
    if has_fingerprint && let Some((request, result)) = Fingerprint::split(&stored_result) {
        return SessionResponse::Bound { request, result };
    }
    SessionResponse::Result(stored_result)
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod verdict_tests;
