//! The safety and liveness rules of Multi-Paxos, which the laboratory can disable individually.
//!
//! Each has a witness in `scenarios/witness`.

super::rules! {
    /// An acceptor stores its promise before it sends Promise (§2.5).
    95 PaxosPersistPromise = "paxos.persist-promise", Safety;
    /// An acceptor stores ballot and value before it sends Accepted (§2.5).
    96 PaxosPersistAccepted = "paxos.persist-accepted", Safety;
    /// A proposer stores its ballot before it sends Prepare, so it never uses a ballot twice (§2.5).
    97 PaxosPersistBeforePrepare = "paxos.persist-before-prepare", Safety;
    /// A proposer adopts the value of the highest ballot that the promises report (§2.2, P2c).
    98 PaxosHighestBallotWins = "paxos.highest-ballot-wins", Safety;
    /// An acceptor that accepts a ballot also promises it (scylladb#6139).
    99 PaxosAcceptPromises = "paxos.accept-promises", Safety;
    /// Only votes from the same ballot count towards a quorum (§2.2).
    100 PaxosCountOneBallot = "paxos.count-one-ballot", Safety;
    /// A leader proposes at most one value per instance and ballot (Moderately Complex, C1).
    101 PaxosOneValueABallot = "paxos.one-value-a-ballot", Safety;
    /// A leader's chosen prefix confirms only values that were accepted in that leader's ballot (§2.3).
    102 PaxosChosenNamesBallot = "paxos.chosen-names-ballot", Safety;
    /// A promise does not count for instances whose votes the acceptor has dropped (Moderately Complex, §4.2).
    103 PaxosTrimmedIsChosen = "paxos.trimmed-is-chosen", Safety;
    /// A replica executes an instance only after all instances before it (§3).
    104 PaxosExecuteInOrder = "paxos.execute-in-order", Safety;
    /// A leader needs promises from a quorum of each instance's own members (§3).
    105 PaxosPrepareNewMembers = "paxos.prepare-new-members", Safety;
    /// A new leader serves reads only after it has finished the instances that the promises reported.
    106 PaxosReadAfterRecovery = "paxos.read-after-recovery", Safety;
    /// A preempted proposer waits for a random time before it tries again (§2.4).
    107 PaxosRandomBackOff = "paxos.random-back-off", Liveness;
    /// A node retains the log that a peer needs after fetching its snapshot, within a bound.
    116 PaxosCatchUpRetainsLog = "paxos.catch-up-retains-log", Liveness;
}
