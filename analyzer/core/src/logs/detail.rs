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
        let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
        match kind {
            EventKind::Unreachable if has(&["eartbeat to", "ppendEntries"]) => Self::AsLeader,
            EventKind::Reached if message.starts_with("pipelining") => Self::AsLeader,
            EventKind::HigherTerm if has(&["MsgAppResp", "MsgHeartbeatResp", "has newer term"]) => Self::AsLeader,
            // MsgAppResp does not count here: any member sends it, with its own term, in response to a stale leader.
            EventKind::LowerTerm if has(&["MsgHeartbeatResp"]) => Self::AsLeader,
            EventKind::HigherTerm | EventKind::LowerTerm if has(&["MsgApp ", "MsgHeartbeat ", "MsgSnap "]) => {
                Self::FromLeader
            }
            EventKind::GotVoteRequest if has(&["cast MsgPreVote"]) => Self::Granted,
            EventKind::GotVoteRequest if has(&["have a leader", "lease is not expired"]) => Self::HasLeader,
            EventKind::GotVoteRequest if has(&["is greater"]) || is_behind(message) == Some(true) => Self::LogBehind,
            EventKind::GotVoteRequest if has(&["not in configuration", "non-voter", "not a voter", "not a Voter"]) => {
                Self::NonMember
            }
            EventKind::GotVoteRequest if has(&["uplicate", "rejected MsgVote", "rejected vote"]) => Self::VoteGiven,
            _ => Self::Plain,
        }
    }

    /// Parses the reason for a rejected vote, which MongoDB logs on the candidate.
    pub fn of_rejection(line: &str) -> Self {
        let reasons =
            [("staler", Self::LogBehind), ("healthy primary", Self::HasLeader), ("already voted", Self::VoteGiven)];
        reasons.into_iter().find(|(words, _)| line.contains(words)).map_or(Self::Plain, |(_, detail)| detail)
    }
}

/// Whether the candidate's log is less up to date than the voter's (Raft paper, §5.4.1). etcd-io/raft logs the voter's
/// last entry first, then the candidate's.
pub(super) fn is_behind(message: &str) -> Option<bool> {
    let mut ends = message.split("[logterm: ").skip(1).map(|end| {
        let (term, rest) = end.split_once(", index: ")?;
        Some((term.parse::<u64>().ok()?, rest.split([',', ']']).next()?.parse::<u64>().ok()?))
    });
    Some(ends.next()?? > ends.next()??)
}
