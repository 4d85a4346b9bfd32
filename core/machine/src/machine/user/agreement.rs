//! Activates an application's versions, and checks that its replicas are still equal.
//!
//! Both use [`Control`] commands in the log, so they work alike under every protocol.
//!
//! **Versions.** Each voter announces the version of its binary. A quorum decides the first version. A voter
//! announces a later one only after it has rehearsed the migration.
//!
//! **Activation.** The state may have changed since those rehearsals. So once all voters have announced a version, an
//! [`Activation`] freezes the state: commands are deferred, and nothing expires. The voters rehearse again and vote. The
//! version becomes active once a quorum has reported equal results, and any other vote cancels the activation. The log
//! thus shows whether a migration has succeeded, and an old binary can replay one that has not.
//!
//! **Checks.** At the entry that opens a check, every replica computes its [`Hashes`]. The voters report theirs, and
//! the check closes once a quorum has reported equal hashes. A replica with other hashes stops at that entry, also if
//! it only replays the log. One check is open at a time. A voter may replace its report, so corrected binaries can
//! close a check on which there was no quorum.

use std::collections::BTreeMap;

use quorumscope_base::entry::{EntryKind, EntryRef};
use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::{self, ByzantineQuorum, Majority, QuorumSystem as _};
use quorumscope_base::types::{ClientId, LogIndex, NodeId, WallTime};
use quorumscope_bft::epoch::change::{self, ChangeRequest};
use serde::{Deserialize, Serialize};

use crate::machine::fingerprint::{MAX_FIELDS, Path};
use crate::machine::{Context, StateMachine};

/// See [`Hashes::fields`].
const MAX_BYZANTINE_FIELDS: usize = 2;

/// The identity of a replica and of its cluster.
#[derive(Clone, Debug)]
pub struct ReplicaInfo {
    /// The cluster ID. A snapshot from another cluster is a backup, whose voters no longer count.
    pub cluster: u64,
    /// This node's ID.
    pub node: NodeId,
    /// The voters with which the cluster was created.
    pub voters: Vec<NodeId>,
    /// Whether voters may lie.
    pub is_byzantine: bool,
    /// The first epoch under a Byzantine protocol. It is 1 in a cluster that was restored from a backup.
    pub epoch: u64,
    /// Returns the only node that can submit commands under a client ID, if there is one.
    pub sender_of: fn(ClientId) -> Option<NodeId>,
}

impl ReplicaInfo {
    /// Describes a replica whose caller passes on each control command with its sender.
    #[must_use]
    pub fn new(node: NodeId, voters: Vec<NodeId>, is_byzantine: bool) -> Self {
        Self { cluster: 0, node, voters, is_byzantine, epoch: 0, sender_of: |_| None }
    }
}

/// A command from a node that the application does not see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Control {
    /// Describes the sender's binary.
    Announce(Announcement),
    /// Requests a check, unless an earlier request covers it.
    Check {
        /// The data to compare.
        scope: Scope,
        /// The lowest acceptable index of the check.
        from: LogIndex,
    },
    /// Votes in the open check.
    Report {
        /// The index of the check.
        check: LogIndex,
        /// `None` abstains, because the sender's replay differs from its own earlier results.
        hashes: Option<Hashes>,
    },
    /// Votes in the open activation.
    Vote {
        /// The index of the activation.
        activation: LogIndex,
        /// A hash of the migrated state, or `None` if the sender cannot migrate it.
        result: Option<u64>,
    },
}

/// The version of a binary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    pub(super) version: u32,
    pub(super) consent: Consent,
}

/// A voter's position on activating the version that it announces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Consent {
    Automatic,
    /// The voter waits for the operator.
    Withheld,
    /// The operator has requested the activation on this voter.
    Requested,
}

impl Announcement {
    /// The announcement of a node that runs `S`.
    #[must_use]
    pub fn for_machine<S: StateMachine>() -> Self {
        Self { version: S::VERSION, consent: Consent::Automatic }
    }

    /// Makes an upgrade to this version wait for the operator.
    #[must_use]
    pub fn with_manual_activation(self) -> Self {
        Self { consent: Consent::Withheld, ..self }
    }
}

