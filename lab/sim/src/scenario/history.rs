//! Turns a history of Raft's leaders into a scenario that starts from empty logs.
//!
//! The steps are found by running the simulator: they time out the candidate, send it the commands, and cut each
//! follower's link once its log is as the history says. A leader sends one entry at a time, so a cut can end the
//! replication at any index. Each leader but the last then crashes and restarts, after which it sends nothing.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Command, Direction, Endpoint};
use quorumscope_core::types::{NodeId, Term, TimeDelta};

use super::{Expect, Fact, Run, Scenario, Selector, When};
use crate::log_judge::Leadership;

/// No election timer expires before `until`, which also limits the length of a history.
const SETTINGS: &str = r#"
protocol = "raft"
nodes = 1
until = "60s"
disk = "1ms"
open_sessions = true
network.latency = "10ms"
client = [{ attempts = 1 }]
expect = [{ always = true, invariant = "any" }]

[protocol-config]
election_timeout = "100s"
heartbeat = "100ms"
pre_vote = false
check_quorum = false
leader_no_op = false
max_entries_per_append = 1
max_entries_in_flight = 1
"#;

/// The time between two looks at the nodes. It is longer than a sync and shorter than the latency, so a link can be cut
/// before the next message arrives.
const POLL_INTERVAL: TimeDelta = TimeDelta::from_millis(5);

/// The time in which the last replies of a term reach its leader.
const SETTLE_TIME: TimeDelta = TimeDelta::from_millis(30);

/// The most steps of a scenario. Each term takes at least one, even if it has no leader.
const MAX_STEPS: usize = 2_000;

impl Scenario {
    /// The name of each scenario that [`from_leaderships`](Self::from_leaderships) returns.
    pub const HISTORY_NAME: &str = "A history of the logs";

    /// Returns a Raft scenario in which the voters `nodes` go through `leaderships`. The last leader still leads at the
    /// end.
    ///
    /// Returns `None` if the simulator does not reproduce the leaderships within 2,000 steps and 60 s of virtual time.
    #[must_use]
    pub fn from_leaderships(nodes: &[NodeId], leaderships: &[Leadership]) -> Option<Self> {
        let mut scenario = Self::from_toml(SETTINGS).ok()?;
        scenario.name = Self::HISTORY_NAME.into();
        scenario.nodes = nodes.to_vec();
        scenario.voters = nodes.to_vec();
        let mut builder = ScenarioBuilder { run: Run::new(&scenario).ok()?, nodes, written_values: 0 };
        builder.run.set_recording(false);

        builder.wait(POLL_INTERVAL)?;
        for leadership in leaderships {
            builder.depose_leader()?;
            builder.elect(leadership)?;
            builder.replicate(leadership)?;
        }

        let mut scenario = builder.run.scenario().clone();
        scenario.until = builder.run.simulation().now() + SETTLE_TIME;
        if let Some(last) = leaderships.last() {
            let facts = vec![Fact::Leader(Selector::Node(last.leader))];
            scenario.expect.push(Expect { when: When::At(scenario.until), facts });
        }
        Some(scenario)
    }
}

/// Adds steps to a run. Each method returns `None` if the run has reached a limit.
struct ScenarioBuilder<'a> {
    run: Run,
    nodes: &'a [NodeId],
    /// The number of commands so far. Each writes another value.
    written_values: u32,
}

