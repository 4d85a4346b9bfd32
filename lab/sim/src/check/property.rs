//! The names of the properties.
//!
//! Violations, scenario files and the web UI use these names.

use crate::protocols::ProtocolName;

/// At most one leader is elected in a term (Raft paper §5.2).
pub const ELECTION_SAFETY: &str = "Election safety";
/// A leader never overwrites or removes entries of its own log (§5.3).
pub const LEADER_APPEND_ONLY: &str = "Leader append-only";
/// Logs that share an entry (index and term) are equal up to it (§5.3).
pub const LOG_MATCHING: &str = "Log matching";
/// A committed entry is in the log of every leader of a later term (§5.4).
pub const LEADER_COMPLETENESS: &str = "Leader completeness";
/// No two nodes apply different entries at one index (§5.4.3).
pub const STATE_MACHINE_SAFETY: &str = "State machine safety";
/// A node's commit index never exceeds what the commit oracle considers committed (§5.4.2).
pub const COMMIT_IS_DECIDED: &str = "Commit is decided";
/// A committed entry is never replaced by another commit.
pub const DECIDED_IS_FINAL: &str = "Decided is final";
/// A node never loses a committed entry from its disk, unless the whole disk is lost.
pub const DURABILITY: &str = "Durability";
/// An edge node holds exactly its subscribed part of the state at its applied index.
pub const EDGE_STATE: &str = "Edge state";
/// Log time never decreases along a log, and never runs ahead of a majority's wall clocks.
pub const LOG_TIME: &str = "Log time passes";
/// No two honest nodes decide different entries at one index.
pub const AGREEMENT: &str = "Agreement";
/// Every request that honest nodes decide was sent by the client that it names.
pub const VALIDITY: &str = "Validity";
/// An honest node decides each index once, in order.
pub const INTEGRITY: &str = "Integrity";
/// Honest nodes convict only Byzantine nodes.
pub const NO_HONEST_CONVICTED: &str = "No conviction of the honest";
/// The client history is equivalent to a sequential execution on a single store that respects real-time order.
pub const LINEARIZABILITY: &str = "Linearizability";
/// After the last fault ends, a leader is elected and requests commit.
pub const LIVENESS: &str = "Liveness after calm";

/// The liveness check needs a client request after the faults end.
pub const CLIENT_REQUEST: &str = "Client request after calm";

/// While the load never stops, a connected quorum responds to every request within a bound.
pub const COMMITS_UNDER_LOAD: &str = "Commits under load";
/// While the load never stops, every reachable replica catches up, if its links can carry the write rate.
pub const REPLICAS_CONVERGE: &str = "Replicas converge";
/// While the conditions stay the same, the number of view changes or elections is bounded.
pub const VIEWS_STABILIZE: &str = "Views stabilize";
/// In a Byzantine protocol, a slow or dead leader does not set the pace of an honest cluster for long.
pub const LATENCY_UNDER_LOAD: &str = "Latency under load";

/// An honest node keeps its own invariants.
pub const BROKEN_INVARIANT: &str = "broken invariant";

/// Every queue and cache of an honest node stays within its limit in bytes. The simulator checks this itself.
pub const BOUNDED_MEMORY: &str = "Bounded memory";

/// A command that a driver reports as rejected is never applied.
pub const REJECTION_IS_FINAL: &str = "Rejection is final";
/// A Byzantine replica's driver sends a command again once a later one has committed.
pub const RESUBMISSION: &str = "Overtaken commands are resent";
/// A voter that falls behind stops being ready, and one that keeps up after the last fault becomes ready.
pub const READINESS: &str = "Readiness matches progress";

/// The properties that are checked only if a client's workload is endless.
pub const UNDER_LOAD: [&str; 4] = [COMMITS_UNDER_LOAD, REPLICAS_CONVERGE, VIEWS_STABILIZE, LATENCY_UNDER_LOAD];

/// After the last fault ends, every request of an honest client completes.
pub const REQUESTS_COMPLETE: &str = "Requests complete";
/// After the last fault ends, due keys and sessions expire on every healthy voter, even if the cluster is idle.
pub const KEYS_EXPIRE: &str = "Due keys expire";
/// After the last fault ends, every healthy voter votes and applies entries again.
pub const VOTERS_VOTE: &str = "Voters vote again";
/// After the last fault ends, a requested membership change finishes.
pub const CHANGES_FINISH: &str = "Membership changes finish";
/// After the last fault begins or ends, changes of the term or view stop, or become ever rarer.
pub const TERMS_SETTLE: &str = "Terms settle";

/// The properties that `explore::ProgressMonitor` checks from outside a run.
pub const RECOVERY: [&str; 5] = [REQUESTS_COMPLETE, KEYS_EXPIRE, VOTERS_VOTE, CHANGES_FINISH, TERMS_SETTLE];

/// The properties that an expectation can name, in the order of this file.
pub const ALL: [&str; 21] = [
    ELECTION_SAFETY,
    LEADER_APPEND_ONLY,
    LOG_MATCHING,
    LEADER_COMPLETENESS,
    STATE_MACHINE_SAFETY,
    COMMIT_IS_DECIDED,
    DECIDED_IS_FINAL,
    DURABILITY,
    EDGE_STATE,
    LOG_TIME,
    AGREEMENT,
    VALIDITY,
    INTEGRITY,
    NO_HONEST_CONVICTED,
    LINEARIZABILITY,
    LIVENESS,
    CLIENT_REQUEST,
    COMMITS_UNDER_LOAD,
    REPLICAS_CONVERGE,
    VIEWS_STABILIZE,
    LATENCY_UNDER_LOAD,
];

/// The properties that the checkers test after every event of a protocol's run.
#[must_use]
pub fn checked_in(protocol: ProtocolName) -> &'static [&'static str] {
    macro_rules! dispatch {
        ($($variant:ident $module:ident,)+) => {
            match protocol {
                $(ProtocolName::$variant => crate::protocols::$module::adapter::PROPERTIES,)+
            }
        };
    }
    quorumscope_core::with_protocols! { dispatch }
}

/// The properties that [`RaftChecks`](super::RaftChecks) tests.
pub(crate) const RAFT: &[&str] = &[
    ELECTION_SAFETY,
    LEADER_APPEND_ONLY,
    LOG_MATCHING,
    LEADER_COMPLETENESS,
    STATE_MACHINE_SAFETY,
    COMMIT_IS_DECIDED,
    DECIDED_IS_FINAL,
    DURABILITY,
    EDGE_STATE,
    LOG_TIME,
];

/// The properties that [`ByzantineChecks`](super::ByzantineChecks) tests.
pub(crate) const BYZANTINE: &[&str] = &[
    STATE_MACHINE_SAFETY,
    COMMIT_IS_DECIDED,
    DURABILITY,
    LOG_TIME,
    AGREEMENT,
    VALIDITY,
    INTEGRITY,
    NO_HONEST_CONVICTED,
];

/// Looks up a property by name, ignoring case, spaces, hyphens and underscores.
#[must_use]
pub fn find_by_name(name: &str) -> Option<&'static str> {
    let normalize = |text: &str| -> String {
        text.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase()).collect()
    };
    let normalized_name = normalize(name);
    ALL.into_iter().find(|property| normalize(property) == normalized_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn property_lookup_ignores_case_and_separators() {
        assert_eq!(find_by_name("state-machine-safety"), Some(STATE_MACHINE_SAFETY));
        assert_eq!(find_by_name("LeaderAppendOnly"), Some(LEADER_APPEND_ONLY));
        assert_eq!(find_by_name("safety"), None);
    }
}
