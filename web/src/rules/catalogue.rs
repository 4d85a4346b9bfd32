//! Every rule in plain words, with its source. The sentences are those of `docs/reference/rules.md`.

use quorumscope_core::rules::Rule;
use quorumscope_lab::scenario::ProtocolName;

/// A rule, its description and its citation. The citation is empty if no paper states the rule.
pub type RuleText = (Rule, &'static str, &'static str);

/// The rules on which the papers' arguments rest, in the order in which the papers introduce them.
const MAIN_RULES: [Rule; 24] = [
    Rule::MajorityQuorum,
    Rule::OneVotePerTerm,
    Rule::RandomizedTimeout,
    Rule::ConsistencyCheck,
    Rule::UpToDateCheck,
    Rule::CommitOwnTermOnly,
    Rule::PaxosHighestBallotWins,
    Rule::PaxosCountOneBallot,
    Rule::PaxosRandomBackOff,
    Rule::PaxosPersistPromise,
    Rule::PaxosPersistAccepted,
    Rule::PbftQuorum,
    Rule::PbftOneDigestPerSlot,
    Rule::PbftCommitAfterPrepared,
    Rule::PbftViewChangeKeepsPrepared,
    Rule::PbftTimerGrows,
    Rule::HotStuffQuorum,
    Rule::HotStuffVoteOncePerView,
    Rule::HotStuffSafeNode,
    Rule::HotStuffConsecutiveViews,
    Rule::HybridQuorum,
    Rule::HybridTwoRounds,
    Rule::HybridVoteShowsCertificate,
    Rule::HybridStopEndsAcks,
];

/// The main rules of `protocol`, which the list shows first. The hybrid also has PBFT's rules, but lists only its own.
pub fn main_rules(protocol: ProtocolName) -> impl Iterator<Item = Rule> {
    MAIN_RULES.into_iter().filter(move |rule| ProtocolName::best_for_rule(*rule) == protocol)
}

