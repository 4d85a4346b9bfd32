//! Rules of the hybrid protocol that a simulation can disable.

super::rules! {
    /// Certificates and elections need a quorum of ⌊(n+f)/2⌋ + 1 replicas.
    72 HybridQuorum = "hybrid.quorum", Safety;
    /// An entry that a quorum has acknowledged is committed only after a quorum has also confirmed its prepare
    /// certificate.
    73 HybridTwoRounds = "hybrid.two-rounds", Safety;
    /// A follower accepts only one history from the leader of a term.
    74 HybridOneHashPerIndex = "hybrid.one-hash-per-index", Safety;
    /// A confirmation of a prepare certificate counts towards a commit only if it was made in the certificate's own
    /// term.
    75 HybridCommitOwnTerm = "hybrid.commit-own-term-only", Safety;
    /// A vote includes the voter's highest prepare certificate.
    76 HybridVoteShowsCertificate = "hybrid.vote-shows-certificate", Safety;
    /// A new term continues from the highest prepare certificate among its votes.
    77 HybridGoesOnFromHighest = "hybrid.goes-on-from-highest", Safety;
    /// A replica persists the entries and the prepare certificate before it sends an acknowledgement that refers to
    /// them.
    78 HybridPersistBeforeAck = "hybrid.persist-before-ack", Safety;
    /// A replica persists a new term before it votes in that term.
    79 HybridPersistBeforeVote = "hybrid.persist-before-vote", Safety;
    /// A replica that has stopped an instance acknowledges nothing more in it.
    80 HybridStopEndsAcks = "hybrid.stop-ends-acknowledgements", Safety;
    /// A stop statement is durable before it is sent.
    81 HybridPersistBeforeStop = "hybrid.persist-before-stop", Safety;
    /// Stopping the two-round protocol takes f+1 alarms, so one Byzantine node cannot force it. Required for liveness.
    82 HybridAlarmsOfSeveral = "hybrid.alarms-of-several", Liveness;
    /// The opening instance prepares only a quorum of stop statements, and no other value. Required for liveness.
    83 HybridOpeningHoldsStatements = "hybrid.opening-holds-statements", Liveness;
    /// Nothing is executed after the sequence number at which PBFT ends.
    84 HybridLeaveEndsInstance = "hybrid.leave-ends-instance", Safety;
    /// The two-round protocol resumes only from a state that a quorum has signed.
    85 HybridReturnFromProven = "hybrid.returns-from-proven-state", Safety;
    /// Ending PBFT takes `Calm` statements from a quorum, so one Byzantine node cannot force it. Required for liveness.
    86 HybridLeaveOnWordsOfQuorum = "hybrid.leave-on-words-of-quorum", Liveness;
    /// The dwell time before returning to the two-round protocol doubles with each switch. Required for liveness.
    87 HybridDwellDoubles = "hybrid.dwell-doubles", Liveness;
    /// A convicted replica never leads. Required for liveness.
    88 HybridConvictedNeverLeads = "hybrid.convicted-never-leads", Liveness;
    /// A replica retains an acknowledged entry after truncating it, until that index is committed. Required for
    /// liveness.
    89 HybridKeepTruncated = "hybrid.keep-truncated", Liveness;
    /// A term change takes wishes from f+1 replicas, so one Byzantine node cannot force it. Required for liveness.
    90 HybridWishesOfSeveral = "hybrid.wishes-of-several", Liveness;
    /// The request timer is reset only when the request that started it is executed. Required for liveness.
    91 HybridTimerOfOneRequest = "hybrid.timer-of-one-request", Liveness;
    /// A timeout that had to grow is kept until many requests in a row are quick, and a term whose leader was only late
    /// does not raise the threat level. Required for liveness.
    111 HybridKeepTimeout = "hybrid.keep-timeout", Liveness;
    /// A follower wishes for the next term if the leader is much slower than the other replicas. Required for liveness.
    112 HybridReplaceSlowLeader = "hybrid.replace-slow-leader", Liveness;
}
