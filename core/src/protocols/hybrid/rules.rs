//! The rules of the hybrid that the laboratory can switch off.

crate::rules::rules! {
    /// Certificates and votes need ⌊(n+f)/2⌋ + 1 replicas.
    72 HybridQuorum = "hybrid.quorum", Safety;
    /// An entry that a quorum has acknowledged is committed only once a quorum names its prepare certificate.
    73 HybridTwoRounds = "hybrid.two-rounds", Safety;
    /// A follower takes one history of a leader in a term.
    74 HybridOneHashPerIndex = "hybrid.one-hash-per-index", Safety;
    /// Only replicas that name a prepare certificate in its own term count towards its commit.
    75 HybridCommitOwnTerm = "hybrid.commit-own-term-only", Safety;
    /// A vote shows its voter's highest prepare certificate.
    76 HybridVoteShowsCertificate = "hybrid.vote-shows-certificate", Safety;
    /// A term goes on from the highest certificate among its votes.
    77 HybridGoesOnFromHighest = "hybrid.goes-on-from-highest", Safety;
    /// A replica stores the entries that it acknowledges, and the certificate that it names, before it says so.
    78 HybridPersistBeforeAck = "hybrid.persist-before-ack", Safety;
    /// A replica stores that it has left a term before it votes in a later one.
    79 HybridPersistBeforeVote = "hybrid.persist-before-vote", Safety;
    /// A replica that has stopped an instance acknowledges nothing more in it.
    80 HybridStopEndsAcks = "hybrid.stop-ends-acknowledgements", Safety;
    /// A stop statement is durable before it leaves.
    81 HybridPersistBeforeStop = "hybrid.persist-before-stop", Safety;
    /// The two rounds end on alarms of f+1, and not on one liar's. Liveness.
    82 HybridAlarmsOfSeveral = "hybrid.alarms-of-several", Liveness;
    /// A quorum's stop statements decide the start of PBFT, and nothing else is prepared there. Liveness.
    83 HybridOpeningHoldsStatements = "hybrid.opening-holds-statements", Liveness;
    /// Nothing is executed after the place at which PBFT has decided to end.
    84 HybridLeaveEndsInstance = "hybrid.leave-ends-instance", Safety;
    /// The two rounds go on from a state that a quorum has signed.
    85 HybridReturnFromProven = "hybrid.returns-from-proven-state", Safety;
    /// PBFT ends on calm statements from a quorum, not from a single liar. Liveness.
    86 HybridLeaveOnWordsOfQuorum = "hybrid.leave-on-words-of-quorum", Liveness;
    /// The dwell time before a return doubles with each switch. Liveness.
    87 HybridDwellDoubles = "hybrid.dwell-doubles", Liveness;
    /// A replica that is convicted does not lead. Liveness.
    88 HybridConvictedNeverLeads = "hybrid.convicted-never-leads", Liveness;
    /// A replica keeps an acknowledged entry that it has truncated until its index is committed. Liveness.
    89 HybridKeepTruncated = "hybrid.keep-truncated", Liveness;
    /// A term is left on the wishes of f+1, and not on one liar's. Liveness.
    90 HybridWishesOfSeveral = "hybrid.wishes-of-several", Liveness;
    /// Only the execution of the request that it runs for moves the timer. Liveness.
    91 HybridTimerOfOneRequest = "hybrid.timer-of-one-request", Liveness;
}
