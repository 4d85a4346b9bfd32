//! Identifies the proposal that a vote is for.
//!
//! Each vote shows its sequence number. If a leader proposed several batches for that number, the vote also shows the
//! batch's letter.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::types::Term;

use super::board::runs;
use super::kinds::MessageFace;
use crate::view::{Content, View};

/// The position and digest that a proposal or vote refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The prefix of the number: `s` for a sequence number, empty for a view.
    pub mark: &'static str,
    /// The sequence number or view.
    pub place: u64,
    /// The digest of the proposal.
    pub hash: Hash256,
}

/// All vote targets at one time, sorted so that their letters are the same for every viewer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subjects(Vec<(u64, Subject)>);

impl Subjects {
    /// Collects the vote targets of these messages.
    #[must_use]
    pub fn of<'a>(faces: impl Iterator<Item = &'a MessageFace>) -> Self {
        Self::sorted(faces.filter_map(|face| Some((instance(face.term), face.subject?))).collect())
    }

    /// Collects the proposals that replicas have accepted and the vote targets of messages in flight.
    #[must_use]
    pub fn at(view: &View) -> Self {
        let mut all = Vec::new();
        // Only a Byzantine node proposes two values for one position.
        if !view.may_lie() {
            return Self::default();
        }
        for node in view.nodes.values().filter(|node| runs(node)) {
            let accepted = (view.presentation().subjects)(node);
            all.extend(accepted.into_iter().map(|subject| (node.status.term.instance(), subject)));
        }
        for message in view.messages.values() {
            if let Content::Peer(message) = &message.content {
                let face = super::peer(message);
                all.extend(face.subject.map(|subject| (instance(face.term), subject)));
            }
        }
        Self::sorted(all)
    }

    fn sorted(mut all: Vec<(u64, Subject)>) -> Self {
        all.sort_unstable();
        all.dedup();
        Self(all)
    }

    /// A vote's label: its sequence number, and a letter if there are conflicting batches.
    #[must_use]
    pub fn tag(&self, face: &MessageFace) -> Option<String> {
        let subject = face.subject?;
        let same = |(of, other): &&(u64, Subject)| *of == instance(face.term) && other.place == subject.place;
        let there: Vec<&Subject> = self.0.iter().filter(same).map(|(_, other)| other).collect();
        let letter = there.iter().position(|other| **other == subject).filter(|_| there.len() > 1);
        let letter = letter.and_then(|number| ('A'..='Z').nth(number)).map(String::from).unwrap_or_default();
        Some(format!("{}{}{letter}", subject.mark, subject.place))
    }
}

fn instance(term: Option<Term>) -> u64 {
    term.map_or(0, Term::instance)
}

#[cfg(test)]
mod tests {
    use super::super::MessageKind;
    use super::*;

    #[test]
    fn conflicting_votes_get_order_independent_tags() {
        let vote = |place, hash| MessageFace {
            subject: Some(Subject { mark: "s", place, hash: Hash256([hash; 32]) }),
            ..MessageKind::Prepare.face("", &[]).in_term(Term(0))
        };
        let votes = [vote(5, 9), vote(6, 1), vote(5, 2), vote(5, 9)];
        let tags = |subjects: &Subjects| votes.each_ref().map(|vote| subjects.tag(vote).expect("it votes"));
        assert_eq!(tags(&Subjects::of(votes.iter())), ["s5B", "s6", "s5A", "s5B"]);
        assert_eq!(tags(&Subjects::of(votes.iter().rev())), ["s5B", "s6", "s5A", "s5B"]);
        assert_eq!(Subjects::default().tag(&votes[1]).as_deref(), Some("s6"));
    }
}
