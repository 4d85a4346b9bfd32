//! HotStuff rules that a simulation can disable.

super::rules! {
    /// A certificate needs ⌊(n+f)/2⌋ + 1 votes, so that any two quorums share an honest voter (HotStuff §4).
    46 HotStuffQuorum = "hotstuff.quorum", Safety;
    /// A replica votes for a block only if the block extends the locked block or carries a QC from a later view
    /// (Algorithm 1, "safeNode").
    47 HotStuffSafeNode = "hotstuff.safe-node", Safety;
    /// A commit requires three certified blocks in consecutive views (HotStuff §5).
    48 HotStuffConsecutiveViews = "hotstuff.consecutive-views", Safety;
    /// A replica votes at most once per view (HotStuff §4, Algorithm 2).
    49 HotStuffVoteOncePerView = "hotstuff.vote-once-per-view", Safety;
    /// A replica persists its vote before it sends the vote or counts it locally.
    50 HotStuffPersistBeforeVote = "hotstuff.persist-before-vote", Safety;
    /// A vote's signature covers its view, and a QC whose view differs from its block's is rejected.
    51 HotStuffCertificateNamesView = "hotstuff.certificate-names-view", Safety;
    /// Certificates are verified even if they are nested in another message.
    52 HotStuffVerifyCertificates = "hotstuff.verify-certificates", Safety;
    /// A signer that appears more than once in a certificate counts only once.
    53 HotStuffDistinctSigners = "hotstuff.distinct-signers", Safety;
    /// A replica rejects a block whose timestamp is too far from its own clock.
    54 HotStuffLogTime = "hotstuff.log-time", Safety;
    /// A timeout carries its sender's last vote, so that a QC can be rebuilt if the leader fails. Required for
    /// liveness.
    55 HotStuffVotesInTimeouts = "hotstuff.votes-in-timeouts", Liveness;
    /// A quorum of timeouts moves all replicas to the next view (DiemBFT v4, "Pacemaker"). Required for liveness.
    56 HotStuffTimeoutCertificates = "hotstuff.timeout-certificates", Liveness;
    /// The view timeout is capped, and is reset after a commit. Required for liveness.
    57 HotStuffTimerIsCapped = "hotstuff.timer-is-capped", Liveness;
    /// A view timeout that had to grow is kept until many views in a row are quick. Extends the paper. Required for
    /// liveness.
    113 HotStuffKeepTimeout = "hotstuff.keep-timeout", Liveness;
    /// A replica gives up a view at once if the leader has been silent since its last turn, or is much slower than the
    /// other replicas. Extends the paper. Required for liveness.
    114 HotStuffSkipFaultyLeader = "hotstuff.skip-faulty-leader", Liveness;
}
