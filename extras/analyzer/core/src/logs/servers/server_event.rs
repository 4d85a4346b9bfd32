//! Server-specific event types, which are used by those servers' own rules.

use quorumscope_lab::text::pluralize;

use crate::MarkKind;
use crate::logs::event::{Event, Priority};
use crate::logs::stamp::SECOND;
use crate::time::format_duration;

/// A server-specific event type. "The member" is the event's `writer`. Each variant names the other fields that it
/// sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::logs) enum ServerEvent {
    /// The member's term is `term`. For Ceph, this is the epoch that its election would produce.
    TermKnown,
    /// The leader of `term` has announced itself.
    PrimaryAnnounced,
    /// The member connected to `leader` but is not yet in sync with it.
    Connected,
    /// The member is in sync with its leader.
    InSync,
    /// The member closed its connection to `leader`, with which it was in sync.
    Disconnected,
    /// The member is, or was until now, leader of term `old_term`.
    Leading,
    /// The member is leader and has noticed an election.
    NoticedElection,
    /// The member is not the leader, although it may have been until now.
    NotLeader,
    /// In `term`, the member rejected `peer`, the leader of term `old_term`.
    RejectedStaleLeader,
    /// The member campaigns because it has a higher priority.
    PriorityTakeover,
    /// The member campaigns because its log is ahead of the new leader's.
    CatchupTakeover,
    /// The process stalled for `duration`.
    Stalled,
    /// A request lasted `duration`, which is about an election timeout or longer.
    BlockedRequest,
    /// The member's connection to `peer` failed. The next line gives the reason.
    ConnectionFailed,
    /// The member's election connection to `peer` broke. This is routine during an election.
    ChannelBroken,
    /// The member's election ended in its favour. It leads once a quorum has connected.
    Elected,
    /// The member's election ended in favour of another member.
    Following,
    /// A reconfiguration transfers leadership to another member.
    Reconfigured,
    /// The member is entering maintenance mode.
    Draining,
    /// The leader's process was shut down gracefully.
    LeaderStopped,
    /// The leader's process left the group.
    LeaderLeft,
    /// The member leaves its own single-node cluster to join another.
    JoinsCluster,
    /// The member rolled back `index` entries.
    RolledBack,
}

impl ServerEvent {
    /// Returns the window in microseconds within which similar lines are merged, or `None` if they are never merged.
    pub fn merge_window(self) -> Option<i64> {
        match self {
            Self::Leading | Self::InSync | Self::NoticedElection | Self::BlockedRequest => Some(SECOND),
            _ => None,
        }
    }

    /// Returns the retention priority. Low-priority events are dropped first when memory is full.
    pub fn priority(self) -> Priority {
        match self {
            Self::Leading | Self::InSync | Self::BlockedRequest => Priority::Noise,
            Self::NoticedElection | Self::RejectedStaleLeader | Self::ConnectionFailed | Self::ChannelBroken => {
                Priority::Evidence
            }
            _ => Priority::Essential,
        }
    }

    /// Returns the mark kind and text for an event, or `None` if the timeline does not show it.
    pub fn describe(self, event: &Event, writer: &str, peer: &str) -> Option<(MarkKind, String)> {
        let took = format_duration(event.duration);
        Some(match self {
            Self::NoticedElection => {
                (MarkKind::Election, format!("{writer} received a vote request while it was leader."))
            }
            Self::RejectedStaleLeader => {
                (MarkKind::Election, format!("{writer} had a higher term and rejected the leader {peer}."))
            }
            Self::PriorityTakeover => {
                (MarkKind::Election, format!("{writer} started an election because of its higher priority."))
            }
            Self::CatchupTakeover => {
                (MarkKind::Election, format!("{writer} started an election because its log was ahead."))
            }
            Self::Stalled => (MarkKind::Slow, format!("{writer} stalled for up to {took}.")),
            Self::BlockedRequest => (MarkKind::Slow, format!("A request on {writer} took {took}.")),
            Self::Reconfigured => (MarkKind::Members, format!("{writer} learned of a new configuration.")),
            Self::Draining => (MarkKind::Process, format!("{writer} went into maintenance.")),
            Self::RolledBack => {
                let operations = pluralize(usize::try_from(event.index?).ok()?, "operation");
                (MarkKind::Step, format!("{writer} rolled back {operations}."))
            }
            Self::TermKnown | Self::PrimaryAnnounced | Self::Connected | Self::InSync | Self::Disconnected => {
                return None;
            }
            Self::Leading | Self::NotLeader | Self::ConnectionFailed => return None,
            Self::ChannelBroken => return None,
            Self::Elected => (MarkKind::Election, format!("{writer} considered itself elected.")),
            // Its sentence depends on earlier events, so `build` writes it.
            Self::Following => return None,
            Self::LeaderStopped | Self::LeaderLeft | Self::JoinsCluster => return None,
        })
    }
}