/// An open vote on the migration of a frozen state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Activation {
    pub(super) version: u32,
    /// The entry that opened the vote. The rehearsals and the migration all have its index and its log time.
    pub(super) index: LogIndex,
    time: WallTime,
    /// The votes so far, which are all equal.
    pub(super) results: BTreeMap<NodeId, u64>,
}

impl Activation {
    pub(super) fn context(&self) -> Context {
        Context::new(self.index, self.time).with_version(self.version)
    }
}

/// The vote that has cancelled an activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cancellation {
    index: LogIndex,
    voter: NodeId,
    /// Whether the voter has migrated the state, but with another result than an earlier voter.
    is_mismatch: bool,
}

/// The data that a check compares. Each scope includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// The commands and outputs since the previous check.
    Outputs,
    /// The fingerprint of the state.
    State,
    /// Under a Byzantine protocol, the format of the state's snapshot.
    Format,
}

/// One replica's results at a log index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hashes {
    /// Must be equal on all replicas.
    pub(super) common: u64,
    /// Each must be equal on the replicas that report it. Empty if the state cannot be saved. A Byzantine replica reports
    /// only [`Path::WHOLE_STATE`] and [`Path::SNAPSHOT_FORMAT`].
    pub(super) fields: BTreeMap<Path, u64>,
}

impl Hashes {
    pub(super) fn matches(&self, other: &Self) -> bool {
        if self.common != other.common {
            return false;
        }
        self.fields.iter().all(|(path, hash)| other.fields.get(path).is_none_or(|other_hash| other_hash == hash))
    }
}

/// An open comparison of the replicas at one log index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Check {
    pub(super) index: LogIndex,
    pub(super) scope: Scope,
    /// This replica's hashes. A snapshot passes them on with the state that they describe.
    pub(super) local_hashes: Hashes,
    pub(super) reports: BTreeMap<NodeId, Option<Hashes>>,
}

impl Check {
    /// Reports that match `reference` and each other. Two that match an older release may still differ in a new field.
    fn reports_agreeing_with(&self, reference: &Hashes) -> BTreeMap<NodeId, &Hashes> {
        let mut agreeing_reports = BTreeMap::<NodeId, &Hashes>::new();
        for (voter, report) in &self.reports {
            if let Some(hashes) = report
                && hashes.matches(reference)
                && agreeing_reports.values().all(|earlier| earlier.matches(hashes))
            {
                agreeing_reports.insert(*voter, hashes);
            }
        }
        agreeing_reports
    }
}

/// The state of the open check, for this replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Confirmed,
    /// A quorum has other hashes at this index.
    Outvoted(LogIndex),
    /// This replica's replay differs at this index, and so many voters abstain that no quorum can confirm it.
    Unconfirmable(LogIndex),
}

/// All replicated state of a [`UserMachine`](super::UserMachine) other than the application's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agreement {
    pub(super) cluster: u64,
    pub(super) is_byzantine: bool,
    members: Membership,
    /// The current epoch under a Byzantine protocol.
    epoch: u64,
    /// The last applied entry.
    pub(super) index: LogIndex,

    pub(super) version: Option<u32>,
    /// The entry of the last upgrade, or 0.
    pub(super) upgraded: LogIndex,
    pub(super) announcements: BTreeMap<NodeId, Announcement>,
    pub(super) activation: Option<Activation>,
    /// The last cancellation since the last upgrade.
    cancellation: Option<Cancellation>,

    /// A hash of the commands and outputs since the last check opened.
    pub(super) history: u64,
    /// The first change of the state after a check opened. No check has opened between it and any later change.
    pub(super) changed: LogIndex,
    /// The last command of the active version that could not be decoded, or 0.
    pub(super) skipped: LogIndex,
    /// The approximate size of the state in bytes, when a check last measured it.
    pub(super) state_bytes: u64,
    /// The log time at which a check last hashed the state.
    pub(super) state_hashed_at: WallTime,
    pub(super) check: Option<Check>,
    /// The scope of the check that opens after the current one.
    pub(super) requested: Option<Scope>,
    /// The index of the last closed check of each scope.
    confirmed: BTreeMap<Scope, LogIndex>,
    /// The index at which this replica's replay differed from its own earlier results. Not replicated.
    #[serde(skip)]
    pub(super) replay_mismatch: Option<LogIndex>,
}

