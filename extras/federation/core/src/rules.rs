//! The federation's safety and liveness rules, which a simulation can disable individually.
//!
//! Each rule has a witness: a scripted run that fails without the rule and passes with it. The protocols' rules are
//! defined in the core crate, whose numbering is private, so this crate has its own list.

pub use quorumscope_core::rules::RuleKind;

macro_rules! rules {
    ($(#[doc = $doc:literal] $rule:ident = $name:literal, $kind:ident;)*) => {
        /// A safety or liveness mechanism that a simulation can disable.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $(#[doc = $doc] $rule,)*
        }

        impl Rule {
            /// All rules.
            pub const ALL: &[Self] = &[$(Self::$rule),*];

            /// Returns the rule's name on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$rule => $name,)* }
            }

            /// Returns a one-sentence description of the rule.
            #[must_use]
            pub fn sentence(self) -> &'static str {
                match self { $(Self::$rule => $doc.trim_start(),)* }
            }

            /// Returns whether disabling the rule breaks safety or liveness.
            #[must_use]
            pub fn kind(self) -> RuleKind {
                match self { $(Self::$rule => RuleKind::$kind,)* }
            }
        }

        impl core::fmt::Display for Rule {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.name())
            }
        }

        impl core::str::FromStr for Rule {
            type Err = $crate::rules::UnknownRule;

            fn from_str(text: &str) -> Result<Self, $crate::rules::UnknownRule> {
                Self::ALL.iter().copied().find(|rule| rule.name() == text).ok_or($crate::rules::UnknownRule)
            }
        }

        /// The set of enabled rules. All are enabled by default.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Rules {
            disabled: u128,
        }

        impl Rules {
            /// Returns this set with `rule` disabled.
            #[must_use]
            pub fn without(self, rule: Rule) -> Self {
                Self { disabled: self.disabled | (1 << rule as u32) }
            }

            /// Returns whether `rule` is enabled.
            #[must_use]
            pub fn on(self, rule: Rule) -> bool {
                self.disabled & (1 << rule as u32) == 0
            }
        }
    };
}
pub(crate) use rules;

