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
            off: u128,
        }

        impl Rules {
            /// Returns this set with `rule` disabled.
            #[must_use]
            pub fn without(self, rule: Rule) -> Self {
                Self { off: self.off | 1 << rule as u32 }
            }

            /// Returns whether `rule` is enabled.
            #[must_use]
            pub fn on(self, rule: Rule) -> bool {
                self.off & 1 << rule as u32 == 0
            }
        }
    };
}
pub(crate) use rules;

rules! {
    /// A silence that raised a doubt is learnt as the longest silence that raises none.
    LearnCapped = "learn-capped", Liveness;
    /// After its own pause a node counts silence anew.
    OwnPause = "own-pause", Liveness;
    /// Other nodes probe a silent node before the verdict.
    IndirectProbes = "indirect-probes", Liveness;
    /// A node that answers probes but has no lease becomes suspect.
    NoLeaseIsSuspect = "no-lease-is-suspect", Liveness;
    /// A lease runs from the sending of its request.
    LeaseFromSend = "lease-from-send", Safety;
    /// Each read from memory checks the lease against the clock.
    ClockPerRead = "clock-per-read", Safety;
    /// Each suspicion has a wait of its own, and a confirmation names its suspicion.
    ConfirmByIndex = "confirm-by-index", Safety;
    /// The leader waits for the end of a lease on its monotonic clock.
    WaitByMono = "wait-by-mono", Safety;
    /// A host acquires its epoch before it loads the agent.
    AcquireFirst = "acquire-first", Safety;
    /// The data group accepts records of the acquired epoch only.
    FenceRecords = "fence-records", Safety;
    /// A host answers a write only after the data group has accepted its record.
    AcceptFirst = "accept-first", Safety;
    /// A client's session outlives the host that served it.
    ClientsSession = "clients-session", Safety;
    /// A host applies a change only if the data group's answer names that record.
    AnswerNamesRecord = "answer-names-record", Safety;
    /// A refused record does not use up the number of the client's request.
    RefusalFreesNumber = "refusal-frees-number", Liveness;
    /// An aborted move gives the source a new epoch.
    AbortNewEpoch = "abort-new-epoch", Safety;
    /// The agents of a restarted node get new epochs.
    RestartNewEpoch = "restart-new-epoch", Safety;
    /// The scheduler spreads the copies of an agent over zones before it compares scores.
    ZoneFirst = "zone-first", Safety;
    /// A placement reserves its capacity before the next placement is chosen.
    ReserveFirst = "reserve-first", Safety;
    /// A reservation ends only after the node has deleted its copy.
    FreeLast = "free-last", Safety;
    /// A joining node proves that it holds the token's secret.
    TokenProof = "token-proof", Safety;
    /// The data group drops an ended agent only after its copies are gone.
    DropLast = "drop-last", Safety;
    /// The data group refuses every epoch of an agent that it has dropped.
    EndForGood = "end-for-good", Safety;
    /// A node leaves only after its agents have moved away.
    DrainFirst = "drain-first", Safety;
    /// A host that cannot reach the data group gives up its agents.
    NoDataResigns = "no-data-resigns", Liveness;
    /// A host gives up its agents only if another node reaches the data group.
    AskBeforeResign = "ask-before-resign", Liveness;
    /// The data group refuses a request that may have run in an expired session.
    ExpireSafely = "expire-safely", Safety;
    /// The data group refuses the commands of a node in quarantine.
    BanInData = "ban-in-data", Safety;
    /// An agent moves by choice only to a node that has been up for long, after a rest, and among few others.
    NoRushBack = "no-rush-back", Liveness;
    /// The log decides the scheduler's version, and the replica's program does not.
    SchedulerVersion = "scheduler-version", Safety;
    /// A verdict starts no agent: only an entry of the log does.
    DecideByLog = "decide-by-log", Safety;
    /// A demotion or a quarantine leaves a majority of voters that are up.
    KeepMajority = "keep-majority", Liveness;
    /// A leader changes its group's members only after it has read the decision in its own term.
    ReadVotersFirst = "read-voters-first", Safety;
    /// The voters tell all nodes who votes.
    AnnounceVoters = "announce-voters", Liveness;
    /// The log refuses a node that starts with another disk than before.
    SameDisk = "same-disk", Safety;
    /// A replica with an empty store stays silent until the log has accepted its node.
    EmptyStoreWaits = "empty-store-waits", Safety;
    /// The data group takes effects only from a record that it accepts.
    EffectsWithRecord = "effects-with-record", Safety;
    /// The data group accepts the record of an effect only while that effect is the first of its mailbox.
    TakeFirst = "take-first", Safety;
    /// The data group's leader repeats an effect until it has run.
    RepeatEffects = "repeat-effects", Liveness;
    /// A request that sends to a full mailbox changes nothing.
    BoundMailbox = "bound-mailbox", Safety;
    /// An effect whose own effects do not fit stays in its mailbox.
    WaitForRoom = "wait-for-room", Safety;
    /// An effect fails if its wait would close a circle of full mailboxes.
    NoCircularWait = "no-circular-wait", Liveness;
    /// A full mailbox admits a sender that has waited longer than all its effects.
    WaitHasTurn = "wait-has-turn", Liveness;
    /// A device's acknowledgement removes only the effects up to its number.
    AcknowledgeByNumber = "acknowledge-by-number", Safety;
    /// A host of a global agent also needs a lease from the global group.
    RegionLease = "region-lease", Safety;
    /// A gateway reports that its region has stopped an agent only after the region's log says so.
    ReleaseFirst = "release-first", Safety;
    /// A region ignores a list of global agents that is older than its own.
    MirrorByIndex = "mirror-by-index", Liveness;
    /// A region stays the holder of its agents when its gateway restarts.
    RegionOutlivesGateway = "region-outlives-gateway", Safety;
    /// A region whose cluster group does not answer its gateway becomes suspect.
    SilentRegionIsSuspect = "silent-region-is-suspect", Liveness;
    /// A peer asks a group only about itself and within its role.
    MayAsk = "may-ask", Safety;
    /// A replica takes Raft's messages only from voters.
    RaftFromVoters = "raft-from-voters", Safety;
    /// A host takes a group's answers only from voters.
    AnswersFromVoters = "answers-from-voters", Safety;
    /// A voter takes probes and rumours only from members that are not in quarantine.
    ProbesFromMembers = "probes-from-members", Liveness;
    /// A host takes requests only from voters, which check the tokens of clients.
    CallsFromVoters = "calls-from-voters", Safety;
    /// A voter takes replies only from members that are not in quarantine.
    RepliesFromMembers = "replies-from-members", Safety;
    /// A voter repeats a call that gets no reply.
    RepeatCalls = "repeat-calls", Liveness;
    /// A node believes an announcement of the voters only from a voter.
    VotersNameVoters = "voters-name-voters", Liveness;
    /// A node without a lease that reaches no majority believes any node's announcement.
    LostNodeListens = "lost-node-listens", Liveness;
    /// A node also counts the voters that its own logs name.
    LogNamesVoters = "log-names-voters", Liveness;
    /// A node with a slow disk answers no probe.
    SlowDiskIsSilent = "slow-disk-is-silent", Liveness;
    /// A node with a slow disk renews no lease and refutes no suspicion.
    SlowDiskNoLease = "slow-disk-no-lease", Liveness;
    /// A node with a slow disk hands the cluster group over to another leader.
    SlowLeaderYields = "slow-leader-yields", Liveness;
    /// A host runs no request before it has the agent's program.
    WaitForProgram = "wait-for-program", Safety;
    /// A voter gives programs only to members that are not in quarantine.
    ProgramsForMembers = "programs-for-members", Safety;
    /// A host installs only a program that it has asked for.
    InstallOnDemand = "install-on-demand", Safety;
    /// A region asks the global groups only about itself and the agents that it holds.
    RegionMayAsk = "region-may-ask", Safety;
    /// A region takes its list of global agents only from its own gateway.
    GatewayMayAsk = "gateway-may-ask", Safety;
    /// A gateway calls only global agents.
    GlobalCallsOnly = "global-calls-only", Safety;
    /// A gateway takes a reply only from the region that holds the agent.
    RepliesFromHolder = "replies-from-holder", Safety;
    /// An answer from the other level counts only for a question to that level.
    AnswersByLevel = "answers-by-level", Safety;
}

/// The error returned when parsing an unknown rule name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown rule: run `quorumscope federation rules` for a list")]
pub struct UnknownRule;
