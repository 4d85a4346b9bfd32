//! Reports voter changes, and when the Byzantine nodes exceed f.
//!
//! Reports list each voter change with the number of Byzantine nodes that the new voters tolerate, and the moment at
//! which that number is exceeded. Only the relevant records are folded. See `members` for the membership at one
//! instant.

use quorumscope_core::event::Event;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::Time;

use super::{narrate, view_model};
use crate::view::View;

/// A voter change, or a warning that there are too many Byzantine nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterEvent {
    /// The event's time.
    pub at: Time,
    /// Whether this is the warning that the Byzantine nodes exceed f, which voids the guarantees.
    pub too_many: bool,
    /// The event as text.
    pub text: String,
}

/// Whether [`changes`] needs this record.
#[must_use]
pub fn is_relevant(record: &Record) -> bool {
    matches!(
        record.body,
        Body::Began(_) | Body::BecameByzantine { .. } | Body::Event(Event::Epoch(epoch::Event::Begun { .. }))
    )
}

/// All voter events in order: the first honest node begins an epoch, or the Byzantine nodes come to exceed f.
#[must_use]
pub fn changes(records: &[Record]) -> Vec<VoterEvent> {
    let mut view = View::default();
    let mut events = Vec::new();
    let mut had_too_many = false;
    for record in records.iter().filter(|record| is_relevant(record)) {
        let previous_epoch = view.epoch;
        view.fold(record);
        if view.epoch > previous_epoch
            && let Some(line) = narrate::line(record, view.protocol_name(), |_| None)
        {
            events.push(VoterEvent { at: record.at, too_many: false, text: line.text });
        }

        let warning = view_model::byzantine_voters(&view).filter(|byzantine| byzantine.too_many);
        let has_too_many = warning.is_some();
        if !had_too_many && let Some(warning) = warning {
            events.push(VoterEvent { at: record.at, too_many: true, text: warning.text });
        }
        had_too_many = has_too_many;
    }
    events
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::NodeState;
    use quorumscope_core::types::NodeId;

    use super::*;
    use crate::scenario::{Run, Scenario};
    use crate::view::NodeView;

    fn told(toml: &str) -> Vec<(u64, bool, String)> {
        let mut run = Run::new(&Scenario::from_toml(toml).expect("it is a scenario")).expect("it can run");
        run.run_to_end();
        let told = changes(&run.take_records());
        told.into_iter().map(|told| (told.at.0 / 1_000_000, told.too_many, told.text)).collect()
    }

    #[test]
    fn removal_that_lowers_f_triggers_warning() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            let toml = format!(
                "name = \"fewer\"\nprotocol = \"{protocol}\"\nnodes = 4\nseed = 3\nuntil = \"4s\"\n\
                 [[step]]\nat = \"500ms\"\nbyzantine = {{ node = \"n2\", as = [\"repeat\"] }}\n\
                 [[step]]\nat = \"1s\"\nmembers = {{ remove = \"n4\" }}\n"
            );
            let told = told(&toml);
            let [(1 | 2, false, begun), (1 | 2, true, warned)] = told.as_slice() else {
                panic!("{protocol}: {told:?}")
            };
            assert!(begun.contains("voters n1, n2, n3; no Byzantine fault is tolerated"), "{begun}");
            assert!(warned.starts_with("n2 is Byzantine, but only 0 of 3 can be tolerated"), "{warned}");
        }
    }

    /// A live stream repeats `Began`, and gives a late observer only the nodes' states.
    #[test]
    fn live_observers_know_the_current_voters() {
        let toml = "name = 'fewer'\nprotocol = 'pbft'\nnodes = 4\nseed = 3\nuntil = '2s'\n\
                    [[step]]\nat = '100ms'\nmembers = { remove = 'n4' }";
        let mut run = Run::new(&Scenario::from_toml(toml).unwrap()).unwrap();
        run.run_to_end();
        let records = run.take_records();
        let mut early = View::default();
        for record in records.iter().chain(records.first()) {
            early.fold(record);
        }
        assert_eq!(early.voters, [1, 2, 3].map(NodeId));

        let node = early.nodes[&NodeId(1)].clone();
        let NodeView { incarnation, status, log, base, snapshot, new_disk, .. } = node;
        let state =
            NodeState { incarnation, up: true, status, hard: node.hard.unwrap(), log, base, snapshot, new_disk };
        let mut late = View::default();
        late.fold(&records[0]);
        late.fold(&Record { node: Some(NodeId(1)), body: Body::NodeState(Box::new(state)), ..records[0].clone() });
        assert_eq!(late.voters, early.voters);
    }

    #[test]
    fn warning_appears_only_above_f() {
        for toml in [
            include_str!("../../../scenarios/hybrid-members.toml"),
            include_str!("../../../scenarios/pbft-replaces-convicted.toml"),
        ] {
            let told = told(toml);
            let [(_, false, begun)] = told.as_slice() else { panic!("{told:?}") };
            assert!(begun.ends_with("; up to 1 may be faulty"), "{begun}");
        }
        let many = told(include_str!("../../../scenarios/pbft-two-liars.toml"));
        assert_eq!(many.iter().filter(|(_, too_many, _)| *too_many).count(), 1, "{many:?}");
    }
}
