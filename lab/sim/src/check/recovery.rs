//! Checks that a healthy quorum recovers completely, and that its terms settle, whichever faults last elsewhere.
//!
//! `liveness` requires one response. These checks require that *every* request completes, due keys expire, every
//! healthy voter votes again, and requested membership changes finish. They judge a series of [`Sample`]s. Each
//! obligation has its own deadline, which counts from the sample that first shows it, so the cluster may also be idle.
//!
//! The deadline is the bound of `liveness`. If the bandwidth is limited, it grows by the time in which a link transmits
//! all requests of the run four times. A request also gets one client timeout for each node.
//!
//! * Expiry is judged by elapsed time, with the lower bound of `log_time`.
//! * Votes are not required under a stable Byzantine leader, or in PBFT and the hybrid without `complain_on_timeout`.
//! * A membership change is due once the leader has received it three times (Raft, Paxos), or f+1 healthy voters have.
//! * Among n nodes, at most 2n + 2 terms or views begin, and two more each time that the period doubles in length.

use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, Term, Time, TimeDelta, WallTime};

use super::excuse::StallRisk;
use super::log_time::TimeSample;
use super::property::{CHANGES_FINISH, KEYS_EXPIRE, READINESS, REQUESTS_COMPLETE, TERMS_SETTLE, VOTERS_VOTE};
use crate::state::Violation;

/// A voter must miss the commits of this many samples. It may miss a few, because a quorum does not wait for it.
const MISSED_SAMPLES: u32 = 6;

/// A crash-tolerant leader must receive a change in this many samples. It may reject one while another is in progress
/// or a learner lags, and loses it when it is deposed.
const LEADER_REQUESTS: usize = 3;

/// A failed leadership transfer costs its own term and that of the next election. Transfers back off exponentially, so
/// this many further terms may begin each time that the period doubles in length.
const TERMS_PER_DOUBLING: u64 = 2;

/// The guarantees of a run's protocol and settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guarantees {
    /// The time allowed for an expiry, a vote or a membership change.
    pub(crate) within: TimeDelta,
    /// The time allowed for a request, including the client's search for the leader.
    pub(crate) response: TimeDelta,
    /// Whether the protocol tolerates Byzantine nodes.
    pub(crate) is_byzantine: bool,
    /// The number of requests in a full block of [`Sample::backlog`].
    pub(crate) block_requests: u64,
    /// The time allowed for each such block.
    pub(crate) block_time: TimeDelta,
    /// The number of terms or views that may begin before the cluster has found a leader that works.
    pub(crate) terms: u64,
}

/// The state of a cluster that has a healthy quorum.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) at: Time,
    /// The earliest agreed time of any healthy voter. It can only make an expiry due sooner, as after a forward jump.
    pub(crate) wall: WallTime,
    /// The inputs of the lower bound on log time.
    pub(crate) time: TimeSample,
    pub(crate) committed: LogIndex,
    /// The committed membership.
    pub(crate) members: Membership,
    /// The voters that are up, honest and connected, and whose disks work.
    pub(crate) voters: Vec<VoterSample>,
    /// The invocation time and the client of the oldest pending request of an honest client.
    pub(crate) oldest_request: Option<(Time, ClientId)>,
    /// The number of queued requests, if a Byzantine voter takes turns as leader. Otherwise 0.
    pub(crate) backlog: u64,
    /// The feasible changes that were requested since the previous sample, each with the voter that received it.
    pub(crate) changes: Vec<(NodeId, MembershipChange)>,
    /// The term or view that a majority has reached; `None` if leaders rotate.
    pub(crate) term: Option<Term>,
    /// The conditions that could explain a stall, with the settings of this run.
    pub(crate) stall_risks: Vec<StallRisk>,
}