rules! {
    /// The failure detector records an interval longer than its timeout as a sample equal to the timeout.
    LearnCapped = "learn-capped", Liveness;
    /// A node resets its failure detector's timers after its own process was paused.
    OwnPause = "own-pause", Liveness;
    /// A node asks other nodes to probe an unresponsive node before it reports that node as suspect.
    IndirectProbes = "indirect-probes", Liveness;
    /// A node that responds to probes but remains without a lease becomes suspect.
    NoLeaseIsSuspect = "no-lease-is-suspect", Liveness;
    /// A lease starts when its request is sent, not when the response arrives.
    LeaseFromSend = "lease-from-send", Safety;
    /// Each read from memory checks the clock to see whether the lease has expired.
    ClockPerRead = "clock-per-read", Safety;
    /// Each suspicion restarts the wait for lease expiry, and a confirmation applies only to the suspicion it names.
    ConfirmByIndex = "confirm-by-index", Safety;
    /// The leader uses its monotonic clock to wait for a lease to expire.
    WaitByMono = "wait-by-mono", Safety;
    /// A host acquires its epoch before it loads the agent.
    AcquireFirst = "acquire-first", Safety;
    /// The data group accepts records only from the agent's most recently acquired epoch.
    FenceRecords = "fence-records", Safety;
    /// A host responds to a write only after the data group has accepted its record.
    AcceptFirst = "accept-first", Safety;
    /// A client's session survives a change of host, so a retried request is not applied twice.
    ClientsSession = "clients-session", Safety;
    /// A host applies a write only if the data group's response has that record's epoch and sequence number.
    AnswerNamesRecord = "answer-names-record", Safety;
    /// A record rejected for its epoch does not consume the client's request number, so the request can be retried.
    RefusalFreesNumber = "refusal-frees-number", Liveness;
    /// An aborted migration gives the source a new epoch.
    AbortNewEpoch = "abort-new-epoch", Safety;
    /// The agents of a restarted node get new epochs.
    RestartNewEpoch = "restart-new-epoch", Safety;
    /// The scheduler spreads an agent's copies across zones before it compares scores.
    ZoneFirst = "zone-first", Safety;
    /// A placement reserves its capacity before the next placement is chosen.
    ReserveFirst = "reserve-first", Safety;
    /// A migration's source keeps its capacity reservation until it has deleted its copy.
    FreeLast = "free-last", Safety;
    /// A joining node must prove that it holds the join token's secret key.
    TokenProof = "token-proof", Safety;
    /// The data group drops a deleted agent's history only after all copies of the agent are gone.
    DropLast = "drop-last", Safety;
    /// The data group rejects commands for a dropped agent, regardless of their epoch.
    EndForGood = "end-for-good", Safety;
    /// A node leaves only after its agents have migrated to other nodes.
    DrainFirst = "drain-first", Safety;
    /// A host that cannot reach the data group gives up its agents.
    NoDataResigns = "no-data-resigns", Liveness;
    /// A host that cannot reach the data group gives up its agents only if another node can reach it.
    AskBeforeResign = "ask-before-resign", Liveness;
    /// The data group rejects a request that may have run in an expired session.
    ExpireSafely = "expire-safely", Safety;
    /// The data group rejects commands from a quarantined node.
    BanInData = "ban-in-data", Safety;
    /// Rebalancing requires a minimum uptime of the target and a cooldown per agent, and limits concurrent migrations.
    NoRushBack = "no-rush-back", Liveness;
    /// The replicated log determines the scheduler version, regardless of which binary a replica runs.
    SchedulerVersion = "scheduler-version", Safety;
    /// Only a log entry can start an agent on another host; a failure detector's verdict alone cannot.
    DecideByLog = "decide-by-log", Safety;
    /// A demotion or quarantine is rejected unless a majority of the voters would still be up.
    KeepMajority = "keep-majority", Liveness;
    /// A leader starts a membership change only after reading the cluster group's voter list in its current term.
    ReadVotersFirst = "read-voters-first", Safety;
    /// Voters periodically announce the voter list to all nodes.
    AnnounceVoters = "announce-voters", Liveness;
    /// The cluster group rejects a node that restarts with a different disk.
    SameDisk = "same-disk", Safety;
    /// A replica with an empty store takes part only in a bootstrap election until the cluster group accepts its node.
    EmptyStoreWaits = "empty-store-waits", Safety;
    /// The data group enqueues a record's outgoing messages only if it accepts the record.
    EffectsWithRecord = "effects-with-record", Safety;
    /// The data group accepts the record for a message only while that message is at the head of its mailbox.
    TakeFirst = "take-first", Safety;
    /// The data group's leader redelivers a message until the agent has processed it.
    RepeatEffects = "repeat-effects", Liveness;
    /// A client request that sends a message to a full mailbox fails and leaves the agent's state unchanged.
    BoundMailbox = "bound-mailbox", Safety;
    /// A message stays queued while processing it would send to a full mailbox.
    WaitForRoom = "wait-for-room", Safety;
    /// A message fails instead of blocking if it would complete a cycle of full mailboxes (a deadlock).
    NoCircularWait = "no-circular-wait", Liveness;
    /// For fairness, a full mailbox admits a sender that has waited longer than all of its queued messages.
    WaitHasTurn = "wait-has-turn", Liveness;
    /// A device's acknowledgement removes only the messages up to the acknowledged number.
    AcknowledgeByNumber = "acknowledge-by-number", Safety;
    /// A global agent's host also needs a lease from the global group to serve reads that are not marked stale.
    RegionLease = "region-lease", Safety;
    /// A gateway reports that its region has stopped an agent only after the region's log has committed that change.
    ReleaseFirst = "release-first", Safety;
    /// A region ignores a list of global agents that is older than its own.
    MirrorByIndex = "mirror-by-index", Liveness;
    /// A region keeps its agents when its gateway restarts.
    RegionOutlivesGateway = "region-outlives-gateway", Safety;
    /// A region becomes suspect if its cluster group stops responding to its gateway.
    SilentRegionIsSuspect = "silent-region-is-suspect", Liveness;
    /// A peer may send a group only the requests that its role permits, and may not act as another node.
    MayAsk = "may-ask", Safety;
    /// A replica accepts Raft messages only from voters.
    RaftFromVoters = "raft-from-voters", Safety;
    /// A host accepts a group's responses only from voters.
    AnswersFromVoters = "answers-from-voters", Safety;
    /// A voter accepts probes and gossip only from members that are not quarantined.
    ProbesFromMembers = "probes-from-members", Liveness;
    /// A host accepts client requests only from voters, because only voters verify client tokens.
    CallsFromVoters = "calls-from-voters", Safety;
    /// A voter accepts replies to calls only from members that are not quarantined.
    RepliesFromMembers = "replies-from-members", Safety;
    /// A voter retries a call if no reply arrives before the timeout.
    RepeatCalls = "repeat-calls", Liveness;
    /// A node accepts an announcement of the voter list only from a voter, unless lost-node-listens applies.
    VotersNameVoters = "voters-name-voters", Liveness;
    /// A node that has no lease and cannot reach a majority of its known voters accepts a voter list from other nodes.
    LostNodeListens = "lost-node-listens", Liveness;
    /// A node also trusts the voters in its local Raft configurations, even if no announcement lists them.
    LogNamesVoters = "log-names-voters", Liveness;
    /// A node with a slow disk does not respond to probes.
    SlowDiskIsSilent = "slow-disk-is-silent", Liveness;
    /// A node with a slow disk neither renews its lease nor refutes suspicions.
    SlowDiskNoLease = "slow-disk-no-lease", Liveness;
    /// The cluster group's leader transfers leadership if its disk is slow.
    SlowLeaderYields = "slow-leader-yields", Liveness;
    /// A host does not run a request until it has the agent's program.
    WaitForProgram = "wait-for-program", Safety;
    /// A voter serves programs only to members that are not quarantined.
    ProgramsForMembers = "programs-for-members", Safety;
    /// A host installs a program only if it has requested that program.
    InstallOnDemand = "install-on-demand", Safety;
    /// A region may send the global groups requests only about itself and the agents that it holds.
    RegionMayAsk = "region-may-ask", Safety;
    /// A region accepts its list of global agents only from its own gateway.
    GatewayMayAsk = "gateway-may-ask", Safety;
    /// A region accepts calls from a gateway only for global agents.
    GlobalCallsOnly = "global-calls-only", Safety;
    /// A gateway accepts a reply only from the region that holds the agent.
    RepliesFromHolder = "replies-from-holder", Safety;
    /// A response from the other level (regional or global) is accepted only if the request was sent to that level.
    AnswersByLevel = "answers-by-level", Safety;
}

/// The error returned when parsing an unknown rule name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown rule: run `quorumscope federation rules` for a list")]
pub struct UnknownRule;