impl Agreement {
    pub(super) fn new(replica: &ReplicaInfo, version: Option<u32>) -> Self {
        let members = Membership::from_voters(replica.voters.clone());
        Self {
            cluster: replica.cluster,
            is_byzantine: replica.is_byzantine,
            epoch: replica.epoch,
            members,
            version,
            ..Self::default()
        }
    }

    /// The active version, or `None` until a quorum has announced one.
    #[must_use]
    pub fn version(&self) -> Option<u32> {
        self.version
    }

    /// The index at which the last upgrade was activated, or 0 if there was none.
    #[must_use]
    pub fn last_upgrade_index(&self) -> LogIndex {
        self.upgraded
    }

    /// The index of the first change to the state after the check that precedes the latest change.
    #[must_use]
    pub fn last_change_index(&self) -> LogIndex {
        self.changed
    }

    /// The voters that have not announced the next version. Empty if no upgrade is in progress.
    #[must_use]
    pub fn voters_blocking_upgrade(&self) -> Vec<NodeId> {
        let mut newer_versions = self.announced_versions();
        newer_versions.retain(|version| Some(*version) > self.version);
        // The highest versions may be lies, which would put the blame on the honest voters.
        let highest_trusted_version = newer_versions.iter().nth_back(self.max_faulty());
        let next_version = highest_trusted_version.or(newer_versions.first()).copied();
        if next_version.is_none() {
            return Vec::new();
        }
        self.voters().filter(|voter| self.version_of(*voter) != next_version).collect()
    }

    /// The next version, if all voters have rehearsed and announced it.
    #[must_use]
    pub fn ready_version(&self) -> Option<u32> {
        let newest = self.announced_versions().last().copied();
        let is_upgrade = self.version.is_some() && newest > self.version;
        if is_upgrade && self.voters_blocking_upgrade().is_empty() { newest } else { None }
    }

    /// Whether the state is frozen for the vote on a migration.
    #[must_use]
    pub fn is_activating(&self) -> bool {
        self.activation.is_some()
    }

    /// Whether the operator has requested the activation on `voter`, and that request is still pending.
    #[must_use]
    pub fn has_activation_request(&self, voter: NodeId) -> bool {
        self.announcements.get(&voter).is_some_and(|announcement| announcement.consent == Consent::Requested)
    }

    /// The index at which an activation was last cancelled, or 0 if none was since the last upgrade.
    #[must_use]
    pub fn last_cancellation_index(&self) -> LogIndex {
        self.cancellation.map_or(LogIndex::ZERO, |cancellation| cancellation.index)
    }

    /// Describes the last cancellation, with its remedy.
    #[must_use]
    pub fn cancellation_reason(&self) -> Option<String> {
        let Cancellation { index, voter, is_mismatch } = self.cancellation?;
        let cause = if is_mismatch {
            format!("the migration has another result on {voter} than on another voter; make it deterministic")
        } else {
            format!("{voter} could not migrate the state; remove the cause, which its `Status::upgrade_error` names")
        };
        Some(format!("the activation was cancelled at index {index}, because {cause}, and call `activate_version`"))
    }

    /// The index of the last undecodable command that this replica skipped, or 0. Other replicas may have applied it.
    #[must_use]
    pub fn last_skipped_index(&self) -> LogIndex {
        self.skipped
    }

    /// Whether a quorum has confirmed this replica's results up to `index`, which it must have applied.
    #[must_use]
    pub fn is_confirmed(&self, scope: Scope, index: LogIndex) -> bool {
        self.last_confirmed(scope) >= index.min(self.changed) && self.replay_mismatch.is_none()
    }

    /// The index at which this replica differs from an honest voter or from its own past, while no quorum has decided
    /// which is right.
    #[must_use]
    pub fn disputed_index(&self) -> Option<LogIndex> {
        if self.replay_mismatch.is_some() {
            return self.replay_mismatch;
        }
        let check = self.check.as_ref()?;
        let reported_hashes = check.reports.values().flatten();
        let differing_count = reported_hashes.filter(|hashes| !hashes.matches(&check.local_hashes)).count();
        if differing_count > self.max_faulty() { Some(check.index) } else { None }
    }