/// The rules by topic. Within a protocol, the best known come first.
#[rustfmt::skip]
pub const TOPICS: &[(&str, &[RuleText])] = &[
    ("Elections", &[
        (Rule::MajorityQuorum, "A leader and a commit need more than half of the voters.", "Raft §5.2, §5.3"),
        (Rule::OneVotePerTerm, "A node votes for at most one candidate per term.", "Raft §5.2"),
        (Rule::UpToDateCheck, "A vote is granted only to a log that is at least as up to date.", "Raft §5.4.1"),
        (Rule::PersistVoteBeforeReply, "The vote is durable before the reply is sent.", "Raft Figure 2"),
        (Rule::PersistBeforeCampaign,
            "A candidate sends its requests only after its own term and vote are durable.",
            ""),
        (Rule::VoteKeptWithinTerm, "Stepping down within a term keeps the vote.", "Raft Figure 2"),
        (Rule::LostStoreDoesNotVote,
            "A node whose disk was replaced neither votes nor counts: it has forgotten what it promised.",
            ""),
        (Rule::IgnoreStaleReplies, "Votes and acknowledgements from an earlier term are ignored.", "Raft §5.1"),
        (Rule::RandomizedTimeout, "Election timeouts are randomized.", "Raft §5.2"),
        (Rule::AdoptHigherTerm, "A higher term in any message is adopted.", "Raft §5.1"),
    ]),
    ("The log", &[
        (Rule::ConsistencyCheck, "A follower checks the entry before the new ones.", "Raft §5.3"),
        (Rule::CommitOwnTermOnly,
            "Only entries of the leader's own term are committed by counting.",
            "Raft §5.4.2, Figure 8"),
        (Rule::CommitVerifiedPrefix, "A follower commits only up to the last entry that an append has verified.", "Raft Figure 2"),
        (Rule::RejectStaleLeader, "AppendEntries from an earlier term is rejected.", "Raft Figure 2"),
        (Rule::KeepMatchingSuffix, "An append that overlaps keeps a matching suffix.", "Raft Figure 2"),
        (Rule::PersistAppendBeforeReply, "Appended entries are durable before the reply is sent.", "Raft Figure 2"),
        (Rule::LeaderCopyIsDurable,
            "A leader counts its own copy of an entry only once it is durable.",
            "thesis §10.2.1; etcd#14370"),
        (Rule::WrittenNamesEntry, "A finished write counts only while the log still holds what it wrote.", ""),
        (Rule::EarlyAnswerIsDurable, "A leader acknowledges a relaxed command only once its own copy is durable.", ""),
        (Rule::BackUpOnConflict, "A leader decreases a follower's next index after a conflict.", "Raft §5.3"),
    ]),
    ("Reads and leases", &[
        (Rule::ReadIndexConfirmsLeadership,
            "A read waits for a heartbeat round that confirms leadership.",
            "thesis §6.4"),
        (Rule::ReadWaitsForOwnTermCommit,
            "A leader returns no read index before it has committed in its own term.",
            "thesis §6.4"),
        (Rule::VotersConfirm,
            "Only voters can confirm leadership: observers may still follow a deposed leader.",
            "thesis §6.4"),
        (Rule::VoteLease, "A node that hears from a leader grants no votes. Leases depend on this.", "thesis §4.2.3"),
        (Rule::LeaseFromSend, "A lease starts when the round that a quorum acknowledged was sent.", "thesis §6.4.1"),
        (Rule::LeaseDriftBound, "A lease is shortened by the maximum clock drift.", "thesis §6.4.1"),
        (Rule::LeaseEndsAtTransfer,
            "A leader that starts a leadership transfer has no lease for the rest of its term.",
            "thesis §6.4.1"),
    ]),
    ("Leadership", &[
        (Rule::CheckQuorum, "A leader that does not hear from a quorum steps down.", "thesis §6.2"),
        (Rule::LeaderDiskWorks, "A node whose disk hangs does not lead.", ""),
        (Rule::TransferHasDeadline, "A leadership transfer that takes too long is aborted.", "thesis §3.10"),
        (Rule::HandOverInCalm,
            "Leadership is transferred to a preferred node only while the cluster is stable, and only if that node can take over.",
            ""),
    ]),
    ("Members", &[
        (Rule::JointConsensus, "A membership change goes through a joint configuration.", "Raft §6"),
        (Rule::OneChangeAtATime,
            "A membership change begins only after the previous one is committed.",
            "thesis §4.1"),
        (Rule::ChangeAfterOwnCommit,
            "A leader changes members only once it has committed in its term.",
            "Ongaro, raft-dev 2015"),
        (Rule::ConfigurationFollowsLog,
            "A configuration is reverted if its entry is truncated from the log.",
            "thesis §4.1"),
        (Rule::PromoteCaughtUp, "A learner is promoted only after it has caught up.", "thesis §4.2.1"),
        (Rule::AutoLeave, "Every leader completes a committed joint configuration change.", "thesis §4.3"),
        (Rule::LeavingMayCampaign,
            "A node whose removal is not known to be committed still runs for election.",
            "thesis §4.2.2"),
        (Rule::EdgeResyncs, "An edge that changes its subscription starts from a new snapshot.", ""),
        (Rule::FeederSendsCommitted,
            "A voter relays only committed entries that its log shares with the leader.",
            ""),
    ]),
    ("Snapshots", &[
        (Rule::SnapshotCarriesSessions, "A snapshot includes the client sessions as of its index.", "Raft §8; thesis §6.3"),
        (Rule::StaleSnapshotIgnored,
            "A snapshot at or below the receiver's commit index is not installed.",
            "thesis §5.1"),
        (Rule::SnapshotKeepsNewerLog,
            "Entries that follow a snapshot's last entry stay in the log.",
            "Raft Figure 13, step 6"),
        (Rule::SnapshotDurableBeforeReply,
            "A snapshot is durable before its receiver acknowledges it.",
            "Raft Figure 13"),
        (Rule::SnapshotRetry, "A leader polls the progress of a snapshot transfer.", ""),
        (Rule::CatchUpRetainsLog,
            "A leader retains the log that a follower needs after its snapshot, within a bound.",
            ""),
    ]),
    ("Choosing a value", &[
        (Rule::PaxosHighestBallotWins,
            "A proposer adopts the value of the highest ballot that the promises report.",
            "Paxos §2.2, P2c"),
        (Rule::PaxosCountOneBallot, "Only votes of one ballot add up to a quorum.", "Paxos §2.2"),
        (Rule::PaxosAcceptPromises, "An acceptor that accepts a ballot also promises it.", "scylladb#6139"),
        (Rule::PaxosOneValueABallot,
            "A leader proposes one value for an instance in a ballot.",
            "Moderately Complex, C1"),
        (Rule::PaxosPersistPromise, "An acceptor stores its promise before it sends Promise.", "Paxos §2.5"),
        (Rule::PaxosPersistAccepted, "An acceptor stores ballot and value before it sends Accepted.", "Paxos §2.5"),
        (Rule::PaxosPersistBeforePrepare,
            "A proposer stores its ballot before it sends Prepare, so it never uses a ballot twice.",
            "Paxos §2.5"),
        (Rule::PaxosRandomBackOff, "A preempted proposer waits for a random time before it tries again.", "Paxos §2.4"),
    ]),
    ("The log", &[
        (Rule::PaxosChosenNamesBallot,
            "\"Chosen up to here\" confirms only values that were accepted in the sender's ballot.",
            "Paxos §2.3"),
        (Rule::PaxosExecuteInOrder, "A replica executes an instance only after all instances before it.", "Paxos §3"),
        (Rule::PaxosTrimmedIsChosen,
            "A promise does not count for instances whose votes the acceptor has dropped.",
            "Moderately Complex, §4.2"),
        (Rule::PaxosPrepareNewMembers,
            "A leader needs promises from a quorum of each instance's own members.",
            "Paxos §3"),
        (Rule::PaxosReadAfterRecovery,
            "A new leader serves reads only after it has finished the instances that the promises reported.",
            ""),
        (Rule::PaxosCatchUpRetainsLog,
            "A node retains the log that a peer needs after fetching its snapshot, within a bound.",
            ""),
    ]),
    ("The normal case", &[
        (Rule::PbftQuorum, "Prepared, committed, stable and a new view need ⌊(n+f)/2⌋ + 1 replicas.", "PBFT §4.2–§4.4"),
        (Rule::PbftOneDigestPerSlot, "A backup accepts one batch for a view and sequence number.", "PBFT §4.2"),
        (Rule::PbftVotesMatchDigest, "Only prepares and commits for the accepted batch are counted.", "PBFT §4.2"),
        (Rule::PbftCommitAfterPrepared, "A replica sends its commit only for a batch that it has prepared.", "PBFT §4.2"),
        (Rule::PbftPersistBeforePrepare, "A replica stores a batch before it sends its prepare.", ""),
        (Rule::PbftPersistBeforeCommit,
            "The proof that a batch is prepared is durable before the commit is sent.",
            ""),
        (Rule::PbftSnapshotMatchesProof,
            "A fetched snapshot is installed only if it matches the certified hash.",
            "PBFT §4.3, §4.4"),
    ]),
    ("View changes", &[
        (Rule::PbftViewChangeKeepsPrepared, "A view change includes proof of every prepared batch.", "PBFT §4.4"),
        (Rule::PbftNewViewFollows, "A new view is accepted only if it follows from its view changes.", "PBFT §4.4"),
        (Rule::PbftPersistBeforeViewChange,
            "A replica stores its new view before it sends a view change.",
            ""),
        (Rule::PbftNullRequests,
            "A sequence number without a prepared batch gets the null request in a new view.",
            "PBFT §4.4"),
        (Rule::PbftTimerGrows, "The timeout doubles with each consecutive view change.", "PBFT §4.5.2"),
        (Rule::PbftTimerOfOneRequest,
            "The timer is reset only when the request that started it is executed.",
            "PBFT §4.4"),
        (Rule::PbftJoinViewChange, "A replica joins f+1 others that have left its view.", "PBFT §4.5.2"),
        (Rule::PbftKeepTimeout,
            "A timeout that had to grow is kept until many requests in a row are quick.",
            ""),
        (Rule::PbftReplaceSlowPrimary,
            "Complaints of f+1 replicas replace a primary that is much slower than its backups.",
            ""),
    ]),
    ("Votes and certificates", &[
        (Rule::HotStuffQuorum,
            "A certificate needs ⌊(n+f)/2⌋ + 1 votes, so that two of them share an honest voter.",
            "HotStuff §4"),
        (Rule::HotStuffSafeNode,
            "A replica votes for a block that follows its locked block or brings a later certificate.",
            "HotStuff, Algorithm 1"),
        (Rule::HotStuffConsecutiveViews,
            "A block is committed by three QCs from consecutive views.",
            "HotStuff §5"),
        (Rule::HotStuffVoteOncePerView, "A replica votes at most once per view.", "HotStuff §4, Algorithm 2"),
        (Rule::HotStuffPersistBeforeVote,
            "A replica stores its lock and last voted view before it sends or counts its vote.",
            ""),
        (Rule::HotStuffCertificateNamesView,
            "A vote signs its view, and a certificate whose view differs from its block's is rejected.",
            ""),
        (Rule::HotStuffVerifyCertificates, "Certificates are verified even if they come inside another message.", ""),
        (Rule::HotStuffDistinctSigners, "A signer listed twice in a certificate counts once.", ""),
        (Rule::HotStuffLogTime, "A voter rejects a log time that is far from its own clock.", ""),
    ]),
    ("The pacemaker", &[
        (Rule::HotStuffTimeoutCertificates, "A quorum of timeouts moves all replicas to the next view.", "DiemBFT v4"),
        (Rule::HotStuffVotesInTimeouts,
            "A timeout carries its sender's last vote, so that a certificate survives its leader.",
            ""),
        (Rule::HotStuffTimerIsCapped, "View timeouts are capped, and reset after a commit.", ""),
        (Rule::HotStuffKeepTimeout,
            "A view timeout that had to grow is kept until many views in a row are quick.",
            ""),
        (Rule::HotStuffSkipFaultyLeader,
            "A replica gives up a view at once if its leader is silent or much slower than the others.",
            ""),
    ]),
    ("The two rounds", &[
        (Rule::HybridQuorum, "Certificates and votes need ⌊(n+f)/2⌋ + 1 replicas.", "Hybrid, 1"),
        (Rule::HybridTwoRounds,
            "A batch that a quorum has acknowledged is committed only once a quorum names its prepare certificate.",
            "Hybrid, 1"),
        (Rule::HybridOneHashPerIndex, "A follower accepts only one history from the leader of a term.", "Hybrid, 1"),
        (Rule::HybridCommitOwnTerm,
            "Only replicas that name a prepare certificate in its own term count for its commit.",
            "Hybrid, 1"),
        (Rule::HybridPersistBeforeAck,
            "A replica stores the batches and the certificate before it acknowledges them.",
            "Hybrid, 1"),
    ]),
    ("A new term", &[
        (Rule::HybridVoteShowsCertificate, "A vote includes the voter's highest prepare certificate.", "Hybrid, 2"),
        (Rule::HybridGoesOnFromHighest, "A term continues from the highest certificate among its votes.", "Hybrid, 2"),
        (Rule::HybridPersistBeforeVote, "A replica stores its new term before it votes in it.", "Hybrid, 2"),
        (Rule::HybridKeepTruncated,
            "A replica keeps an acknowledged batch that it has truncated until that index is committed.",
            "Hybrid, 2"),
        (Rule::HybridWishesOfSeveral, "A term ends only when f+1 replicas ask for a later one.", "Hybrid, 2"),
        (Rule::HybridTimerOfOneRequest,
            "The timer is reset only when the request that started it is executed.",
            "Hybrid, 2"),
        (Rule::HybridConvictedNeverLeads, "A convicted replica does not lead.", "Hybrid, 5"),
        (Rule::HybridKeepTimeout,
            "A timeout that had to grow is kept, and a leader that was only late is not a threat.",
            ""),
        (Rule::HybridReplaceSlowLeader,
            "A replica asks for the next term if the leader is much slower than the others.",
            ""),
    ]),
    ("To PBFT and back", &[
        (Rule::HybridStopEndsAcks,
            "A replica that has stopped an instance acknowledges nothing more in it.",
            "Hybrid, 4"),
        (Rule::HybridPersistBeforeStop, "A stop statement is durable before it is sent.", "Hybrid, 4"),
        (Rule::HybridLeaveEndsInstance, "PBFT executes nothing after its decision to end.", "Hybrid, 5"),
        (Rule::HybridReturnFromProven, "The two-round protocol resumes from a state that a quorum has signed.", "Hybrid, 5"),
        (Rule::HybridAlarmsOfSeveral,
            "The two-round protocol stops only after f+1 alarms, so one false alarm has no effect.",
            "Hybrid, 4"),
        (Rule::HybridOpeningHoldsStatements,
            "PBFT's first decision chooses among a quorum's stop statements and orders nothing else.",
            "Hybrid, 4"),
        (Rule::HybridLeaveOnWordsOfQuorum,
            "PBFT ends only when a quorum reports that the threat is over.",
            "Hybrid, 5"),
        (Rule::HybridDwellDoubles, "The dwell time before a return doubles with each switch.", "Hybrid, 5"),
    ]),
    ("Epochs", &[
        (Rule::EpochChangeByOperatorOnly, "Only a request that the operator has signed changes the voters.", ""),
        (Rule::EpochEndsAtChange, "Nothing is executed after the change that ends an epoch.", ""),
        (Rule::EpochLinkOfQuorum,
            "The next epoch begins with a state and voters that a quorum of the old voters has signed.",
            ""),
    ]),
    ("Client sessions", &[
        (Rule::ExactlyOnce, "A retried command is applied once.", "Raft §8; thesis §6.3"),
        (Rule::EachNumberByItself,
            "A session detects a retry by its exact sequence number, because pipelined commands arrive in any order.",
            "thesis §6.3"),
        (Rule::NamedByItsOpening,
            "A command identifies the request that opened its session, so a late duplicate of that request changes nothing.",
            "thesis §6.3"),
    ]),
    ("Clocks", &[
        (Rule::MajorityConfirmsTime, "Log time advances only as far as the wall clocks of a majority confirm.", ""),
    ]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_protocol_has_a_few_main_rules() {
        for protocol in ProtocolName::ALL {
            assert!((4..=6).contains(&main_rules(protocol).count()), "{}", protocol.name());
        }
        for rule in crate::rules::search::MAIN_SAFETY_RULES {
            assert!(MAIN_RULES.contains(&rule), "{}", rule.name());
        }
    }

    #[test]
    fn catalogue_lists_each_rule_once_matching_docs() {
        let documentation = include_str!("../../../docs/reference/rules.md");
        for rule in Rule::ALL {
            let texts = TOPICS.iter().flat_map(|(_, rules)| *rules);
            let listed: Vec<_> = texts.filter(|(listed_rule, ..)| *listed_rule == rule).collect();
            let [(_, sentence, _)] = listed[..] else { panic!("{} is listed {} times", rule.name(), listed.len()) };
            let row_end = format!("| `{}` |", rule.name());
            let row = documentation.lines().find(|line| line.ends_with(&row_end)).expect("its row");
            // The row has a citation in the middle, so match the sentence as a subsequence.
            let mut letters = row.chars();
            assert!(sentence.chars().all(|letter| letters.any(|next| next == letter)), "{sentence}\n{row}");
        }
    }
}
