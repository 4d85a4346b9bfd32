//! Tests that the host's policy keeps a class's cluster live while phones lock and wake at random.
//!
//! The laboratory runs the nodes and its checkers, and `quorumscope_tabs::policy` makes the membership changes.

use quorumscope_core::membership::Membership;
use quorumscope_core::protocol::Role;
use quorumscope_core::record::Command;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, NodeId, Time, TimeDelta};
use quorumscope_lab::check::linearizable::{self, Verdict};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_tabs::policy::{self, Mode, NodeHealth, PolicyAction};

const VOTER_SEATS: usize = 5;
const PHONES: u32 = 8;
const TICK: TimeDelta = TimeDelta::from_millis(500);

/// The host considers a phone awake for this long after its last response.
const SILENCE_TIMEOUT: TimeDelta = TimeDelta::from_millis(3_500);

/// A node counts as caught up if its commit index is at most this far behind.
const MAX_LAG_ENTRIES: u64 = 256;

/// The step budget of the linearizability checker.
const CHECKER_STEP_BUDGET: u64 = 1_000_000;

/// Commits must resume within this many ticks after the voters wake up.
const RESUME_TICKS: u32 = 80;

struct Classroom {
    run: Run,
    rng: Rng,
    now: Time,
    /// Indexed by node, starting at n1.
    health: Vec<NodeHealth>,
    /// The configuration that each node had when it was last awake.
    members: Vec<Membership>,
    swaps: u32,
}

impl Classroom {
    fn new(seed: u64) -> Self {
        let toml = format!(
            "protocol = 'raft'\nnodes = {}\nvoters = 1\nseed = {seed}\nuntil = '600s'\n[protocol-config]\nprofile = 'wan'\n\
             [[client]]\nid = 'c1'\noperations = 1000\nkeys = 2\nthink = ['1s', '2s']",
            PHONES + 1
        );
        let mut run = Run::new(&Scenario::from_toml(&toml).unwrap()).unwrap();
        run.set_recording(false);
        let health: Vec<NodeHealth> = (1..=PHONES + 1)
            .map(|id| NodeHealth { node: NodeId(id), is_native: id == 1, ..NodeHealth::default() })
            .collect();
        Self {
            run,
            rng: Rng::new(seed, 35),
            now: Time(0),
            members: vec![Membership::default(); health.len()],
            health,
            swaps: 0,
        }
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.run.simulation().node(node).is_some_and(|state| state.members.is_some())
    }

    fn highest_commit_index(&self) -> LogIndex {
        self.health
            .iter()
            .filter_map(|health| self.run.simulation().node(health.node))
            .map(|state| state.commit)
            .max()
            .unwrap()
    }

    /// A phone locks or wakes about every four seconds, and now and then the presenter rotates a seat.
    fn inject_random_event(&mut self) {
        let index = 1 + self.rng.below(PHONES.into()) as usize;
        let node = self.health[index].node;
        match self.rng.below(40) {
            0..5 if self.is_up(node) => self.run.command(Command::Crash(node)).unwrap(),
            0..3 => self.run.command(Command::Restart(node)).unwrap(),
            5 => self.health[index].is_demotion_requested = true,
            _ => {}
        }
    }

    fn tick(&mut self) {
        self.now = self.now + TICK;
        self.run.run_until(self.now);
        if let Some(leader) = self.update_health() {
            self.apply_policy(leader);
        }
    }

    /// Updates the host's view of each node. Returns the leader of the highest term, if there is one.
    fn update_health(&mut self) -> Option<NodeId> {
        let commit = self.highest_commit_index();
        let mut leader = None;
        for (health, last_members) in self.health.iter_mut().zip(&mut self.members) {
            let state = self.run.simulation().node(health.node).unwrap();
            health.silent_for =
                if state.members.is_some() { TimeDelta(0) } else { TimeDelta(health.silent_for.0 + TICK.0) };
            health.is_responsive = health.silent_for < SILENCE_TIMEOUT;
            if let Some(members) = state.members {
                health.is_caught_up = state.commit.0 > 0 && state.commit.0 + MAX_LAG_ENTRIES >= commit.0;
                last_members.clone_from(members);
                if state.status.role == Role::Leader {
                    leader = leader.max(Some((state.status.term, health.node)));
                }
            }
        }
        leader.map(|(_term, node)| node)
    }

    /// Carries out the policy's next action.
    fn apply_policy(&mut self, leader: NodeId) {
        let members = &self.members[leader.0 as usize - 1];
        for health in &mut self.health {
            health.is_demotion_requested &= members.voters.contains(&health.node);
        }
        match policy::next_action(Mode::Class { seats: VOTER_SEATS }, members, &self.health, false) {
            Some(PolicyAction::GrantVotingRights(tabs)) => {
                for tab in tabs.iter() {
                    self.health[tab.0 as usize - 1].may_vote = true;
                }
            }
            Some(PolicyAction::Change(change)) => {
                let voters = members.with_change(&change).unwrap().voters;
                let is_host_alone = voters == [NodeId(1)];
                let are_all_seats_phones = voters.len() == VOTER_SEATS && !voters.contains(&NodeId(1));
                assert!(is_host_alone || are_all_seats_phones, "{voters:?}");
                self.swaps += change.demote.len() as u32;
                self.run.command(Command::Reconfigure { node: leader, change }).unwrap();
            }
            None => {}
        }
    }

    /// Wakes each node that holds a seat in some node's log, and no learner. Returns whether a new entry commits.
    fn wake_voters_and_await_commit(&mut self) -> bool {
        let highest_stored = self
            .health
            .iter()
            .filter_map(|health| self.run.simulation().node(health.node)?.stored.last().map(|entry| entry.index))
            .max();
        for _ in 0..RESUME_TICKS {
            let is_voter = |node: NodeId| self.members.iter().any(|members| members.is_voter(node));
            let nodes = self.health.iter().map(|health| health.node);
            let sleeping_voters: Vec<_> = nodes.filter(|node| is_voter(*node) && !self.is_up(*node)).collect();
            for voter in sleeping_voters {
                self.run.command(Command::Restart(voter)).unwrap();
            }
            self.tick();
            if Some(self.highest_commit_index()) > highest_stored {
                return true;
            }
        }
        false
    }
}

/// The checkers pass in a thousand simulated classes, and commits resume when the sleeping voters wake up.
#[test]
#[ignore = "slow without optimisation"]
fn simulated_classrooms_stay_safe_and_recover() {
    let mut swaps = 0;
    let mut outages = 0;
    for seed in crate::sweep::long::seeds(0..1_000) {
        let mut classroom = Classroom::new(seed);
        for _ in 0..2 {
            for _ in 0..100 {
                classroom.inject_random_event();
                classroom.tick();
            }
            if classroom.run.leader().is_none() {
                outages += 1;
            }
            assert!(classroom.wake_voters_and_await_commit(), "seed {seed}: nothing commits after {:?}", classroom.now);
        }

        assert_eq!(classroom.run.simulation().violations(), [], "seed {seed}");
        let history = classroom.run.simulation().history();
        let verdict = linearizable::check(history, CHECKER_STEP_BUDGET);
        assert!(matches!(verdict, Verdict::Linearizable), "seed {seed}: {verdict:?}");
        swaps += classroom.swaps;
    }
    println!("{swaps} swaps, {outages} stops");
    assert!(swaps > 0 && outages > 0, "no class had a swap, or none stopped");
}
