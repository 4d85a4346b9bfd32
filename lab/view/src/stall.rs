//! Why a stalled cluster cannot commit.
//!
//! A decision needs a quorum of connected voters. If there is none, this module lists the voters that cannot take part,
//! with the reason. `members` determines the voters.

use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::{ByzantineQuorum, Majority, QuorumSystem as _};
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{NodeId, TimeDelta};
use quorumscope_lab::state::{Liveness, NodeView};

use crate::View;
use crate::text::text;

/// A disk counts as hung if it completes none of its pending writes for this long.
const DISK_HANG_THRESHOLD: TimeDelta = TimeDelta::from_secs(1);

/// Why a node cannot join a quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Obstacle {
    Down,
    Halted,
    Paused,
    NewDisk,
    DiskHangs,
    CutOff,
    NewerLog,
    NoVote,
}

const OBSTACLE_TEMPLATES: [(Obstacle, &str); 8] = [
    (Obstacle::Down, " Down: {nodes}."),
    (Obstacle::Halted, " Halted: {nodes}."),
    (Obstacle::Paused, " Paused: {nodes}."),
    (Obstacle::NewDisk, " New disk, so no vote: {nodes}."),
    (Obstacle::DiskHangs, " Disk stalled: {nodes}."),
    (Obstacle::CutOff, " Cut off from {with}: {nodes}."),
    (Obstacle::NewerLog, " Log newer than {with}'s, so votes only for others: {nodes}."),
    (Obstacle::NoVote, " Running, but not a voter: {nodes}."),
];

impl View {
    /// Explains a missing quorum: how many voters are needed, and why the others are unavailable. Returns `None` if a
    /// quorum is available.
    #[must_use]
    pub fn explain_stall(&self) -> Option<String> {
        let members = self.members();
        let voters = small_sort::distinct(members.voters.iter().chain(&members.outgoing).copied());
        let available_voters =
            |peer: NodeId| voters.iter().copied().filter(move |voter| self.find_obstacle(peer, *voter).is_none());
        let has_quorum = |peer: NodeId| self.is_quorum(&members, &|voter| self.find_obstacle(peer, voter).is_none());
        if voters.iter().any(|voter| has_quorum(*voter)) {
            return None;
        }

        // Report from the perspective of the voter that is closest to a quorum.
        let best_connected_voter = voters.iter().rev().max_by_key(|voter| available_voters(**voter).count())?;
        let available_count = available_voters(*best_connected_voter).count();
        let needed = self.quorum_size(&members);

        let mut text = if members.is_joint() {
            text!(
                "A decision needs a majority of {new} and a majority of {old}, but too few are available.",
                new = self.names.list(&members.voters),
                old = self.names.list(&members.outgoing)
            )
        } else {
            text!(
                "A decision needs {needed} of {all} voters, and {have} can take part.",
                needed,
                all = voters.len(),
                have = available_count
            )
        };

        let mut unavailable: Vec<(NodeId, Obstacle)> = Vec::new();
        for voter in &voters {
            if let Some(obstacle) = self.find_obstacle(*best_connected_voter, *voter) {
                unavailable.push((*voter, obstacle));
            }
        }
        for (id, node) in &self.nodes {
            if node.liveness == Liveness::Up && !voters.contains(id) {
                unavailable.push((*id, Obstacle::NoVote));
            }
        }
        for (reason, template) in OBSTACLE_TEMPLATES {
            let affected: Vec<NodeId> =
                unavailable.iter().filter(|(_, obstacle)| *obstacle == reason).map(|(node, _)| *node).collect();
            if !affected.is_empty() {
                let with = self.names.node(*best_connected_voter);
                text.push_str(&text!(template, nodes = self.names.list(&affected), with));
            }
        }
        Some(text)
    }

    /// The running members that cannot exchange messages with a quorum.
    pub(crate) fn nodes_without_quorum(&self) -> Vec<NodeId> {
        let members = self.members();
        let mut nodes = Vec::new();
        for (id, node) in &self.nodes {
            let is_reachable = |voter| matches!(self.find_obstacle(*id, voter), None | Some(Obstacle::NewerLog));
            if node.liveness == Liveness::Up && members.contains(*id) && !self.is_quorum(&members, &is_reachable) {
                nodes.push(*id);
            }
        }
        nodes
    }

    /// The number of the voters of `members` that form a quorum. In a joint configuration it counts the new ones.
    pub(crate) fn quorum_size(&self, members: &Membership) -> u32 {
        if self.is_bft() {
            ByzantineQuorum::new(&members.voters, false).needed()
        } else {
            Majority::new(members, false).needed()
        }
    }

    fn is_quorum(&self, members: &Membership, takes_part: &dyn Fn(NodeId) -> bool) -> bool {
        if !self.is_bft() {
            return Majority::new(members, false).is_quorum(takes_part);
        }
        let participants = members.voters.iter().copied().filter(|voter| takes_part(*voter));
        ByzantineQuorum::new(&members.voters, false).is_quorum(participants)
    }

