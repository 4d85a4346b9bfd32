//! Which guards of Raft can the laboratory switch off?

crate::rules::rules! {
    /// Only entries of the leader's own term are committed by counting (§5.4.2, Figure 8).
    0 CommitOwnTermOnly = "raft.commit-own-term-only", Safety;
    /// A vote is granted only to a log that is at least as up to date (§5.4.1).
    1 UpToDateCheck = "raft.up-to-date-check", Safety;
    /// A node votes for one candidate a term (§5.2).
    2 OneVotePerTerm = "raft.one-vote-per-term", Safety;
    /// The vote is durable before the reply leaves (Figure 2, "persistent state").
    3 PersistVoteBeforeReply = "raft.persist-vote-before-reply", Safety;
    /// Appended entries are durable before the reply leaves (Figure 2, "persistent state").
    4 PersistAppendBeforeReply = "raft.persist-append-before-reply", Safety;
    /// A follower checks the entry before the new ones (§5.3).
    5 ConsistencyCheck = "raft.consistency-check", Safety;
    /// A follower commits no further than this append has verified (Figure 2, "index of last new entry").
    6 CommitVerifiedPrefix = "raft.commit-verified-prefix", Safety;
    /// An append that overlaps keeps a matching suffix (Figure 2, "existing entry conflicts").
    7 KeepMatchingSuffix = "raft.keep-matching-suffix", Safety;
    /// An acknowledged write counts only while the log still holds what it wrote.
    8 WrittenNamesEntry = "raft.written-names-entry", Safety;
    /// A leader and a commit need more than half of the voters (§5.2, §5.3).
    9 MajorityQuorum = "raft.majority-quorum", Safety;
    /// A node whose store is lost neither votes nor counts (amnesia is lying).
    10 LostStoreDoesNotVote = "raft.lost-store-does-not-vote", Safety;
    /// Stepping down within a term keeps the vote (Figure 2, `votedFor`).
    11 VoteKeptWithinTerm = "raft.vote-kept-within-term", Safety;
    /// A candidate sends its requests only after its own term and vote are durable.
    12 PersistBeforeCampaign = "raft.persist-before-campaign", Safety;
    /// An election timeout is drawn at random (§5.2). Liveness.
    14 RandomizedTimeout = "raft.randomized-timeout", Liveness;
    /// A higher term in any message is adopted (§5.1). Liveness.
    15 AdoptHigherTerm = "raft.adopt-higher-term", Liveness;
    /// A leader moves back past a conflict (§5.3). Liveness.
    16 BackUpOnConflict = "raft.back-up-on-conflict", Liveness;
    /// A change of voters goes through a joint configuration (§6).
    17 JointConsensus = "raft.joint-consensus", Safety;
    /// A change of members waits for the one before it (thesis §4.1).
    18 OneChangeAtATime = "raft.one-change-at-a-time", Safety;
    /// A leader changes members only once it has committed in its term (Ongaro, raft-dev 2015).
    19 ChangeAfterOwnCommit = "raft.change-after-own-commit", Safety;
    /// A configuration that is cut from the log acts no longer (thesis §4.1).
    20 ConfigurationFollowsLog = "raft.configuration-follows-log", Safety;
    /// Only a learner that has caught up gets a vote (thesis §4.2.1). Liveness.
    21 PromoteCaughtUp = "raft.promote-caught-up", Liveness;
    /// The leader leaves a committed joint configuration (thesis §4.3). Liveness.
    22 AutoLeave = "raft.auto-leave", Liveness;
    /// A node whose removal is not known to be committed still runs for election (thesis §4.2.2). Liveness.
    23 LeavingMayCampaign = "raft.leaving-may-campaign", Liveness;
    /// A snapshot holds the sessions of its index (§8; thesis §6.3).
    24 SnapshotCarriesSessions = "raft.snapshot-carries-sessions", Safety;
    /// A snapshot is durable before its receiver says that it has it (Figure 13): it is never sent again. Liveness.
    25 SnapshotDurableBeforeReply = "raft.snapshot-durable-before-reply", Liveness;
    /// A snapshot that holds no more than what is committed here is not installed (thesis §5.1).
    26 StaleSnapshotIgnored = "raft.stale-snapshot-ignored", Safety;
    /// Entries that follow a snapshot's last entry stay in the log (Figure 13, step 6).
    27 SnapshotKeepsNewerLog = "raft.snapshot-keeps-newer-log", Safety;
    /// A leader polls the progress of a snapshot transfer (§7). Liveness.
    28 SnapshotRetry = "raft.snapshot-retry", Liveness;
    /// A read waits for a round that proves that the leader still leads (thesis §6.4).
    29 ReadIndexConfirmsLeadership = "raft.read-index-confirms-leadership", Safety;
    /// A leader tells no read index before it has committed in its own term (thesis §6.4).
    30 ReadWaitsForOwnTermCommit = "raft.read-waits-for-own-term-commit", Safety;
    /// A lease runs from the sending of the round that a quorum answered (thesis §6.4.1).
    31 LeaseFromSend = "raft.lease-from-send", Safety;
    /// A lease is shortened by the bound on the clocks' drift (thesis §6.4.1).
    32 LeaseDriftBound = "raft.lease-drift-bound", Safety;
    /// A leader that hands leadership over has no lease any more in that term (thesis §6.4.1).
    33 LeaseEndsAtTransfer = "raft.lease-ends-at-transfer", Safety;
    /// A leader that hears from no quorum steps down (thesis §6.2). Liveness.
    34 CheckQuorum = "raft.check-quorum", Liveness;
    /// A node that hears from a leader grants no votes (thesis §4.2.3). Leases depend on this.
    35 VoteLease = "raft.vote-lease", Safety;
    /// A transfer of leadership that takes too long is given up (thesis §3.10). Liveness.
    36 TransferHasDeadline = "raft.transfer-has-deadline", Liveness;
    /// Only voters' answers prove that a leader leads (thesis §6.4): observers may hear a deposed one.
    37 VotersConfirm = "raft.voters-confirm", Safety;
    /// A leader answers a relaxed command only once its own copy is durable (the fast path's one promise).
    38 EarlyAnswerIsDurable = "raft.early-answer-is-durable", Safety;
    /// A leader hands over to a preferred node only in calm, and to one that could take over. Liveness.
    39 HandOverInCalm = "raft.hand-over-in-calm", Liveness;
    /// The store of an edge goes on under the subscription alone that it was made for; another one is a new snapshot.
    40 EdgeStartsAnew = "raft.edge-starts-anew", Safety;
    /// A feeder sends only what its log shares with the leader's and the leader has committed.
    41 FeederSendsCommitted = "raft.feeder-sends-committed", Safety;
    /// A leader counts its own copy of an entry only once it is durable (thesis §10.2.1; etcd#14370).
    42 LeaderCopyIsDurable = "raft.leader-copy-is-durable", Safety;
    /// Who cannot make its own writes durable does not lead. Liveness.
    43 LeaderDiskWorks = "raft.leader-disk-works", Liveness;
}