/// The state of a healthy voter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterSample {
    pub(crate) node: NodeId,
    pub(crate) applied: LogIndex,
    /// A lower bound on the log time at which the next key or session expires.
    pub(crate) next_expiry: Option<WallTime>,
    /// Whether the node should vote, and has sent no vote since the previous sample.
    pub(crate) is_vote_missing: bool,
    /// Whether the node's driver reports it as ready. True in a run without drivers.
    pub(crate) is_ready: bool,
    /// The invocation time of the oldest request that is pending in the node's driver.
    pub(crate) oldest_call: Option<Time>,
}

/// The state of the checks in one fault-free period.
#[derive(Clone, Debug)]
pub(crate) struct RecoveryChecks {
    names: Names,
    guarantees: Guarantees,
    began_at: Time,
    previous: Sample,
    /// The lower bound on the cluster's time that follows from the committed timestamps and the elapsed time.
    min_time: WallTime,
    /// The commit index at `began_at`, and the longest backlog since then.
    first_commit: LogIndex,
    max_backlog: u64,
    /// The time since which the membership is unchanged.
    members_since: Time,
    /// The number of samples since then that have shown a new term.
    new_term_count: u64,
    voters: Vec<VoterState>,
    changes: Vec<PendingChange>,
}

#[derive(Clone, Copy, Debug)]
struct VoterState {
    node: NodeId,
    /// The time since which the node has been in every sample.
    healthy_since: Time,
    applied: LogIndex,
    /// An expiry that is due, and the time since which it is.
    overdue: Option<(WallTime, Time)>,
    voting_absence: Absence,
    applying_absence: Absence,
    /// The time since which the node has kept up without being ready.
    unready_since: Option<Time>,
}

/// A series of commits in which a voter took no part.
#[derive(Clone, Copy, Debug, Default)]
struct Absence {
    since: Option<Time>,
    samples: u32,
}

#[derive(Clone, Debug)]
struct PendingChange {
    change: MembershipChange,
    /// The requests that count, each with its receiver and the time of its sample.
    requests: Vec<(NodeId, Time)>,
}

impl RecoveryChecks {
    /// Begins the checks at the time of `first`.
    pub(crate) fn new(guarantees: Guarantees, first: &Sample, names: &Names) -> Self {
        Self {
            guarantees,
            names: names.clone(),
            began_at: first.at,
            previous: first.clone(),
            min_time: WallTime(0),
            first_commit: first.committed,
            max_backlog: first.backlog,
            members_since: first.at,
            new_term_count: 0,
            voters: Vec::new(),
            changes: Vec::new(),
        }
    }

    /// Returns the violations that `sample` shows. A lasting violation is returned for each sample.
    pub(crate) fn observe(&mut self, sample: Sample) -> Vec<Violation> {
        self.max_backlog = self.max_backlog.max(sample.backlog);
        self.min_time = sample.time.lower_bound(self.min_time, sample.at - self.previous.at);
        let mut violations = Vec::new();
        if let Some(violation) = self.check_requests(&sample) {
            violations.push(violation);
        }
        self.check_voters(&sample, &mut violations);
        if let Some(violation) = self.check_changes(&sample) {
            violations.push(violation);
        }
        if let Some(violation) = self.check_terms(&sample) {
            violations.push(violation);
        }
        self.previous = sample;
        violations
    }

    /// The properties that had something to check between the previous sample and `sample`.
    pub(crate) fn exercised_by(&self, sample: &Sample) -> Vec<&'static str> {
        let time = sample.time.lower_bound(self.min_time, sample.at - self.previous.at).max(sample.wall);
        let mut expiries = self.previous.voters.iter().filter_map(|voter| voter.next_expiry);
        let has_change =
            !sample.changes.is_empty() || sample.members.is_joint() || sample.members != self.previous.members;

