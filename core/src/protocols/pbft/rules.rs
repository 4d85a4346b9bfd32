//! The rules of PBFT that the laboratory can switch off.

crate::rules::rules! {
    /// Prepared, committed, stable and a new view need ⌊(n+f)/2⌋ + 1 replicas (PBFT §4.2–§4.4).
    58 PbftQuorum = "pbft.quorum", Safety;
    /// A backup accepts one batch for a view and sequence number (PBFT §4.2).
    59 PbftOneDigestPerSlot = "pbft.one-digest-per-slot", Safety;
    /// Only prepares and commits for the accepted batch are counted (PBFT §4.2).
    60 PbftVotesMatchDigest = "pbft.votes-match-digest", Safety;
    /// A replica commits only what is prepared (PBFT §4.2).
    61 PbftCommitAfterPrepared = "pbft.commit-after-prepared", Safety;
    /// A new view is accepted only if it follows from its view changes (PBFT §4.4).
    62 PbftNewViewFollows = "pbft.new-view-follows", Safety;
    /// A view change proves all that was prepared (PBFT §4.4).
    63 PbftViewChangeKeepsPrepared = "pbft.view-change-keeps-prepared", Safety;
    /// A replica stores an accepted batch before it says so, so a restart cannot change its word (PBFT §4.2).
    64 PbftPersistBeforePrepare = "pbft.persist-before-prepare", Safety;
    /// The proof that a batch is prepared is durable before the commit leaves (PBFT §4.2, §4.4).
    65 PbftPersistBeforeCommit = "pbft.persist-before-commit", Safety;
    /// A replica stores that it has left a view before it says so (PBFT §4.4).
    66 PbftPersistBeforeViewChange = "pbft.persist-before-view-change", Safety;
    /// A fetched snapshot is taken only if it has the proven hash (PBFT §5.3.2).
    67 PbftSnapshotMatchesProof = "pbft.snapshot-matches-proof", Safety;
    /// A sequence number without a prepared batch gets the null request in a new view (PBFT §4.4). Liveness.
    68 PbftNullRequests = "pbft.null-requests", Liveness;
    /// The timer doubles with each view change in a row (PBFT §4.5.2). Liveness.
    69 PbftTimerGrows = "pbft.timer-grows", Liveness;
    /// Only the execution of the request that it runs for moves the timer (PBFT §4.5.2). Liveness.
    70 PbftTimerOfOneRequest = "pbft.timer-of-one-request", Liveness;
    /// A replica joins f+1 others that have left its view (PBFT §4.5.2). Liveness.
    71 PbftJoinViewChange = "pbft.join-view-change", Liveness;
}
