//! What does a cluster that stands still lack?
//!
//! A decision takes a quorum of voters that hear each other. Where no such quorum
//! is there, this says who cannot take part, and why: nobody is elected then, and
//! nothing is committed, however long one waits. Read `members` for who votes.

use quorumscope_core::few;
use quorumscope_core::quorum::{Byzantine, Majority, QuorumSystem as _};
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{NodeId, Span};

use super::words::{fill, lack as words, list};
use crate::view::{Liveness, NodeView, View};

/// A disk that has made nothing durable for so long, while writes wait, is said to hang.
const HANGS_AFTER: Span = Span::from_secs(1);

impl View {
    /// Why nothing can be decided: how many voters it takes, and what keeps the others away. `None` where enough of them
    /// can take part.
    #[must_use]
    pub fn lacks(&self) -> Option<String> {
        let members = self.members();
        let voters = few::distinct(members.voters.iter().chain(&members.outgoing).copied());
        let byzantine = self.may_lie().then(|| Byzantine::of(&members.voters, false));
        let majority = Majority::of(&members, false);
        let part = |with: NodeId| voters.iter().copied().filter(move |voter| self.obstacle(with, *voter).is_none());
        let enough = |with: NodeId| match &byzantine {
            Some(quorum) => quorum.is_quorum(part(with)),
            None => majority.is_quorum(|voter| self.obstacle(with, voter).is_none()),
        };
        if voters.iter().any(|with| enough(*with)) {
            return None;
        }
        // Whoever comes nearest is the one whom the others lack.
        let nearest = voters.iter().rev().max_by_key(|with| part(**with).count())?;
        let (have, needed) = (part(*nearest).count(), byzantine.map_or(majority.needed(), |quorum| quorum.needed()));
        let mut text = match members.is_joint() {
            true => fill(words::JOINT, &[("new", &list(&members.voters)), ("old", &list(&members.outgoing))]),
            false => fill(words::QUORUM, &[("needed", &needed), ("all", &voters.len()), ("have", &have)]),
        };
        let others = self.nodes.iter().filter(|(id, node)| node.liveness == Liveness::Up && !voters.contains(id));
        let without_vote = others.map(|(id, _)| (*id, words::NO_VOTE));
        let away = voters.iter().filter_map(|voter| Some((*voter, self.obstacle(*nearest, *voter)?)));
        let away: Vec<(NodeId, &str)> = away.chain(without_vote).collect();
        for reason in words::ALL {
            let whom: Vec<NodeId> = away.iter().filter(|(_, why)| *why == reason).map(|(node, _)| *node).collect();
            if !whom.is_empty() {
                text.push_str(&fill(reason, &[("nodes", &list(&whom)), ("with", nearest)]));
            }
        }
        Some(text)
    }

    /// What keeps a voter's vote from counting `with` another one.
    fn obstacle(&self, with: NodeId, voter: NodeId) -> Option<&'static str> {
        let Some((node, other)) = self.nodes.get(&voter).zip(self.nodes.get(&with)) else { return Some(words::DOWN) };
        let ends = (Endpoint::Node(with), Endpoint::Node(voter));
        let newest = |node: &NodeView| (node.term_at(node.last_index()), node.last_index());
        match node.liveness {
            Liveness::Down | Liveness::Crashed => Some(words::DOWN),
            Liveness::Broken => Some(words::BROKEN),
            Liveness::Paused => Some(words::PAUSED),
            Liveness::Up if self.has_no_say(node) => Some(words::NEW_DISK),
            Liveness::Up if self.disk_hangs(node) => Some(words::DISK),
            // Whoever cannot take part itself has nobody with it.
            Liveness::Up if other.liveness != Liveness::Up || self.has_no_say(other) || self.disk_hangs(other) => {
                Some(words::CUT)
            }
            Liveness::Up if self.cut.contains(&ends) || self.cut.contains(&(ends.1, ends.0)) => Some(words::CUT),
            Liveness::Up if !self.may_lie() && !self.leads(other) && newest(node) > newest(other) => Some(words::LOG),
            Liveness::Up => None,
        }
    }

    /// Whether a node's promises do not leave, because its disk does not answer.
    fn disk_hangs(&self, node: &NodeView) -> bool {
        node.writing_since.is_some_and(|since| self.at.0.saturating_sub(since.0) > HANGS_AFTER.0)
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::{Run, Scenario};
    use quorumscope_core::types::Time;

    /// What is lacking at the end of a second run of three nodes, with these steps.
    fn lacks(protocol: &str, nodes: u32, steps: &str) -> Option<String> {
        let toml =
            format!("name = \"lacks\"\nprotocol = \"{protocol}\"\nnodes = {nodes}\nseed = 1\nuntil = \"9s\"\n{steps}");
        let mut run = Run::new(&Scenario::from_toml(&toml).expect("it is a scenario")).expect("it can run");
        run.run_until(Time(9_000_000));
        run.simulation().view().lacks()
    }

    #[test]
    fn who_is_down_cut_off_cannot_write_or_forgot_its_promises_is_named_with_the_reason() {
        assert_eq!(lacks("raft", 3, "[[step]]\nat = \"2s\"\ncrash = \"n1\"\n"), None);
        let down = lacks("raft", 3, "[[step]]\nat = \"2s\"\ncrash = [\"n1\", \"n3\"]\n");
        assert_eq!(down.as_deref(), Some("A decision takes 2 of 3 voters, and 1 can take part. Down: n1, n3."));
        let wiped = "[[step]]\nat = \"2s\"\ncrash = \"n1\"\n[[step]]\nat = \"3s\"\nlose-disk = \"n1\"\n\
                     [[step]]\nat = \"4s\"\nrestart = \"n1\"\n[[step]]\nat = \"5s\"\ncrash = \"n2\"\n";
        let said = lacks("raft", 3, wiped).expect("n3 is alone");
        assert!(said.contains(" Down: n2.") && said.contains(" New disk, so no vote: n1."), "{said}");
        let apart = "[[step]]\nat = \"2s\"\npartition = [[\"n1\"], [\"n2\"], [\"n3\"]]\n";
        let said = lacks("raft", 3, apart).expect("each is alone");
        assert!(said.ends_with(" Cut off from n1: n2, n3."), "{said}");
        let hang = "[[client]]\nid = \"c1\"\noperations = 1000\n[[step]]\nat = \"2s\"\ndisk = { node = \"n1\", latency = \"60s\" }\n\
                    [[step]]\nat = \"2s\"\ndisk = { node = \"n3\", latency = \"60s\" }\n";
        let said = lacks("raft", 3, hang).expect("n2 alone can write");
        assert_eq!(said, "A decision takes 2 of 3 voters, and 1 can take part. Disk hangs: n1, n3.");
    }

    #[test]
    fn where_nodes_may_lie_a_quorum_is_more_than_a_majority() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            assert_eq!(lacks(protocol, 4, "[[step]]\nat = \"2s\"\ncrash = \"n4\"\n"), None, "{protocol}");
            let said = lacks(protocol, 4, "[[step]]\nat = \"2s\"\ncrash = [\"n3\", \"n4\"]\n");
            let expected = "A decision takes 3 of 4 voters, and 2 can take part. Down: n3, n4.";
            assert_eq!(said.as_deref(), Some(expected), "{protocol}");
        }
    }
}