        let mut properties = vec![REQUESTS_COMPLETE];
        if expiries.any(|expiry| expiry <= time) {
            properties.push(KEYS_EXPIRE);
        }
        if sample.committed > self.previous.committed {
            properties.push(VOTERS_VOTE);
        }
        if has_change {
            properties.push(CHANGES_FINISH);
        }
        if sample.term.is_some() {
            properties.push(TERMS_SETTLE);
        }
        properties
    }

    /// The extra time that a request may spend behind a backlog, as of the last sample.
    ///
    /// If leaders rotate, each of f Byzantine voters costs two timeouts in a rotation with 2f+1 honest blocks. So a
    /// block may take a timeout. Only committed blocks count, so a halted cluster gains no time. No more count than
    /// were queued at once, so a request cannot be overtaken forever.
    pub(crate) fn queueing_time(&self) -> TimeDelta {
        let committed = self.previous.committed.0.saturating_sub(self.first_commit.0);
        let blocks = committed.min(self.max_backlog) / self.guarantees.block_requests.max(1);
        TimeDelta(self.guarantees.block_time.0.saturating_mul(blocks))
    }

    /// The time allowed for a request, without queueing. No other obligation has more.
    pub(crate) fn response_time(&self) -> TimeDelta {
        self.guarantees.response
    }

    fn check_requests(&self, sample: &Sample) -> Option<Violation> {
        let (invoked, client) = sample.oldest_request?;
        let since = invoked.max(self.began_at);
        if sample.at <= since + self.guarantees.response + self.queueing_time() {
            return None;
        }
        Some(sample.violation(
            REQUESTS_COMPLETE,
            None,
            &format!("{client} has waited for a response", client = self.names.given_or_id(Endpoint::Client(client))),
            since,
        ))
    }

    fn check_voters(&mut self, sample: &Sample, violations: &mut Vec<Violation>) {
        let within = self.guarantees.within;
        let has_commits = sample.committed > self.previous.committed;
        let previous_states = std::mem::take(&mut self.voters);
        for voter in &sample.voters {
            let node = voter.node;
            let previous_state = previous_states.iter().find(|state| state.node == node);
            let mut state = previous_state.copied().unwrap_or(VoterState::new(voter, sample.at));
            state.update(voter, sample, self.min_time, has_commits);

            if let Some((_, since)) = state.overdue
                && sample.at - since > within
            {
                let problem =
                    format!("a key or session on {node} has been due to expire", node = self.names.node(node));
                violations.push(sample.violation(KEYS_EXPIRE, Some(node), &problem, since));
            }

            for (absence, action) in [(state.voting_absence, "voted"), (state.applying_absence, "applied an entry")] {
                if let Some(since) = absence.since
                    && has_commits
                    && absence.samples >= MISSED_SAMPLES
                    && sample.at - since > within
                {
                    let problem =
                        format!("the cluster commits, but {node} has not {action}", node = self.names.node(node));
                    violations.push(sample.violation(VOTERS_VOTE, Some(node), &problem, since));
                }
            }

            self.check_driver(voter, &mut state, sample, violations);
            self.voters.push(state);
        }
    }

    fn check_driver(
        &self,
        voter: &VoterSample,
        state: &mut VoterState,
        sample: &Sample,
        violations: &mut Vec<Violation>,
    ) {
        let node = voter.node;
        // A request may have waited because its node was not a member, or had no link to the leader.
        if let Some(invoked) = voter.oldest_call
            && sample.members == self.previous.members
        {
            let since = invoked.max(self.members_since).max(state.healthy_since);
            if sample.at > since + self.guarantees.response + self.queueing_time() {
                let problem =
                    format!("a request has been pending in the driver of {node}", node = self.names.node(node));
                violations.push(sample.violation(REQUESTS_COMPLETE, Some(node), &problem, since));
            }
        }

        if voter.is_ready || voter.applied < self.previous.committed {
            state.unready_since = None;
            return;
        }
        let since = *state.unready_since.get_or_insert(sample.at);
        if sample.at - since > self.guarantees.response {
            let problem = format!("{node} has kept up without being ready", node = self.names.node(node));
            violations.push(sample.violation(READINESS, Some(node), &problem, since));
        }
    }

    fn check_changes(&mut self, sample: &Sample) -> Option<Violation> {
        if sample.members != self.previous.members {
            // Another change may have won, and an operator must then decide again.
            self.changes.clear();
            self.members_since = sample.at;
            return None;
        }
        if sample.members.is_joint() && sample.at - self.members_since > self.guarantees.within {
            return Some(sample.violation(
                CHANGES_FINISH,
                None,
                "the configuration has been joint",
                self.members_since,
            ));
        }

        for (node, change) in &sample.changes {
            self.record_request(*node, change, sample.at);
        }

        // It takes f+1 replicas to replace a leader that ignores the request.
        let needed_requests = if self.guarantees.is_byzantine {
            ByzantineQuorum::new(&sample.members.voters, false).one_honest() as usize
        } else {
            LEADER_REQUESTS
        };
        let deciding_requests = self.changes.iter().filter_map(|pending| pending.requests.get(needed_requests - 1));
        let since = deciding_requests.map(|(_, at)| *at).min()?;
        if sample.at <= since + self.guarantees.within + self.queueing_time() {
            return None;
        }
        Some(sample.violation(CHANGES_FINISH, None, "a requested membership change has been pending", since))
    }

    /// A new membership or a new instance, such as the hybrid's PBFT, begins a new count.
    fn check_terms(&mut self, sample: &Sample) -> Option<Violation> {
        let term = sample.term?;
        let previous = self.previous.term?;
        if sample.members != self.previous.members || term.instance() != previous.instance() {
            self.new_term_count = 0;
        } else if term > previous {
            self.new_term_count += 1;
        }

        let elapsed_bounds = (sample.at - self.members_since).0 / self.guarantees.within.0.max(1);
        let doublings = u64::from(elapsed_bounds.max(1).ilog2());
        if self.new_term_count <= self.guarantees.terms + TERMS_PER_DOUBLING * doublings {
            return None;
        }
        let problem = format!("at least {} terms or views have begun", self.new_term_count);
        Some(sample.violation(TERMS_SETTLE, None, &problem, self.members_since))
    }

    fn record_request(&mut self, node: NodeId, change: &MembershipChange, at: Time) {
        let Some(pending) = self.changes.iter_mut().find(|pending| pending.change == *change) else {
            self.changes.push(PendingChange { change: change.clone(), requests: vec![(node, at)] });
            return;
        };
        let is_repeated = if self.guarantees.is_byzantine {
            pending.requests.iter().any(|(receiver, _)| *receiver == node)
        } else {
            pending.requests.iter().any(|(_, sampled)| *sampled == at)
        };
        if !is_repeated {
            pending.requests.push((node, at));
        }
    }
}

