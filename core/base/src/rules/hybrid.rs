//! Rules of the hybrid protocol that a simulation can disable.

super::rules! {
    "The two rounds" {
        /// Certificates and votes need ⌊(n+f)/2⌋ + 1 replicas.
        72 HybridQuorum = "hybrid.quorum", Safety, "Hybrid, 1";
        /// A batch that a quorum has acknowledged is committed only once a quorum names its prepare certificate.
        73 HybridTwoRounds = "hybrid.two-rounds", Safety, "Hybrid, 1";
        /// A follower accepts only one history from the leader of a term.
        74 HybridOneHashPerIndex = "hybrid.one-hash-per-index", Safety, "Hybrid, 1";
        /// Only replicas that name a prepare certificate in its own term count for its commit.
        75 HybridCommitOwnTerm = "hybrid.commit-own-term-only", Safety, "Hybrid, 1";
        /// A replica stores the batches and the certificate before it acknowledges them.
        78 HybridPersistBeforeAck = "hybrid.persist-before-ack", Safety, "Hybrid, 1";
    }

    "A new term" {
        /// A vote includes the voter's highest prepare certificate.
        76 HybridVoteShowsCertificate = "hybrid.vote-shows-certificate", Safety, "Hybrid, 2";
        /// A term continues from the highest certificate among its votes.
        77 HybridGoesOnFromHighest = "hybrid.goes-on-from-highest", Safety, "Hybrid, 2";
        /// A replica stores its new term before it votes in it.
        79 HybridPersistBeforeVote = "hybrid.persist-before-vote", Safety, "Hybrid, 2";
        /// A replica keeps an acknowledged batch that it has truncated until that index is committed.
        89 HybridKeepTruncated = "hybrid.keep-truncated", Liveness, "Hybrid, 2";
        /// A term ends only when f+1 replicas ask for a later one.
        90 HybridWishesOfSeveral = "hybrid.wishes-of-several", Liveness, "Hybrid, 2";
        /// The timer is reset only when the request that started it is executed.
        91 HybridTimerOfOneRequest = "hybrid.timer-of-one-request", Liveness, "Hybrid, 2";
        /// A convicted replica does not lead.
        88 HybridConvictedNeverLeads = "hybrid.convicted-never-leads", Liveness, "Hybrid, 5";
        /// A timeout that had to grow is kept, and a leader that was only late is not a threat.
        111 HybridKeepTimeout = "hybrid.keep-timeout", Liveness;
        /// A replica asks for the next term if the leader is much slower than the others.
        112 HybridReplaceSlowLeader = "hybrid.replace-slow-leader", Liveness;
    }

    "To PBFT and back" {
        /// A replica that has stopped an instance acknowledges nothing more in it.
        80 HybridStopEndsAcks = "hybrid.stop-ends-acknowledgements", Safety, "Hybrid, 4";
        /// A stop statement is durable before it is sent.
        81 HybridPersistBeforeStop = "hybrid.persist-before-stop", Safety, "Hybrid, 4";
        /// PBFT executes nothing after its decision to end.
        84 HybridLeaveEndsInstance = "hybrid.leave-ends-instance", Safety, "Hybrid, 5";
        /// The two-round protocol resumes from a state that a quorum has signed.
        85 HybridReturnFromProven = "hybrid.returns-from-proven-state", Safety, "Hybrid, 5";
        /// The two-round protocol stops only after f+1 alarms, so one false alarm has no effect.
        82 HybridAlarmsOfSeveral = "hybrid.alarms-of-several", Liveness, "Hybrid, 4";
        /// PBFT's first decision chooses among a quorum's stop statements and orders nothing else.
        83 HybridOpeningHoldsStatements = "hybrid.opening-holds-statements", Liveness, "Hybrid, 4";
        /// PBFT ends only when a quorum reports that the threat is over.
        86 HybridLeaveOnWordsOfQuorum = "hybrid.leave-on-words-of-quorum", Liveness, "Hybrid, 5";
        /// The dwell time before a return doubles with each switch.
        87 HybridDwellDoubles = "hybrid.dwell-doubles", Liveness, "Hybrid, 5";
    }
}
