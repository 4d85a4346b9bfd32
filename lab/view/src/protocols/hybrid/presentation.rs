//! Display settings for the hybrid protocol.

use quorumscope_core::event::Event;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::hybrid::threat::Level;
use quorumscope_core::protocols::hybrid::{self, Phase, ReplicaStatus, rounds};
use quorumscope_core::record::{Body, Detail, Names, Record};
use quorumscope_core::rules::Rule;
use quorumscope_lab::state::NodeView;

use super::messages::{INSTANCES_PER_ERA, OPENING_OFFSET, PBFT_OFFSET};
use super::{picture, tally};
use crate::View;
use crate::causes::{Records, role};
use crate::event_text::Rationale;
use crate::presentation::Presentation;
use crate::protocols::pbft;
use crate::protocols::replica::presentation as shared;
use crate::text::named_text;
use crate::view_model::{THREAT_STEPS, ThreatDisplay};

pub(crate) static PRESENTATION: Presentation = Presentation {
    title: "Hybrid",
    term_noun: "term",
    inner_protocol_name: |term| match term.instance() % INSTANCES_PER_ERA {
        OPENING_OFFSET => Some("switch"),
        PBFT_OFFSET => Some("PBFT"),
        _ => None,
    },
    explain_no_leader,
    initial_role: Rationale("The number of a [[term]] selects its leader: the voters take turns.", "Hybrid, 2"),
    persistence: (
        PERSISTENT_STATE,
        &[Rule::HybridPersistBeforeAck, Rule::HybridPersistBeforeVote, Rule::HybridPersistBeforeStop],
    ),
    commit_rules: &[Rule::HybridQuorum, Rule::HybridTwoRounds],
    board: Some(("Votes", tally::board)),
    tally: tally::replica_tally,
    new_view_table: pbft::new_view::table,
    threat: threat_display,
    role_cause: find_role_cause,
    message_label: picture::message_label,
    accepted_entries: picture::accepted_entries,
    ..shared::BASE
};

const PERSISTENT_STATE: Rationale = Rationale(
    "Term, acknowledgements, certificates and stop statements survive a crash: a replica that voted or stopped \
     acknowledges nothing older after a restart.",
    "Hybrid, 1, 2 and 4",
);

pub(super) fn hybrid_status(node: &NodeView) -> Option<&ReplicaStatus> {
    if let Detail::Hybrid(replica) = node.status.detail.as_deref()? { Some(replica) } else { None }
}

fn explain_no_leader(view: &View) -> Option<&'static str> {
    let mut voters = view.voters.iter().filter_map(|voter| hybrid_status(view.nodes.get(voter)?));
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
fn find_role_cause<'a>(records: Records<'_, 'a>, node: &NodeView) -> Option<&'a Record> {
    let phase = hybrid_status(node).map(|replica| replica.phase);
    if let Some(Phase::Stopped | Phase::Opened) = phase {
        return find_stop_cause(records);
    }
    role::latest_role_change(&mut records.filter(|record| match record.body {
        Body::Event(Event::Pbft(_)) => phase != Some(Phase::Rounds),
        Body::Event(Event::Rounds(_)) => phase != Some(Phase::Bft),
        _ => true,
    }))
}

/// The record that stopped the two-round mode on a replica. The replica stays stopped across restarts until PBFT
/// begins.
fn find_stop_cause<'a>(newest_first: Records<'_, 'a>) -> Option<&'a Record> {
    let mut fallback = None;
    for record in newest_first {
        match &record.body {
            Body::Event(Event::Hybrid(hybrid::Event::Stopped { .. })) => return Some(record),
            Body::Event(Event::Rounds(rounds::Event::Stopped { .. })) | Body::Started { .. } => {
                fallback = fallback.or(Some(record));
            }
            _ => {}
        }
    }
    fallback
}

fn threat_display(node: &NodeView, names: &Names) -> Option<ThreatDisplay> {
    let replica = hybrid_status(node)?;
    let mut suspicion_counts = replica.signs.clone();
    small_sort::sort(&mut suspicion_counts, |(peer, count), (other_peer, other_count)| {
        count > other_count || (count == other_count && peer < other_peer)
    });

    let mut reasons: Vec<String> = Vec::new();
    for (peer, count) in &suspicion_counts {
        let template = if *count == 1 {
            "{count} suspicious event on the link from {peer}"
        } else {
            "{count} suspicious events on the link from {peer}"
        };
        reasons.push(named_text!(names, template, count, peer));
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
        reasons.push(named_text!(names, "{by} reported a high threat level", by = replica.alarms));
    }

    let step = match replica.threat {
        Level::None => 0,
        Level::Low => 1,
        Level::Medium => 2,
        Level::High => 3,
        Level::Critical => THREAT_STEPS,
    };
    Some(ThreatDisplay { step, level: replica.threat.into(), reasons: reasons.join("; ") })
}
