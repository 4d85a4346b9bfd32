//! Words the judge's results, for the page and the command line.

use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId, Term};

use super::{Candidate, History, Leadership, LogEnd, Loss, NodeLog, candidates, losses, safe_index, votes_needed};
use crate::text::format_nodes;

/// One statement about logs that can occur.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The logs can occur.
    Occurs,
    /// A node can or cannot win the next election.
    Election(Candidate),
    /// The last entry that cannot be lost. The same holds for those before it. Both values are 0 if there is none.
    Safe(LogIndex, Term),
    /// Some entries can still be lost.
    Loss(Loss),
}

/// Returns all statements about logs that can occur. The nodes in `down` take no part in the next election, but may
/// return later.
#[must_use]
pub fn answers(nodes: &[NodeLog], down: &[NodeId]) -> Vec<Answer> {
    let mut answers = vec![Answer::Occurs];
    for candidate in candidates(nodes, down) {
        answers.push(Answer::Election(candidate));
    }
    answers.push(last_safe_entry(nodes));
    for loss in losses(nodes) {
        answers.push(Answer::Loss(loss));
    }
    answers
}

fn last_safe_entry(nodes: &[NodeLog]) -> Answer {
    let index = safe_index(nodes);
    // The most up-to-date log can always win, so it has the safe entries.
    let best_log = nodes.iter().map(|node| node.log.as_slice()).max_by_key(|log| LogEnd::of(log)).unwrap_or_default();
    Answer::Safe(index, LogEnd::of_prefix(best_log, index.0 as usize).term)
}

impl Answer {
    /// Whether the answer says that something can happen, and therefore has [`leaderships`](Self::leaderships).
    #[must_use]
    pub fn has_run(&self) -> bool {
        match self {
            Self::Occurs | Self::Loss(_) => true,
            Self::Election(candidate) => candidate.can_win,
            Self::Safe(..) => false,
        }
    }

    /// Returns leaderships that start from empty logs and show what the answer says can happen.
    #[must_use]
    pub fn leaderships(&self, nodes: &[NodeLog], history: &History) -> Option<Vec<Leadership>> {
        match self {
            Self::Occurs => Some(history.leaderships.clone()),
            Self::Election(candidate) => candidate.leaderships(nodes, history),
            Self::Safe(..) => None,
            Self::Loss(loss) => Some(loss.leaderships(nodes, history)),
        }
    }

    /// The answer in full sentences.
    #[must_use]
    pub fn text(&self, nodes: &[NodeLog], history: &History) -> String {
        match self {
            Self::Occurs => match history.leaderships.last() {
                Some(last) if last.term > super::highest_term(nodes) => {
                    format!("These logs can occur, in a run that reaches term {}.", last.term.0)
                }
                Some(_) | None => "These logs can occur.".into(),
            },
            Self::Election(Candidate { node, voters, can_win: true }) => {
                format!("{node} can win the next election, with votes from {}.", format_nodes(voters, Names::NONE))
            }
            Self::Election(Candidate { node, voters, can_win: false }) => format!(
                "{node} cannot win the next election: it needs {} votes, and can get only those of {}. Any other node \
                 that is running has a more up-to-date log.",
                votes_needed(nodes),
                format_nodes(voters, Names::NONE)
            ),
            Self::Safe(LogIndex(0), _) => "No entry is safe yet.".into(),
            Self::Safe(index, term) => format!(
                "Index {} of term {} cannot be lost, nor can the entries that precede it: every future leader has them.",
                index.0, term.0
            ),
            Self::Loss(Loss { term, first, last, leader, earlier_elections }) => {
                let (entries, pronoun) = if first == last {
                    (format!("Index {}", first.0), "it")
                } else {
                    (format!("Indexes {} to {}", first.0, last.0), "them")
                };
                let condition = if *earlier_elections == 0 { "" } else { " once other logs have been overwritten" };
                format!(
                    "{entries} of term {} can be lost: {leader} lacks {pronoun}, and can be elected{condition}.",
                    term.0
                )
            }
        }
    }
}
