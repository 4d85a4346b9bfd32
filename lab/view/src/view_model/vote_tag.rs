//! Identifies the proposal that a vote is for.
//!
//! Each vote shows its sequence number. If a leader proposed several batches for that number, the vote also shows the
//! batch's letter.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::Term;
use quorumscope_lab::state::Content;

use super::board::is_running;
use super::kinds::MessageDisplay;
use crate::View;

/// The position and digest that a proposal or vote refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct VoteTag {
    /// The prefix of the number: `s` for a sequence number, empty for a view.
    pub prefix: &'static str,
    /// The sequence number or view.
    pub number: u64,
    /// The digest of the proposal.
    pub hash: Hash256,
}

/// All vote targets at one time, sorted so that their letters are the same for every viewer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoteTags {
    /// Each target with the protocol instance that it belongs to.
    targets: Vec<(u64, VoteTag)>,
}

impl VoteTags {
    /// Collects the vote targets of these messages.
    #[must_use]
    pub fn from_messages<'a>(displays: impl Iterator<Item = &'a MessageDisplay>) -> Self {
        let targets = displays.filter_map(|display| Some((instance_of(display.term), display.vote_tag?)));
        Self::sorted(targets.collect())
    }

    /// Collects the proposals that replicas have accepted and the vote targets of messages in flight.
    #[must_use]
    pub fn from_view(view: &View) -> Self {
        // Only a Byzantine node proposes two values for one position.
        if !view.is_bft() {
            return Self::default();
        }

        let mut targets = Vec::new();
        for node in view.nodes.values().filter(|node| is_running(node)) {
            let accepted = (view.presentation().vote_tags)(node);
            targets.extend(accepted.into_iter().map(|target| (node.status.term.instance(), target)));
        }
        for message in view.messages.values() {
            if let Content::Peer(message) = &message.content {
                let display = super::peer_message_display(message, &view.names);
                if let Some(target) = display.vote_tag {
                    targets.push((instance_of(display.term), target));
                }
            }
        }
        Self::sorted(targets)
    }

    fn sorted(mut targets: Vec<(u64, VoteTag)>) -> Self {
        targets.sort_unstable();
        targets.dedup();
        Self { targets }
    }

    /// A vote's label: its sequence number, and a letter if there are conflicting batches.
    #[must_use]
    pub fn tag(&self, display: &MessageDisplay) -> Option<String> {
        let target = display.vote_tag?;
        let mut tag = format!("{}{}", target.prefix, target.number);
        if let Some(letter) = self.letter(display) {
            tag.push(letter);
        }
        Some(tag)
    }

    /// The letter of the batch that a vote is for, from `A`. `None` unless there are conflicting batches.
    #[must_use]
    pub fn letter(&self, display: &MessageDisplay) -> Option<char> {
        let target = display.vote_tag?;
        let has_same_position = |(other_instance, other): &&(u64, VoteTag)| {
            *other_instance == instance_of(display.term) && other.number == target.number
        };
        let rivals: Vec<&VoteTag> = self.targets.iter().filter(has_same_position).map(|(_, other)| other).collect();
        if rivals.len() < 2 {
            return None;
        }
        let position = rivals.iter().position(|other| **other == target)?;
        ('A'..='Z').nth(position)
    }

    /// The vote's [tag](Self::tag) and [letter](Self::letter), if there are conflicting batches.
    #[must_use]
    pub fn conflict_tag(&self, display: &MessageDisplay) -> Option<(String, char)> {
        let letter = self.letter(display)?;
        Some((self.tag(display)?, letter))
    }
}

fn instance_of(term: Option<Term>) -> u64 {
    term.map_or(0, Term::instance)
}

#[cfg(test)]
mod tests {
    use super::super::MessageKind;
    use super::*;

    #[test]
    fn conflicting_votes_get_order_independent_tags() {
        let vote = |index, hash| MessageDisplay {
            vote_tag: Some(VoteTag { prefix: "s", number: index, hash: Hash256([hash; 32]) }),
            ..MessageKind::Prepare.display("", &[]).with_term(Term(0))
        };
        let votes = [vote(5, 9), vote(6, 1), vote(5, 2), vote(5, 9)];
        let tags = |targets: &VoteTags| votes.each_ref().map(|vote| targets.tag(vote).expect("it votes"));
        assert_eq!(tags(&VoteTags::from_messages(votes.iter())), ["s5B", "s6", "s5A", "s5B"]);
        assert_eq!(tags(&VoteTags::from_messages(votes.iter().rev())), ["s5B", "s6", "s5A", "s5B"]);
        assert_eq!(VoteTags::default().tag(&votes[1]).as_deref(), Some("s6"));
    }
}
