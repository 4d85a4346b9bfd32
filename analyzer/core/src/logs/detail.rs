//! Extracts details that distinguish lines of the same event type, such as the reason for rejecting a vote.

use super::event::EventKind;

/// Additional information about an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    #[default]
    Plain,
    /// The line concerns a message that this member sent as leader. It may have stepped down since.
    AsLeader,
    /// The peer sent the message as a leader.
    FromLeader,
    /// This member granted a pre-vote.
    Granted,
    /// The vote was rejected because this member has a leader.
    HasLeader,
    /// The vote was rejected because the candidate's log is behind.
    LogBehind,
    /// The vote was rejected because this member has already voted.
    VoteGiven,
    /// The vote was rejected because the candidate is not a voter in this member's configuration.
    NonMember,
}

impl Detail {
    pub fn of(kind: EventKind, message: &str) -> Self {
        let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
        match kind {
            EventKind::Unreachable if mentions(&["eartbeat to", "ppendEntries"]) => Self::AsLeader,
            EventKind::Reached if message.starts_with("pipelining") => Self::AsLeader,
            EventKind::HigherTerm if mentions(&["MsgAppResp", "MsgHeartbeatResp", "has newer term"]) => Self::AsLeader,
            // MsgAppResp does not count here: any member sends it, with its own term, in response to a stale leader.
            EventKind::LowerTerm if mentions(&["MsgHeartbeatResp"]) => Self::AsLeader,
            EventKind::HigherTerm | EventKind::LowerTerm if mentions(&["MsgApp ", "MsgHeartbeat ", "MsgSnap "]) => {
                Self::FromLeader
            }
            EventKind::GotVoteRequest if mentions(&["cast MsgPreVote"]) => Self::Granted,
            EventKind::GotVoteRequest if mentions(&["have a leader", "lease is not expired"]) => Self::HasLeader,
            EventKind::GotVoteRequest if mentions(&["is greater"]) || is_behind(message) == Some(true) => {
                Self::LogBehind
            }
            EventKind::GotVoteRequest
                if mentions(&["not in configuration", "non-voter", "not a voter", "not a Voter"]) =>
            {
                Self::NonMember
            }
            EventKind::GotVoteRequest if mentions(&["uplicate", "rejected MsgVote", "rejected vote"]) => {
                Self::VoteGiven
            }
            _ => Self::Plain,
        }
    }

    /// Parses the reason for a rejected vote, which MongoDB logs on the candidate.
    pub fn of_rejection(line: &str) -> Self {
        if line.contains("staler") {
            Self::LogBehind
        } else if line.contains("healthy primary") {
            Self::HasLeader
        } else if line.contains("already voted") {
            Self::VoteGiven
        } else {
            Self::Plain
        }
    }
}

/// Whether the candidate's log is less up to date than the voter's (Raft paper, §5.4.1). etcd-io/raft logs the voter's
/// last entry first, then the candidate's.
pub(super) fn is_behind(message: &str) -> Option<bool> {
    let mut log_ends = message.split("[logterm: ").skip(1);
    let voter_end = parse_log_end(log_ends.next()?)?;
    let candidate_end = parse_log_end(log_ends.next()?)?;
    Some(voter_end > candidate_end)
}

/// Parses the term and the index in `7, index: 42]`.
fn parse_log_end(text: &str) -> Option<(u64, u64)> {
    let (term, rest) = text.split_once(", index: ")?;
    let index = rest.split([',', ']']).next()?;
    Some((term.parse().ok()?, index.parse().ok()?))
}
