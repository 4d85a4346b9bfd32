//! PBFT rules that the simulator can disable.

super::rules! {
    "The normal case" {
        /// Prepared, committed, stable and a new view need ⌊(n+f)/2⌋ + 1 replicas.
        58 PbftQuorum = "pbft.quorum", Safety, "PBFT §4.2–§4.4";
        /// A backup accepts one batch for a view and sequence number.
        59 PbftOneDigestPerSlot = "pbft.one-digest-per-slot", Safety, "PBFT §4.2";
        /// Only prepares and commits for the accepted batch are counted.
        60 PbftVotesMatchDigest = "pbft.votes-match-digest", Safety, "PBFT §4.2";
        /// A replica sends its commit only for a batch that it has prepared.
        61 PbftCommitAfterPrepared = "pbft.commit-after-prepared", Safety, "PBFT §4.2";
        // The paper leaves recovery out. Without this write, a replica could equivocate after a restart.
        /// A replica stores a batch before it sends its prepare.
        64 PbftPersistBeforePrepare = "pbft.persist-before-prepare", Safety;
        /// The proof that a batch is prepared is durable before the commit is sent.
        65 PbftPersistBeforeCommit = "pbft.persist-before-commit", Safety;
        /// A fetched snapshot is installed only if it matches the certified hash.
        67 PbftSnapshotMatchesProof = "pbft.snapshot-matches-proof", Safety, "PBFT §4.3, §4.4";
    }

    "View changes" {
        /// A view change includes proof of every prepared batch.
        63 PbftViewChangeKeepsPrepared = "pbft.view-change-keeps-prepared", Safety, "PBFT §4.4";
        /// A new view is accepted only if it follows from its view changes.
        62 PbftNewViewFollows = "pbft.new-view-follows", Safety, "PBFT §4.4";
        /// A replica stores its new view before it sends a view change.
        66 PbftPersistBeforeViewChange = "pbft.persist-before-view-change", Safety;
        /// A sequence number without a prepared batch gets the null request in a new view.
        68 PbftNullRequests = "pbft.null-requests", Liveness, "PBFT §4.4";
        /// The timeout doubles with each consecutive view change.
        69 PbftTimerGrows = "pbft.timer-grows", Liveness, "PBFT §4.5.2";
        /// The timer is reset only when the request that started it is executed.
        70 PbftTimerOfOneRequest = "pbft.timer-of-one-request", Liveness, "PBFT §4.4";
        /// A replica joins f+1 others that have left its view.
        71 PbftJoinViewChange = "pbft.join-view-change", Liveness, "PBFT §4.5.2";
        /// A timeout that had to grow is kept until many requests in a row are quick.
        109 PbftKeepTimeout = "pbft.keep-timeout", Liveness;
        /// Complaints of f+1 replicas replace a primary that is much slower than its backups.
        110 PbftReplaceSlowPrimary = "pbft.replace-slow-primary", Liveness;
    }
}