    /// The index at which this replica's replay differed from its own earlier results, if no quorum has decided since.
    #[must_use]
    pub fn replay_mismatch(&self) -> Option<LogIndex> {
        self.replay_mismatch
    }

    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.members.is_voter(node)
    }

    /// Whether `node` may request a check.
    pub(super) fn may_request_check(&self, node: NodeId) -> bool {
        self.version.is_some() && (!self.is_byzantine || self.is_voter(node))
    }

    /// The index of the last closed check that includes `scope`, or 0.
    pub(super) fn last_confirmed(&self, scope: Scope) -> LogIndex {
        self.confirmed.range(scope..).map(|(_, index)| *index).max().unwrap_or_default()
    }

    /// Whether a check that includes `scope`, at `from` or later, has been closed, opened or requested.
    pub(super) fn has_check(&self, scope: Scope, from: LogIndex) -> bool {
        let is_closed = self.last_confirmed(scope) >= from;
        let is_open = self.check.as_ref().is_some_and(|check| check.scope >= scope && check.index >= from);
        let is_requested = self.requested >= Some(scope);
        is_closed || is_open || is_requested
    }

    /// Records that the current entry has changed the state. Returns whether that is new since the last check.
    pub(super) fn on_state_changed(&mut self) -> bool {
        let last_check = match &self.check {
            Some(check) => check.index,
            None => self.last_confirmed(Scope::Outputs),
        };
        let is_first_change = self.changed <= last_check;
        if is_first_change {
            self.changed = self.index;
        }
        is_first_change
    }

    /// Follows the protocol's membership. Returns whether the entry changes it.
    pub(super) fn track_members(&mut self, entry: &EntryRef<'_>) -> bool {
        if entry.kind == EntryKind::Configuration
            && let Some(members) = Membership::decode(entry.payload)
        {
            self.members = members;
        } else if self.is_byzantine
            && entry.client == ClientId::OPERATOR
            && let Some(request) = ChangeRequest::in_payload(entry.payload)
            && let Ok(members) = change::validate(&request, self.epoch, &self.members)
        {
            self.members = members;
            self.epoch += 1;
        } else {
            return false;
        }

        self.announcements.retain(|node, _| self.members.is_voter(*node));
        if let Some(check) = &mut self.check {
            check.reports.retain(|node, _| self.members.is_voter(*node));
        }
        // Only a vote completes an activation, so the voters repeat theirs for the new quorum.
        if let Some(activation) = &mut self.activation {
            activation.results.clear();
        }
        true
    }

    /// Records a control command from an authenticated node. Ignores one that is invalid or obsolete.
    pub(super) fn on_control(&mut self, sender: NodeId, control: &Control) {
        match control {
            Control::Announce(announcement) => self.on_announce(sender, announcement),
            Control::Check { scope, from: index } => {
                if self.may_request_check(sender) && !self.has_check(*scope, *index) {
                    self.requested = Some(*scope);
                }
            }
            Control::Report { check, hashes } => self.on_report(sender, *check, hashes.as_ref()),
            Control::Vote { activation, result } => self.on_vote(sender, *activation, *result),
        }
    }

    fn on_vote(&mut self, sender: NodeId, index: LogIndex, result: Option<u64>) {
        let Some(activation) = &mut self.activation else { return };
        if activation.index != index || !self.members.is_voter(sender) {
            return;
        }
        if let Some(result) = result
            && activation.results.values().all(|earlier| *earlier == result)
        {
            activation.results.insert(sender, result);
            return;
        }

        self.activation = None;
        self.cancellation = Some(Cancellation { index: self.index, voter: sender, is_mismatch: result.is_some() });
        // A Byzantine voter could otherwise freeze the state again and again.
        for announcement in self.announcements.values_mut() {
            announcement.consent = Consent::Withheld;
        }
    }

    pub(super) fn open_activation(&mut self, version: u32, time: WallTime) {
        self.activation = Some(Activation { version, index: self.index, time, results: BTreeMap::new() });
    }

    /// Ends the activation if a quorum has voted for it, and returns the context of its migration.
    pub(super) fn complete_activation(&mut self) -> Option<Context> {
        let activation = self.activation.as_ref()?;
        if !self.is_quorum(|voter| activation.results.contains_key(&voter)) {
            return None;
        }
        let context = activation.context();
        self.activation = None;
        self.cancellation = None;
        Some(context)
    }

    fn on_announce(&mut self, sender: NodeId, announcement: &Announcement) {
        if self.is_voter(sender) {
            self.announcements.insert(sender, announcement.clone());
        }
    }

    fn on_report(&mut self, sender: NodeId, index: LogIndex, hashes: Option<&Hashes>) {
        let max_fields = if self.is_byzantine { MAX_BYZANTINE_FIELDS } else { MAX_FIELDS };
        let is_within_limit = hashes.is_none_or(|hashes| hashes.fields.len() <= max_fields);
        if self.is_voter(sender)
            && is_within_limit
            && let Some(check) = &mut self.check
            && check.index == index
        {
            check.reports.insert(sender, hashes.cloned());
        }
    }

    /// The first version if it must become active now, or a later one whose activation must open now.
    pub(super) fn due_version(&self) -> Option<u32> {
        if self.version.is_some() {
            let count_of = |consent| self.announcements.values().filter(|other| other.consent == consent).count();
            let has_consent = count_of(Consent::Withheld) == 0 || count_of(Consent::Requested) > self.max_faulty();
            return if has_consent && self.activation.is_none() { self.ready_version() } else { None };
        }

        if !self.is_quorum(|voter| self.announcements.contains_key(&voter)) {
            return None;
        }
        // Skip the lowest versions, which may be lies. The result lies between the versions of two honest voters.
        self.announced_versions().get(self.max_faulty()).copied()
    }

    /// Counts the reports of the open check. Returns `None` while they decide nothing.
    pub(super) fn verdict(&self) -> Option<Verdict> {
        let check = self.check.as_ref()?;
        for hashes in check.reports.values().flatten() {
            let agreeing_reports = check.reports_agreeing_with(hashes);
            if self.is_quorum(|voter| agreeing_reports.contains_key(&voter)) {
                // If the honest voters omit a field, a faulty one can report any hash for it.
                let differing_reports = agreeing_reports.values().filter(|hashes| !hashes.matches(&check.local_hashes));
                let is_confirmed = differing_reports.count() <= self.max_faulty();
                return Some(if is_confirmed { Verdict::Confirmed } else { Verdict::Outvoted(check.index) });
            }
        }

        let has_abstained = |voter: NodeId| matches!(check.reports.get(&voter), Some(None));
        if self.is_quorum(|voter| !has_abstained(voter)) {
            return None;
        }
        self.replay_mismatch.map(Verdict::Unconfirmable)
    }

    pub(super) fn open_check(&mut self, scope: Scope, local_hashes: Hashes) {
        self.check = Some(Check { index: self.index, scope, local_hashes, reports: BTreeMap::new() });
        self.history = self.index.0;
    }

    pub(super) fn close_check(&mut self) {
        let Some(check) = self.check.take() else { return };
        self.confirmed.insert(check.scope, check.index);
        // A quorum has confirmed the replay, so the earlier run was the one that had diverged.
        let covers_mismatch = self.replay_mismatch.is_some_and(|index| index <= check.index);
        if covers_mismatch && check.scope >= Scope::State {
            self.replay_mismatch = None;
        }
    }

    fn voters(&self) -> impl Iterator<Item = NodeId> {
        let outgoing_only = self.members.outgoing.iter().filter(|node| !self.members.voters.contains(node));
        self.members.voters.iter().chain(outgoing_only).copied()
    }

    /// One version for each voter that has announced one, in ascending order.
    fn announced_versions(&self) -> Vec<u32> {
        let mut versions: Vec<_> = self.announcements.values().map(|announcement| announcement.version).collect();
        versions.sort_unstable();
        versions
    }

    fn version_of(&self, voter: NodeId) -> Option<u32> {
        self.announcements.get(&voter).map(|announcement| announcement.version)
    }

    fn max_faulty(&self) -> usize {
        if self.is_byzantine { quorum::max_faulty(self.members.voters.len() as u32) as usize } else { 0 }
    }

    fn is_quorum(&self, includes: impl Fn(NodeId) -> bool) -> bool {
        let is_weakened = false;
        if self.is_byzantine {
            let included_voters = self.voters().filter(|voter| includes(*voter));
            ByzantineQuorum::new(&self.members.voters, is_weakened).is_quorum(included_voters)
        } else {
            Majority::new(&self.members, is_weakened).is_quorum(includes)
        }
    }
}
