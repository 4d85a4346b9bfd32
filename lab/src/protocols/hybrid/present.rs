//! Display settings for the hybrid protocol.

use quorumscope_core::event::Event;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::protocols::hybrid::{self, Phase, ReplicaStatus, rounds};
use quorumscope_core::record::{Body, Detail, Record};
use quorumscope_core::rules::Rule;

use super::messages::{BFT, INSTANCES, OPENING};
use super::{board, picture};
use crate::presentation::describe::Rationale;
use crate::presentation::explanation::{Records, role};
use crate::presentation::present::Presentation;
use crate::presentation::view_model::{STEPS, ThreatDisplay};
use crate::protocols::replica::present as shared;
use crate::text::text;
use crate::view::{NodeView, View};

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "Hybrid",
    era: "term",
    inner_era: |term| match term.instance() % INSTANCES {
        OPENING => Some("switch"),
        BFT => Some("PBFT"),
        _ => None,
    },
    leaderless,
    durable: (DURABLE, &[Rule::HybridPersistBeforeAck, Rule::HybridPersistBeforeVote, Rule::HybridPersistBeforeStop]),
    commit_rules: &[Rule::HybridQuorum, Rule::HybridTwoRounds],
    board: Some(("Votes", board::grids)),
    threat,
    role_cause,
    message_label: picture::message_label,
    ..shared::BASE
};

const DURABLE: Rationale = Rationale(
    "Term, acknowledgements, certificates and stop statements survive a crash: a replica that voted or stopped \
     acknowledges nothing older after a restart.",
    "Hybrid, 1, 2 and 4",
);

fn replica(node: &NodeView) -> Option<&ReplicaStatus> {
    if let Detail::Hybrid(replica) = node.status.detail.as_deref()? { Some(replica) } else { None }
}

fn leaderless(view: &View) -> Option<&'static str> {
    let mut voters = view.voters.iter().filter_map(|voter| replica(view.nodes.get(voter)?));
    let is_switching = voters.any(|replica| matches!(replica.phase, Phase::Stopped | Phase::Opened));
    if !is_switching {
        return None;
    }
    Some(
        "Two-round mode has ended and PBFT has not begun: each replica reports its state, and a quorum of these \
         statements decides where PBFT starts.",
    )
}

/// Several instances run concurrently, but only the one for the current phase determines the replica's role.
fn role_cause<'a>(records: Records<'_, 'a>, node: &NodeView) -> Option<&'a Record> {
    let phase = replica(node).map(|replica| replica.phase);
    if let Some(Phase::Stopped | Phase::Opened) = phase {
        return stop_cause(records);
    }
    role::latest_change(&mut records.filter(|record| match record.body {
        Body::Event(Event::Pbft(_)) => phase != Some(Phase::Rounds),
        Body::Event(Event::Rounds(_)) => phase != Some(Phase::Bft),
        _ => true,
    }))
}

/// The record that stopped the two-round mode on a replica. The replica stays stopped across restarts until PBFT
/// begins.
fn stop_cause<'a>(newest_first: Records<'_, 'a>) -> Option<&'a Record> {
    let mut latest = None;
    for record in newest_first {
        match &record.body {
            Body::Event(Event::Hybrid(hybrid::Event::Stopped { .. })) => return Some(record),
            Body::Event(Event::Rounds(rounds::Event::Stopped { .. })) | Body::Started { .. } => {
                latest = latest.or(Some(record));
            }
            _ => {}
        }
    }
    latest
}

fn threat(node: &NodeView) -> Option<ThreatDisplay> {
    let replica = replica(node)?;
    let mut signs = replica.signs.clone();
    small_sort::sort(&mut signs, |(peer, count), (other_peer, other_count)| {
        count > other_count || (count == other_count && peer < other_peer)
    });

    let mut reasons: Vec<String> = Vec::new();
    for (peer, count) in &signs {
        let template = if *count == 1 {
            "{count} suspicious event on the link from {peer}"
        } else {
            "{count} suspicious events on the link from {peer}"
        };
        reasons.push(text!(template, count, peer));
    }
    if reasons.is_empty() {
        let reason = if replica.threat == Level::None {
            "no suspicious events"
        } else {
            "consecutive terms without progress, or a conviction"
        };
        reasons.push(reason.into());
    }
    if !replica.alarms.is_empty() {
        reasons.push(text!("{by} reported a high threat level", by = replica.alarms));
    }
    let step = match replica.threat {
        Level::None => 0,
        Level::Low => 1,
        Level::Medium => 2,
        Level::High => 3,
        Level::Critical => STEPS,
    };
    Some(ThreatDisplay { step, level: replica.threat.into(), reasons: reasons.join("; ") })
}