impl ScenarioBuilder<'_> {
    fn depose_leader(&mut self) -> Option<()> {
        if let Some(leader) = self.run.leader() {
            self.execute(Command::Crash(leader))?;
            self.wait(POLL_INTERVAL)?;
            self.execute(Command::Restart(leader))?;
            self.wait(POLL_INTERVAL)?;
        }
        Some(())
    }

    fn elect(&mut self, leadership: &Leadership) -> Option<()> {
        // A candidate that nobody hears reaches the preceding term.
        let current_term = self.run.simulation().node(leadership.leader)?.status.term;
        let skipped_terms = leadership.term.0.checked_sub(current_term.0 + 1)?;
        if skipped_terms > 0 {
            self.isolate(&[leadership.leader])?;
        }
        for _ in 0..skipped_terms {
            self.execute(Command::Timeout(leadership.leader))?;
            self.wait(POLL_INTERVAL)?;
            // The only voter of a cluster wins even these elections.
            self.depose_leader()?;
        }

        let mut participants = leadership.voters.clone();
        participants.extend(leadership.replicated.iter().map(|(follower, _)| *follower));
        self.isolate(&participants)?;
        self.execute(Command::Timeout(leadership.leader))?;
        while self.run.leader() != Some(leadership.leader) {
            self.wait(POLL_INTERVAL)?;
        }
        Some(())
    }

    fn replicate(&mut self, leadership: &Leadership) -> Option<()> {
        let mut participants = vec![leadership.leader];
        participants.extend(leadership.replicated.iter().map(|(follower, _)| *follower));
        self.isolate(&participants)?;

        let mut leader_log = self.stored_log(leadership.leader)?;
        for _ in 0..leadership.appended {
            self.written_values += 1;
            let operation = Operation::Set { key: "x".into(), value: self.written_values.to_string() };
            self.execute(Command::Propose {
                to: Some(leadership.leader),
                operation: AnyCommand::Kv(operation).encode(),
            })?;
            leader_log.push(leadership.term);
        }

        let mut lagging = leadership.replicated.clone();
        while !lagging.is_empty() || self.stored_log(leadership.leader)? != leader_log {
            self.wait(POLL_INTERVAL)?;
            for (follower, length) in core::mem::take(&mut lagging) {
                if self.stored_log(follower)? != leader_log.get(..length)? {
                    lagging.push((follower, length));
                } else if length < leader_log.len() {
                    // The follower's reply still arrives, so the leader can commit.
                    let link = Direction { from: Endpoint::Node(leadership.leader), to: Endpoint::Node(follower) };
                    self.execute(Command::Cut(link))?;
                }
            }
        }
        self.wait(SETTLE_TIME)
    }

    /// Lets the nodes in `group` reach each other, and no other node. This heals all earlier cuts.
    fn isolate(&mut self, group: &[NodeId]) -> Option<()> {
        let mut inside = self.nodes.to_vec();
        inside.retain(|node| group.contains(node));
        let mut outside = self.nodes.to_vec();
        outside.retain(|node| !group.contains(node));
        self.execute(if outside.is_empty() { Command::Heal } else { Command::Partition(vec![inside, outside]) })
    }

    fn stored_log(&self, node: NodeId) -> Option<Vec<Term>> {
        Some(self.run.simulation().node(node)?.stored.iter().map(|entry| entry.term).collect())
    }

    fn execute(&mut self, command: Command) -> Option<()> {
        if self.run.steps_done() >= MAX_STEPS {
            return None;
        }
        self.run.command(command).ok()
    }

    fn wait(&mut self, duration: TimeDelta) -> Option<()> {
        let until = self.run.simulation().now() + duration;
        if until >= self.run.until() {
            return None;
        }
        self.run.run_until(until);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::rng::Rng;
    use quorumscope_core::types::{LogIndex, Time};

    use super::*;
    use crate::log_judge::{self, History, NodeLog, Verdict};
    use crate::scenario::ProtocolName;
    use crate::scenario::profile::{FaultPlan, SHORTEST_RUN, generate};
    use crate::sweep;

    fn new_nodes(logs: &[&[u64]]) -> Vec<NodeLog> {
        let mut nodes = Vec::new();
        for (id, log) in (1..).zip(logs) {
            nodes.push(NodeLog { node: NodeId(id), log: log.iter().copied().map(Term).collect(), current_term: None });
        }
        nodes
    }

    fn history_of(nodes: &[NodeLog], committed: LogIndex) -> Option<History> {
        match log_judge::judge(nodes, committed) {
            Verdict::Possible(history) => Some(history),
            Verdict::Impossible(_) | Verdict::Undecided(_) => None,
        }
    }

    /// Returns each node's log on disk.
    fn stored_logs(run: &Run) -> Vec<NodeLog> {
        let mut nodes = Vec::new();
        for &node in &run.scenario().nodes {
            let log = run.simulation().node(node).unwrap().stored.iter().map(|entry| entry.term).collect();
            nodes.push(NodeLog { node, log, current_term: None });
        }
        nodes
    }

    /// Runs the scenario of `leaderships` from its text, as a user would.
    fn play(nodes: &[NodeLog], leaderships: &[Leadership]) -> Run {
        let ids: Vec<NodeId> = nodes.iter().map(|node| node.node).collect();
        let offered =
            Scenario::from_leaderships(&ids, leaderships).unwrap_or_else(|| panic!("no scenario for {leaderships:?}"));
        let scenario = Scenario::from_toml(&offered.to_toml()).unwrap();
        assert!(scenario.node_overrides.is_empty() && scenario.rules_off.is_empty());
        let mut run = Run::new(&scenario).unwrap();
        run.set_recording(false);
        run.run_to_end();
        assert!(run.succeeded(), "{leaderships:?}: {:?} {:?}", run.error(), run.expectations());
        run
    }

    /// Returns logs that satisfy Log Matching: each term continues a random earlier log.
    fn random_logs(rng: &mut Rng, node_count: u32) -> Vec<NodeLog> {
        let mut logs: Vec<Vec<Term>> = vec![Vec::new()];
        let mut choose = |count: usize| rng.below(count as u64) as usize;
        for term in 1..=6 {
            let mut log = logs[choose(logs.len())].clone();
            for _ in 0..choose(3) {
                log.push(Term(term));
                logs.push(log.clone());
            }
        }
        let new_node = |id| NodeLog { node: NodeId(id), log: logs[choose(logs.len())].clone(), current_term: None };
        (1..=node_count).map(new_node).collect()
    }

    #[test]
    fn offered_run_ends_in_the_given_logs() {
        for seed in sweep::long::seeds(0..1_000) {
            let mut rng = Rng::new(seed, 0);
            let (nodes, history) = loop {
                let nodes = random_logs(&mut rng, 1 + (seed % 7) as u32);
                if let Some(history) = history_of(&nodes, LogIndex::ZERO) {
                    break (nodes, history);
                }
            };
            assert_eq!(stored_logs(&play(&nodes, &history.leaderships)), nodes, "seed {seed}");
        }
    }

    /// In Figure 8 (e), index 2 is committed together with the entry of term 4.
    #[test]
    fn offered_run_commits_the_given_index() {
        let nodes = new_nodes(&[&[1, 2, 4], &[1, 2, 4], &[1, 2, 4], &[1], &[1, 3]]);
        let run = play(&nodes, &history_of(&nodes, LogIndex(2)).unwrap().leaderships);
        assert_eq!(stored_logs(&run), nodes);
        assert_eq!(run.simulation().node(run.leader().unwrap()).unwrap().commit, LogIndex(3));
    }

    #[test]
    fn offered_runs_elect_each_winner_and_lose_each_entry() {
        let nodes = new_nodes(&[&[1, 2, 2, 4], &[1, 2, 2, 4], &[1, 2, 5], &[1, 3], &[1]]);
        let history = history_of(&nodes, LogIndex::ZERO).unwrap();

        let mut winners = Vec::new();
        for candidate in log_judge::candidates(&nodes, &[]) {
            if let Some(leaderships) = candidate.leaderships(&nodes, &history) {
                let run = play(&nodes, &leaderships);
                assert_eq!(stored_logs(&run), nodes);
                for voter in candidate.voters {
                    assert_eq!(run.simulation().node(voter).unwrap().status.voted_for, Some(candidate.node));
                }
                winners.extend(run.leader());
            }
        }
        assert_eq!(winners, [1, 2, 3].map(NodeId));

        let losses = log_judge::losses(&nodes);
        assert_eq!(losses.len(), 5);
        for loss in losses {
            for node in stored_logs(&play(&nodes, &loss.leaderships(&nodes, &history))) {
                assert_ne!(node.log.get(loss.first.0 as usize - 1), Some(&loss.term), "{loss:?}");
            }
        }
    }

    #[test]
    fn history_with_too_many_terms_has_no_scenario() {
        let nodes = new_nodes(&[&[5_000]]);
        let history = history_of(&nodes, LogIndex::ZERO).unwrap();
        assert_eq!(Scenario::from_leaderships(&[NodeId(1)], &history.leaderships), None);
    }

    /// Takes 100 states of the disks from each run, during its faults.
    #[test]
    fn generated_states_are_never_impossible() {
        let plan = FaultPlan { drop_ppm: 100_000, crashes: 12, partitions: 6, timeouts: 12, ..FaultPlan::default() };
        let mut diverged_states = 0;
        for seed in sweep::long::seeds(0..100) {
            let node_count = [5, 3, 7, 4][(seed % 4) as usize];
            let mut run = Run::new(&generate(ProtocolName::Raft, node_count, seed, &plan, SHORTEST_RUN, &[])).unwrap();
            run.set_recording(false);
            for sample in 1..=100 {
                run.run_until(Time(sample * 180_000));
                let nodes = stored_logs(&run);
                let commit_of = |node: &NodeLog| run.simulation().node(node.node).unwrap().commit;
                let committed = nodes.iter().map(commit_of).max().unwrap();
                let verdict = log_judge::judge(&nodes, committed);
                assert!(!matches!(verdict, Verdict::Impossible(_)), "seed {seed}, sample {sample}: {verdict:?}");

                let longest = nodes.iter().map(|node| &node.log).max_by_key(|log| log.len()).unwrap();
                diverged_states += u32::from(nodes.iter().any(|node| !longest.starts_with(&node.log)));
            }
        }
        assert!(diverged_states > 0 || !sweep::long::is_complete(), "no run has conflicting entries");
    }
}
