//! HotStuff rules that a simulation can disable.

super::rules! {
    "Votes and certificates" {
        /// A certificate needs ⌊(n+f)/2⌋ + 1 votes, so that two of them share an honest voter.
        46 HotStuffQuorum = "hotstuff.quorum", Safety, "HotStuff §4";
        /// A replica votes for a block that follows its locked block or brings a later certificate.
        47 HotStuffSafeNode = "hotstuff.safe-node", Safety, "HotStuff, Algorithm 1";
        /// A block is committed by three QCs from consecutive views.
        48 HotStuffConsecutiveViews = "hotstuff.consecutive-views", Safety, "HotStuff §5";
        /// A replica votes at most once per view.
        49 HotStuffVoteOncePerView = "hotstuff.vote-once-per-view", Safety, "HotStuff §4, Algorithm 2";
        /// A replica stores its lock and last voted view before it sends or counts its vote.
        50 HotStuffPersistBeforeVote = "hotstuff.persist-before-vote", Safety;
        /// A vote signs its view, and a certificate whose view differs from its block's is rejected.
        51 HotStuffCertificateNamesView = "hotstuff.certificate-names-view", Safety;
        /// Certificates are verified even if they come inside another message.
        52 HotStuffVerifyCertificates = "hotstuff.verify-certificates", Safety;
        /// A signer listed twice in a certificate counts once.
        53 HotStuffDistinctSigners = "hotstuff.distinct-signers", Safety;
        /// A voter rejects a log time that is far from its own clock.
        54 HotStuffLogTime = "hotstuff.log-time", Safety;
    }

    "The pacemaker" {
        /// A quorum of timeouts moves all replicas to the next view.
        56 HotStuffTimeoutCertificates = "hotstuff.timeout-certificates", Liveness, "DiemBFT v4";
        /// A timeout carries its sender's last vote, so that a certificate survives its leader.
        55 HotStuffVotesInTimeouts = "hotstuff.votes-in-timeouts", Liveness;
        /// View timeouts are capped, and reset after a commit.
        57 HotStuffTimerIsCapped = "hotstuff.timer-is-capped", Liveness;
        /// A view timeout that had to grow is kept until many views in a row are quick.
        113 HotStuffKeepTimeout = "hotstuff.keep-timeout", Liveness;
        /// A replica gives up a view at once if its leader is silent or much slower than the others.
        114 HotStuffSkipFaultyLeader = "hotstuff.skip-faulty-leader", Liveness;
    }
}
