//! Raft's safety and liveness rules, which the laboratory can disable individually.

super::rules! {
    "Elections" {
        /// A leader and a commit need more than half of the voters.
        9 MajorityQuorum = "raft.majority-quorum", Safety, "Raft §5.2, §5.3";
        /// A node votes for at most one candidate per term.
        2 OneVotePerTerm = "raft.one-vote-per-term", Safety, "Raft §5.2";
        /// A vote is granted only to a log that is at least as up to date.
        1 UpToDateCheck = "raft.up-to-date-check", Safety, "Raft §5.4.1";
        /// The vote is durable before the reply is sent.
        3 PersistVoteBeforeReply = "raft.persist-vote-before-reply", Safety, "Raft Figure 2";
        /// A candidate sends its requests only after its own term and vote are durable.
        12 PersistBeforeCampaign = "raft.persist-before-campaign", Safety;
        /// Stepping down within a term keeps the vote.
        11 VoteKeptWithinTerm = "raft.vote-kept-within-term", Safety, "Raft Figure 2";
        /// A node whose disk was replaced neither votes nor counts: it has forgotten what it promised.
        10 LostStoreDoesNotVote = "raft.lost-store-does-not-vote", Safety;
        /// Votes and acknowledgements from an earlier term are ignored.
        118 IgnoreStaleReplies = "raft.ignore-stale-replies", Safety, "Raft §5.1";
        /// Election timeouts are randomized.
        14 RandomizedTimeout = "raft.randomized-timeout", Liveness, "Raft §5.2";
        /// A higher term in any message is adopted.
        15 AdoptHigherTerm = "raft.adopt-higher-term", Liveness, "Raft §5.1";
    }

    "The log" {
        /// A follower checks the entry before the new ones.
        5 ConsistencyCheck = "raft.consistency-check", Safety, "Raft §5.3";
        /// Only entries of the leader's own term are committed by counting.
        0 CommitOwnTermOnly = "raft.commit-own-term-only", Safety, "Raft §5.4.2, Figure 8";
        /// A follower commits only up to the last entry that an append has verified.
        6 CommitVerifiedPrefix = "raft.commit-verified-prefix", Safety, "Raft Figure 2";
        /// AppendEntries from an earlier term is rejected.
        117 RejectStaleLeader = "raft.reject-stale-leader", Safety, "Raft Figure 2";
        /// An append that overlaps keeps a matching suffix.
        7 KeepMatchingSuffix = "raft.keep-matching-suffix", Safety, "Raft Figure 2";
        /// Appended entries are durable before the reply is sent.
        4 PersistAppendBeforeReply = "raft.persist-append-before-reply", Safety, "Raft Figure 2";
        /// A leader counts its own copy of an entry only once it is durable.
        42 LeaderCopyIsDurable = "raft.leader-copy-is-durable", Safety, "thesis §10.2.1; etcd#14370";
        /// A finished write counts only while the log still holds what it wrote.
        8 WrittenNamesEntry = "raft.written-names-entry", Safety;
        /// A leader acknowledges a relaxed command only once its own copy is durable.
        38 EarlyAnswerIsDurable = "raft.early-answer-is-durable", Safety;
        /// A leader decreases a follower's next index after a conflict.
        16 BackUpOnConflict = "raft.back-up-on-conflict", Liveness, "Raft §5.3";
    }

    "Reads and leases" {
        /// A read waits for a heartbeat round that confirms leadership.
        29 ReadIndexConfirmsLeadership = "raft.read-index-confirms-leadership", Safety, "thesis §6.4";
        /// A leader returns no read index before it has committed in its own term.
        30 ReadWaitsForOwnTermCommit = "raft.read-waits-for-own-term-commit", Safety, "thesis §6.4";
        /// Only voters can confirm leadership: observers may still follow a deposed leader.
        37 VotersConfirm = "raft.voters-confirm", Safety, "thesis §6.4";
        /// A node that hears from a leader grants no votes. Leases depend on this.
        35 VoteLease = "raft.vote-lease", Safety, "thesis §4.2.3";
        /// A lease starts when the round that a quorum acknowledged was sent.
        31 LeaseFromSend = "raft.lease-from-send", Safety, "thesis §6.4.1";
        /// A lease is shortened by the maximum clock drift.
        32 LeaseDriftBound = "raft.lease-drift-bound", Safety, "thesis §6.4.1";
        /// A leader that starts a leadership transfer has no lease for the rest of its term.
        33 LeaseEndsAtTransfer = "raft.lease-ends-at-transfer", Safety, "thesis §6.4.1";
    }

    "Leadership" {
        /// A leader that does not hear from a quorum steps down.
        34 CheckQuorum = "raft.check-quorum", Liveness, "thesis §6.2";
        /// A node whose disk hangs does not lead.
        43 LeaderDiskWorks = "raft.leader-disk-works", Liveness;
        /// A leadership transfer that takes too long is aborted.
        36 TransferHasDeadline = "raft.transfer-has-deadline", Liveness, "thesis §3.10";
        /// Leadership is transferred to a preferred node only while the cluster is stable, and only if that node can
        /// take over.
        39 HandOverInCalm = "raft.hand-over-in-calm", Liveness;
    }

    "Members" {
        /// A membership change goes through a joint configuration.
        17 JointConsensus = "raft.joint-consensus", Safety, "Raft §6";
        /// A membership change begins only after the previous one is committed.
        18 OneChangeAtATime = "raft.one-change-at-a-time", Safety, "thesis §4.1";
        /// A leader changes members only once it has committed in its term.
        19 ChangeAfterOwnCommit = "raft.change-after-own-commit", Safety, "Ongaro, raft-dev 2015";
        /// A configuration is reverted if its entry is truncated from the log.
        20 ConfigurationFollowsLog = "raft.configuration-follows-log", Safety, "thesis §4.1";
        /// A learner is promoted only after it has caught up.
        21 PromoteCaughtUp = "raft.promote-caught-up", Liveness, "thesis §4.2.1";
        /// Every leader completes a committed joint configuration change.
        22 AutoLeave = "raft.auto-leave", Liveness, "thesis §4.3";
        /// A node whose removal is not known to be committed still runs for election.
        23 LeavingMayCampaign = "raft.leaving-may-campaign", Liveness, "thesis §4.2.2";
        /// An edge that changes its subscription starts from a new snapshot.
        40 EdgeResyncs = "raft.edge-resyncs", Safety;
        /// A voter relays only committed entries that its log shares with the leader.
        41 FeederSendsCommitted = "raft.feeder-sends-committed", Safety;
    }

    "Snapshots" {
        /// A snapshot includes the client sessions as of its index.
        24 SnapshotCarriesSessions = "raft.snapshot-carries-sessions", Safety, "Raft §8; thesis §6.3";
        /// A snapshot at or below the receiver's commit index is not installed.
        26 StaleSnapshotIgnored = "raft.stale-snapshot-ignored", Safety, "thesis §5.1";
        /// Entries that follow a snapshot's last entry stay in the log.
        27 SnapshotKeepsNewerLog = "raft.snapshot-keeps-newer-log", Safety, "Raft Figure 13, step 6";
        // The leader does not resend a snapshot that was acknowledged, so the follower would never catch up.
        /// A snapshot is durable before its receiver acknowledges it.
        25 SnapshotDurableBeforeReply = "raft.snapshot-durable-before-reply", Liveness, "Raft Figure 13";
        /// A leader polls the progress of a snapshot transfer.
        28 SnapshotRetry = "raft.snapshot-retry", Liveness;
        /// A leader retains the log that a follower needs after its snapshot, within a bound.
        115 CatchUpRetainsLog = "raft.catch-up-retains-log", Liveness;
    }
}
