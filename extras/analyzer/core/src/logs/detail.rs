//! Extracts details that distinguish lines of the same event type, such as the reason for rejecting a vote.

use super::event::EventKind;

/// Additional information about an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    #[default]
    Unspecified,
    /// The line concerns a message that this member sent as leader. It may have stepped down since.
    SentAsLeader,
    /// The peer sent the message as a leader.
    FromLeader,
    /// This member granted a pre-vote.
    PreVoteGranted,
    /// The vote was rejected because this member has a leader.
    HasLeader,
    /// The vote was rejected because the candidate's log is behind.
    LogBehind,
    /// The vote was rejected because this member has already voted.
    AlreadyVoted,
    /// The vote was rejected because the candidate is not a voter in this member's configuration.
    NonMember,
}

impl Detail {
    pub fn from_message(kind: EventKind, message: &str) -> Self {
        let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
        match kind {
            EventKind::PeerUnreachable if mentions(&["eartbeat to", "ppendEntries"]) => Self::SentAsLeader,
            EventKind::PeerConnected if message.starts_with("pipelining") => Self::SentAsLeader,
            EventKind::HigherTerm if mentions(&["MsgAppResp", "MsgHeartbeatResp", "has newer term"]) => {
                Self::SentAsLeader
            }
            // MsgAppResp does not count here: any member sends it, with its own term, in response to a stale leader.
            EventKind::LowerTerm if mentions(&["MsgHeartbeatResp"]) => Self::SentAsLeader,
            EventKind::HigherTerm | EventKind::LowerTerm if mentions(&["MsgApp ", "MsgHeartbeat ", "MsgSnap "]) => {
                Self::FromLeader
            }
            EventKind::GotVoteRequest if mentions(&["cast MsgPreVote"]) => Self::PreVoteGranted,
            EventKind::GotVoteRequest if mentions(&["have a leader", "lease is not expired"]) => Self::HasLeader,
            EventKind::GotVoteRequest
                if mentions(&["is greater"]) || is_candidate_log_behind(message) == Some(true) =>
            {
                Self::LogBehind
            }
            EventKind::GotVoteRequest
                if mentions(&["not in configuration", "non-voter", "not a voter", "not a Voter"]) =>
            {
                Self::NonMember
            }
            EventKind::GotVoteRequest if mentions(&["uplicate", "rejected MsgVote", "rejected vote"]) => {
                Self::AlreadyVoted
            }
            _ => Self::Unspecified,
        }
    }

    /// Parses the reason for a rejected vote, which MongoDB logs on the candidate.
    pub fn from_vote_rejection(line: &str) -> Self {
        if line.contains("staler") {
            Self::LogBehind
        } else if line.contains("healthy primary") {
            Self::HasLeader
        } else if line.contains("already voted") {
            Self::AlreadyVoted
        } else {
            Self::Unspecified
        }
    }
}

/// Whether the candidate's log is less up to date than the voter's (Raft paper, §5.4.1). etcd-io/raft logs the voter's
/// last entry first, then the candidate's.
pub(super) fn is_candidate_log_behind(message: &str) -> Option<bool> {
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
