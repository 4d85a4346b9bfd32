//! The rules of HotStuff that the laboratory can switch off.

crate::rules::rules! {
    /// A certificate needs ⌊(n+f)/2⌋ + 1 votes, so that two of them share an honest voter (HotStuff §4).
    46 HotStuffQuorum = "hotstuff.quorum", Safety;
    /// A block gets a vote if it follows the locked block, or brings a later certificate (Algorithm 1, "safeNode").
    47 HotStuffSafeNode = "hotstuff.safe-node", Safety;
    /// A block is committed by three certified blocks whose views follow each other (HotStuff §5).
    48 HotStuffConsecutiveViews = "hotstuff.consecutive-views", Safety;
    /// A replica votes once a view (HotStuff §4, Algorithm 2).
    49 HotStuffVoteOncePerView = "hotstuff.vote-once-per-view", Safety;
    /// A vote's promise is durable before the vote leaves, and before it counts at the voter itself.
    50 HotStuffPersistBeforeVote = "hotstuff.persist-before-vote", Safety;
    /// A vote signs its view, and a certificate of another view than its block's is refused.
    51 HotStuffCertificateNamesView = "hotstuff.certificate-names-view", Safety;
    /// Certificates are verified even if they come inside another message.
    52 HotStuffVerifyCertificates = "hotstuff.verify-certificates", Safety;
    /// A signer that a certificate names twice counts once.
    53 HotStuffDistinctSigners = "hotstuff.distinct-signers", Safety;
    /// A log time that is far from the voter's clock is not believed.
    54 HotStuffLogTime = "hotstuff.log-time", Safety;
    /// A timeout carries its sender's last vote, so that a certificate survives its leader. Liveness.
    55 HotStuffVotesInTimeouts = "hotstuff.votes-in-timeouts", Liveness;
    /// A quorum of timeouts moves all replicas to the next view (DiemBFT v4, "Pacemaker"). Liveness.
    56 HotStuffTimeoutCertificates = "hotstuff.timeout-certificates", Liveness;
    /// View timers are capped, and short again after a commit. Liveness.
    57 HotStuffTimerIsCapped = "hotstuff.timer-is-capped", Liveness;
}
