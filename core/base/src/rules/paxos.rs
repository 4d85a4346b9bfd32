//! The safety and liveness rules of Multi-Paxos, which the laboratory can disable individually.
//!
//! Each has a witness in `scenarios/witness`.

super::rules! {
    "Choosing a value" {
        /// A proposer adopts the value of the highest ballot that the promises report.
        98 PaxosHighestBallotWins = "paxos.highest-ballot-wins", Safety, "Paxos §2.2, P2c";
        /// Only votes of one ballot add up to a quorum.
        100 PaxosCountOneBallot = "paxos.count-one-ballot", Safety, "Paxos §2.2";
        /// An acceptor that accepts a ballot also promises it.
        99 PaxosAcceptPromises = "paxos.accept-promises", Safety, "scylladb#6139";
        /// A leader proposes one value for an instance in a ballot.
        101 PaxosOneValueABallot = "paxos.one-value-a-ballot", Safety, "Moderately Complex, C1";
        /// An acceptor stores its promise before it sends Promise.
        95 PaxosPersistPromise = "paxos.persist-promise", Safety, "Paxos §2.5";
        /// An acceptor stores ballot and value before it sends Accepted.
        96 PaxosPersistAccepted = "paxos.persist-accepted", Safety, "Paxos §2.5";
        /// A proposer stores its ballot before it sends Prepare, so it never uses a ballot twice.
        97 PaxosPersistBeforePrepare = "paxos.persist-before-prepare", Safety, "Paxos §2.5";
        /// A preempted proposer waits for a random time before it tries again.
        107 PaxosRandomBackOff = "paxos.random-back-off", Liveness, "Paxos §2.4";
    }

    "The log" {
        /// "Chosen up to here" confirms only values that were accepted in the sender's ballot.
        102 PaxosChosenNamesBallot = "paxos.chosen-names-ballot", Safety, "Paxos §2.3";
        /// A replica executes an instance only after all instances before it.
        104 PaxosExecuteInOrder = "paxos.execute-in-order", Safety, "Paxos §3";
        /// A promise does not count for instances whose votes the acceptor has dropped.
        103 PaxosTrimmedIsChosen = "paxos.trimmed-is-chosen", Safety, "Moderately Complex, §4.2";
        /// A leader needs promises from a quorum of each instance's own members.
        105 PaxosPrepareNewMembers = "paxos.prepare-new-members", Safety, "Paxos §3";
        /// A new leader serves reads only after it has finished the instances that the promises reported.
        106 PaxosReadAfterRecovery = "paxos.read-after-recovery", Safety;
        /// A node retains the log that a peer needs after fetching its snapshot, within a bound.
        116 PaxosCatchUpRetainsLog = "paxos.catch-up-retains-log", Liveness;
    }
}
