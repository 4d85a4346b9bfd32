//! Reads the words that tell sentences of one meaning apart: why a vote was refused, who sends as a leader.

use super::event::What;

/// A line's addition to its meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    #[default]
    Plain,
    /// The line is about a message that the writer sent as a leader. It may have stopped leading since.
    AsLeader,
    /// The peer sent the message as a leader.
    FromLeader,
    /// The writer granted a pre-vote.
    Granted,
    /// It gave no vote, because it has a leader.
    HasLeader,
    /// It gave no vote, because the candidate's log is behind its own.
    LogBehind,
    /// It gave no vote, because it had given it.
    VoteGiven,
    /// It gave no vote, because the candidate is not among its voters.
    Stranger,
}

impl Detail {
    pub fn of(what: What, message: &str) -> Self {
        let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
        match what {
            What::Unreachable if has(&["eartbeat to", "ppendEntries"]) => Self::AsLeader,
            What::Reached if message.starts_with("pipelining") => Self::AsLeader,
            What::HigherTerm if has(&["MsgAppResp", "MsgHeartbeatResp", "has newer term"]) => Self::AsLeader,
            // A member also answers a stale leader with MsgAppResp, in a term of its own.
            What::LowerTerm if has(&["MsgHeartbeatResp"]) => Self::AsLeader,
            What::HigherTerm | What::LowerTerm if has(&["MsgApp ", "MsgHeartbeat ", "MsgSnap "]) => Self::FromLeader,
            What::Heard if has(&["cast MsgPreVote"]) => Self::Granted,
            What::Heard if has(&["have a leader", "lease is not expired"]) => Self::HasLeader,
            What::Heard if has(&["is greater"]) || is_behind(message) == Some(true) => Self::LogBehind,
            What::Heard if has(&["not in configuration", "non-voter"]) => Self::Stranger,
            What::Heard if has(&["uplicate", "rejected MsgVote", "rejected vote"]) => Self::VoteGiven,
            _ => Self::Plain,
        }
    }

    /// MongoDB's candidate logs the reason of each refusal.
    pub fn of_refusal(line: &str) -> Self {
        let reasons =
            [("staler", Self::LogBehind), ("healthy primary", Self::HasLeader), ("already voted", Self::VoteGiven)];
        reasons.into_iter().find(|(words, _)| line.contains(words)).map_or(Self::Plain, |(_, detail)| detail)
    }
}

/// etcd-io/raft writes the end of the voter's log, and then that of the candidate's (Raft paper, §5.4.1).
pub(super) fn is_behind(message: &str) -> Option<bool> {
    let mut ends = message.split("[logterm: ").skip(1).map(|end| {
        let (term, rest) = end.split_once(", index: ")?;
        Some((term.parse::<u64>().ok()?, rest.split([',', ']']).next()?.parse::<u64>().ok()?))
    });
    Some(ends.next()?? > ends.next()??)
}