    /// Why `voter` cannot form a quorum together with `peer`, if there is an obstacle.
    fn find_obstacle(&self, peer: NodeId, voter: NodeId) -> Option<Obstacle> {
        let Some(voter_view) = self.nodes.get(&voter) else { return Some(Obstacle::Down) };
        let Some(peer_view) = self.nodes.get(&peer) else { return Some(Obstacle::Down) };
        let is_cut = |from, to| self.cut.contains(&(Endpoint::Node(from), Endpoint::Node(to)));
        let rejects_log = self.presentation().rejects_log;
        match voter_view.liveness {
            Liveness::Down | Liveness::Crashed => Some(Obstacle::Down),
            Liveness::Halted => Some(Obstacle::Halted),
            Liveness::Paused => Some(Obstacle::Paused),
            Liveness::Up if self.is_abstaining(voter_view) => Some(Obstacle::NewDisk),
            Liveness::Up if self.is_disk_hung(voter_view) => Some(Obstacle::DiskHangs),
            // An unavailable node counts as cut off from every voter.
            Liveness::Up | Liveness::Unknown
                if !matches!(peer_view.liveness, Liveness::Up | Liveness::Unknown)
                    || self.is_abstaining(peer_view)
                    || self.is_disk_hung(peer_view) =>
            {
                Some(Obstacle::CutOff)
            }
            Liveness::Up | Liveness::Unknown if is_cut(peer, voter) || is_cut(voter, peer) => Some(Obstacle::CutOff),
            Liveness::Up if !self.is_leader(peer_view) && rejects_log(voter_view, peer_view) => {
                Some(Obstacle::NewerLog)
            }
            // Nothing shows that a node which does not report is unavailable.
            Liveness::Up | Liveness::Unknown => None,
        }
    }

    /// Whether a node's disk hangs, which blocks its votes and acknowledgements.
    fn is_disk_hung(&self, node: &NodeView) -> bool {
        node.writing_since.is_some_and(|since| self.at.0.saturating_sub(since.0) > DISK_HANG_THRESHOLD.0)
    }
}

#[cfg(test)]
mod tests {
    use crate::View;
    use quorumscope_core::types::Time;
    use quorumscope_lab::scenario::{Run, Scenario};

    /// Runs a cluster with these steps, and explains a missing quorum at the end.
    fn explain_stall(protocol: &str, nodes: u32, steps: &str) -> Option<String> {
        let toml =
            format!("name = \"lacks\"\nprotocol = \"{protocol}\"\nnodes = {nodes}\nseed = 1\nuntil = \"9s\"\n{steps}");
        let mut run = Run::new(&Scenario::from_toml(&toml).expect("it is a scenario")).expect("it can run");
        run.run_until(Time(9_000_000));
        View::of(run.simulation()).explain_stall()
    }

    #[test]
    fn missing_quorum_names_unavailable_voters_and_reasons() {
        assert_eq!(explain_stall("raft", 3, "[[step]]\nat = \"2s\"\ncrash = \"n1\"\n"), None);

        let two_crashed = explain_stall("raft", 3, "[[step]]\nat = \"2s\"\ncrash = [\"n1\", \"n3\"]\n");
        assert_eq!(two_crashed.as_deref(), Some("A decision needs 2 of 3 voters, and 1 can take part. Down: n1, n3."));

        let lost_disk_steps = "[[step]]\nat = \"2s\"\ncrash = \"n1\"\n[[step]]\nat = \"3s\"\nlose-disk = \"n1\"\n\
                     [[step]]\nat = \"4s\"\nrestart = \"n1\"\n[[step]]\nat = \"5s\"\ncrash = \"n2\"\n";
        let text = explain_stall("raft", 3, lost_disk_steps).expect("n3 is alone");
        assert!(text.contains(" Down: n2.") && text.contains(" New disk, so no vote: n1."), "{text}");

        let partition_steps = "[[step]]\nat = \"2s\"\npartition = [[\"n1\"], [\"n2\"], [\"n3\"]]\n";
        let text = explain_stall("raft", 3, partition_steps).expect("each is alone");
        assert!(text.ends_with(" Cut off from n1: n2, n3."), "{text}");

        let hung_disk_steps = "[[client]]\nid = \"c1\"\noperations = 1000\n[[step]]\nat = \"2s\"\ndisk = { node = \"n1\", latency = \"60s\" }\n\
                    [[step]]\nat = \"2s\"\ndisk = { node = \"n3\", latency = \"60s\" }\n";
        let text = explain_stall("raft", 3, hung_disk_steps).expect("n2 alone can write");
        assert_eq!(text, "A decision needs 2 of 3 voters, and 1 can take part. Disk stalled: n1, n3.");
    }

    #[test]
    fn byzantine_protocols_need_three_of_four() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            assert_eq!(explain_stall(protocol, 4, "[[step]]\nat = \"2s\"\ncrash = \"n4\"\n"), None, "{protocol}");
            let text = explain_stall(protocol, 4, "[[step]]\nat = \"2s\"\ncrash = [\"n3\", \"n4\"]\n");
            let expected = "A decision needs 3 of 4 voters, and 2 can take part. Down: n3, n4.";
            assert_eq!(text.as_deref(), Some(expected), "{protocol}");
        }
    }
}
