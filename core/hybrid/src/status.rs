//! A replica's observable status.
//!
//! The status is read-only. It shows the phase, the threat level, the progress towards the next phase, and the status
//! of the phase's protocol.
//!
//! Terms are ordered by instance first, so they increase across phases: the two-round protocol, the opening, then PBFT.

use quorumscope_base::protocol::{Role, Status};
use quorumscope_base::rules::Rules;
use quorumscope_base::types::{NodeId, Term};
use quorumscope_bft::evidence::Conviction;
use quorumscope_pbft as pbft;
use serde::{Deserialize, Serialize};

use super::message::Phase;
use super::threat::Level;
use super::{Hybrid, config, rounds};

/// The hybrid-specific part of a replica's status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The current phase.
    pub phase: Phase,
    /// The current threat level.
    pub threat: Level,
    /// The current count of suspicious messages for each peer.
    pub signs: Vec<(NodeId, u64)>,
    /// The replicas known to have raised an alarm.
    pub alarms: Vec<NodeId>,
    /// The replicas whose stop statements have been received.
    pub stops: Vec<NodeId>,
    /// The status of the two-round protocol; `None` once PBFT has started.
    pub rounds: Option<rounds::ReplicaStatus>,
    /// The status of PBFT; `None` until PBFT has started.
    pub bft: Option<pbft::ReplicaStatus>,
    /// The convictions that the replica has applied.
    pub convictions: Vec<Conviction>,
}

impl<R: Rules> Hybrid<R> {
    /// Returns the current view or term, as a term that increases monotonically across instances.
    #[must_use]
    pub fn term(&self) -> Term {
        match (&self.bft, &self.opening) {
            (Some(bft), _) => bft.view().in_instance(bft.instance()),
            (None, Some(opening)) => opening.view().in_instance(opening.instance()),
            (None, None) if self.opening_decision.is_some() => {
                Term(0).in_instance(config::instance_number(self.era, config::OPENING_PHASE))
            }
            (None, None) => self.rounds.term().in_instance(self.rounds.instance()),
        }
    }

    /// Returns the replica's role. There is no leader while the cluster switches to PBFT.
    #[must_use]
    pub fn role(&self) -> Role {
        match &self.bft {
            Some(bft) => bft.role(),
            None => self.rounds.role(),
        }
    }

    pub(super) fn node_status(&self, detail: ReplicaStatus) -> Status<ReplicaStatus> {
        if let Some(bft) = &self.bft {
            return Status { term: self.term(), ..pbft::internal::node_status(bft, detail) };
        }
        Status {
            role: self.role(),
            term: self.term(),
            leader: self.rounds.active_leader(),
            commit: self.log().last_index(),
            applied: self.rounds.applied(),
            durable: self.rounds.durable(),
            timer: self.rounds.timer(),
            detail: Some(Box::new(detail)),
            ..Status::default()
        }
    }

    /// The replica's observable status.
    #[must_use]
    pub fn replica_status(&self) -> ReplicaStatus {
        ReplicaStatus {
            rounds: if self.bft.is_none() { Some(self.rounds.replica_status()) } else { None },
            bft: self.bft.as_ref().map(|bft| bft.replica()),
            ..self.summary()
        }
    }

    /// The replica's observable status without the tables of links and slots.
    pub(super) fn summary(&self) -> ReplicaStatus {
        ReplicaStatus {
            phase: self.phase(),
            threat: self.last_report.level,
            signs: self.last_report.suspicions.clone(),
            alarms: self.alarmed_voters(),
            stops: self.stopped_voters(),
            rounds: if self.bft.is_none() { Some(self.rounds.summary()) } else { None },
            bft: self.bft.as_ref().map(|bft| bft.summary()),
            convictions: self.accuser.convictions().to_vec(),
        }
    }
}