impl Sample {
    fn violation(&self, property: &str, node: Option<NodeId>, problem: &str, since: Time) -> Violation {
        let detail = format!("{problem} since {} ms, although a healthy quorum is connected", since.0 / 1_000);
        Violation { at: self.at, node, property: property.into(), detail }
    }
}

impl VoterState {
    fn new(voter: &VoterSample, healthy_since: Time) -> Self {
        Self {
            healthy_since,
            node: voter.node,
            applied: voter.applied,
            overdue: None,
            voting_absence: Absence::default(),
            applying_absence: Absence::default(),
            unready_since: None,
        }
    }

    fn update(&mut self, voter: &VoterSample, sample: &Sample, min_time: WallTime, has_commits: bool) {
        let due = voter.next_expiry.filter(|expiry| *expiry <= min_time.max(sample.wall));
        if due != self.overdue.map(|(expiry, _)| expiry) {
            self.overdue = due.map(|expiry| (expiry, sample.at));
        }
        self.voting_absence.update(voter.is_vote_missing, has_commits, sample.at);
        self.applying_absence.update(voter.applied == self.applied, has_commits, sample.at);
        self.applied = voter.applied;
    }
}

impl Absence {
    fn update(&mut self, is_absent: bool, has_commits: bool, at: Time) {
        if !is_absent {
            *self = Self::default();
        } else if has_commits {
            self.since.get_or_insert(at);
            self.samples += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::excuse::{Excuses, StallScope};
    use crate::check::liveness::Unchecked;

    const SECOND_US: u64 = 1_000_000;

    #[derive(PartialEq)]
    enum FaultModel {
        Crash,
        Byzantine,
    }

    /// Samples a healthy cluster each second, after `edit_sample`. Returns the first violated property and its second.
    fn first_violation(fault_model: FaultModel, edit_sample: impl Fn(u64, &mut Sample)) -> Option<(String, u64)> {
        let sample = |second: u64| {
            let voter = VoterSample {
                node: NodeId(1),
                applied: LogIndex(second),
                next_expiry: None,
                is_vote_missing: false,
                is_ready: true,
                oldest_call: None,
            };
            let mut sample = Sample {
                at: Time(second * SECOND_US),
                wall: WallTime(second * SECOND_US),
                time: TimeSample::default(),
                committed: LogIndex(second),
                members: Membership::from_voters((1..=4).map(NodeId).collect()),
                voters: vec![voter],
                oldest_request: None,
                backlog: 0,
                changes: Vec::new(),
                term: Some(Term(1)),
                stall_risks: Vec::new(),
            };
            edit_sample(second, &mut sample);
            sample
        };

        let guarantees = Guarantees {
            within: TimeDelta(10 * SECOND_US),
            response: TimeDelta(12 * SECOND_US),
            is_byzantine: fault_model == FaultModel::Byzantine,
            block_requests: 2,
            block_time: TimeDelta(SECOND_US),
            terms: 4,
        };
        let mut checks = RecoveryChecks::new(guarantees, &sample(1), Names::NONE);
        let mut excuses = Excuses::default();
        let violation = (1..40).find_map(|second| {
            let sample = sample(second);
            excuses.observe(sample.at, sample.committed, sample.term, &sample.stall_risks);
            let violations = checks.observe(sample);
            violations.into_iter().rfind(|violation| excuses.explain(violation, guarantees.response).is_none())
        })?;
        Some((violation.property, violation.at.0 / SECOND_US))
    }

    fn request_removal(sample: &mut Sample, receiver: u64) {
        let change = MembershipChange { remove: vec![NodeId(4)], ..MembershipChange::default() };
        sample.changes.push((NodeId(receiver as u32), change));
    }

    #[test]
    fn request_deadline_excludes_time_under_faults() {
        let violation =
            first_violation(FaultModel::Crash, |_, sample| sample.oldest_request = Some((Time(0), ClientId(1))));
        assert_eq!(violation, Some((REQUESTS_COMPLETE.into(), 14)));
    }

    /// A request is pending in the driver of n1, and is due in second 14.
    #[test]
    fn excuse_covers_only_its_own_stall() {
        let first_failure = |scope, last_second, edit_sample: fn(u64, &mut Sample)| {
            let violation = first_violation(FaultModel::Crash, |second, sample| {
                sample.voters[0].oldest_call = Some(Time(0));
                if second <= last_second {
                    sample.stall_risks.push(StallRisk { reason: Unchecked::SlowRepair, scope });
                }
                edit_sample(second, sample);
            });
            violation.map(|(_, second)| second)
        };
        for scope in [StallScope::Elections, StallScope::Commits, StallScope::Node(NodeId(2)), StallScope::Clients] {
            assert_eq!(first_failure(scope, 99, |_, _| {}), Some(14), "{scope:?}");
        }
        assert_eq!(first_failure(StallScope::Elections, 99, |second, sample| sample.term = Some(Term(second))), None);
        assert_eq!(first_failure(StallScope::Commits, 99, |_, sample| sample.committed = LogIndex(1)), None);
        assert_eq!(first_failure(StallScope::Node(NodeId(1)), 99, |_, _| {}), None);
        assert_eq!(first_failure(StallScope::Node(NodeId(1)), 5, |_, _| {}), Some(18), "the excuse ends");
    }

    #[test]
    fn backlog_extends_deadline_only_while_it_commits() {
        for (backlog, last_commit, deadline) in [(1, 99, 14), (10, 99, 19), (10, 5, 16), (10, 1, 14)] {
            let violation = first_violation(FaultModel::Byzantine, |second, sample| {
                sample.oldest_request = Some((Time(0), ClientId(1)));
                sample.backlog = backlog;
                sample.committed = LogIndex(second.min(last_commit));
            });
            assert_eq!(violation, Some((REQUESTS_COMPLETE.into(), deadline)), "{backlog}, {last_commit}");
        }
    }

    #[test]
    fn expiry_deadline_counts_from_due_time() {
        let overdue_violation = first_violation(FaultModel::Crash, |_, sample| {
            sample.voters[0].next_expiry = Some(WallTime(5 * SECOND_US))
        });
        assert_eq!(overdue_violation, Some((KEYS_EXPIRE.into(), 16)));
        assert_eq!(
            first_violation(FaultModel::Crash, |_, sample| sample.voters[0].next_expiry = Some(sample.wall)),
            None
        );
    }

    /// Log time stands an hour ahead of the agreed time, and a key has 8 s to live.
    #[test]
    fn expiry_is_due_by_elapsed_time() {
        for (slowest_rate_ppm, deadline) in [(1_000_000, 22), (500_000, 32)] {
            let violation = first_violation(FaultModel::Crash, |_, sample| {
                let committed = WallTime(3_600 * SECOND_US);
                sample.time = TimeSample { committed, tolerance: TimeDelta(SECOND_US), slowest_rate_ppm };
                sample.voters[0].next_expiry = Some(committed + TimeDelta(8 * SECOND_US));
            });
            assert_eq!(violation, Some((KEYS_EXPIRE.into(), deadline)));
        }
    }

    #[test]
    fn voter_must_vote_and_apply() {
        let absence_violation = Some((VOTERS_VOTE.into(), 13));
        assert_eq!(
            first_violation(FaultModel::Crash, |_, sample| sample.voters[0].is_vote_missing = true),
            absence_violation
        );
        assert_eq!(
            first_violation(FaultModel::Crash, |_, sample| sample.voters[0].applied = LogIndex(0)),
            absence_violation
        );
        assert_eq!(
            first_violation(FaultModel::Crash, |second, sample| sample.voters[0].is_vote_missing = second % 9 > 0),
            None
        );
    }

    #[test]
    fn term_changes_must_become_rarer() {
        let periodic_violation =
            first_violation(FaultModel::Crash, |second, sample| sample.term = Some(Term(second / 5)));
        assert_eq!(periodic_violation, Some((TERMS_SETTLE.into(), 35)));
        assert_eq!(
            first_violation(FaultModel::Crash, |second, sample| sample.term = Some(Term(second.ilog2().into()))),
            None
        );
    }

    #[test]
    fn rare_commits_require_no_vote() {
        let violation = first_violation(FaultModel::Crash, |second, sample| {
            sample.committed = LogIndex(second / 12);
            sample.voters[0].is_vote_missing = true;
        });
        assert_eq!(violation, None);
    }

    #[test]
    fn change_is_due_after_enough_requests() {
        assert_eq!(
            first_violation(FaultModel::Crash, |_, sample| request_removal(sample, 1)),
            Some((CHANGES_FINISH.into(), 14))
        );
        assert_eq!(first_violation(FaultModel::Byzantine, |_, sample| request_removal(sample, 1)), None);
        let at_two_voters =
            first_violation(FaultModel::Byzantine, |second, sample| request_removal(sample, 1 + second % 2));
        assert_eq!(at_two_voters, Some((CHANGES_FINISH.into(), 13)));
    }

    #[test]
    fn change_finishes_after_joint_configuration() {
        let violation_with_outgoing = |outgoing: &[NodeId]| {
            first_violation(FaultModel::Crash, |second, sample| {
                if second < 8 {
                    request_removal(sample, 1);
                } else {
                    sample.members.voters.pop();
                    sample.members.outgoing = outgoing.to_vec();
                }
            })
        };
        assert_eq!(violation_with_outgoing(&[]), None);
        assert_eq!(violation_with_outgoing(&[NodeId(4)]), Some((CHANGES_FINISH.into(), 19)));
    }
}
