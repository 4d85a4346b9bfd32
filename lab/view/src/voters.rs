//! Reports voter changes, and when the Byzantine nodes exceed f.
//!
//! Reports list each voter change with the number of Byzantine nodes that the new voters tolerate, and the moment at
//! which that number is exceeded. Only the relevant records are folded. See `members` for the membership at one
//! instant.

use quorumscope_core::event::Event;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::replica::epoch;
use quorumscope_core::types::Time;

use crate::{View, event_list, view_model};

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

/// Whether [`voter_events`] needs this record.
#[must_use]
pub fn is_relevant(record: &Record) -> bool {
    matches!(
        record.body,
        Body::Began(_) | Body::BecameByzantine { .. } | Body::Event(Event::Epoch(epoch::Event::Begun { .. }))
    )
}

/// All voter events in order: the first honest node begins an epoch, or the Byzantine nodes come to exceed f.
#[must_use]
pub fn voter_events(records: &[Record]) -> Vec<VoterEvent> {
    let mut view = View::default();
    let mut events = Vec::new();
    let mut had_too_many = false;
    for record in records.iter().filter(|record| is_relevant(record)) {
        let previous_epoch = view.epoch;
        view.fold(record);
        if view.epoch > previous_epoch
            && let Some(line) = event_list::event_line(record, view.protocol_name(), |_| None, &view.names)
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
    use quorumscope_lab::scenario::{Run, Scenario};
    use quorumscope_lab::state::NodeView;

    use super::*;

    /// The time in whole seconds, the warning flag and the text of each voter event of a scenario.
    fn events_of_scenario(toml: &str) -> Vec<(u64, bool, String)> {
        let mut run = Run::new(&Scenario::from_toml(toml).expect("it is a scenario")).expect("it can run");
        run.run_to_end();
        let events = voter_events(&run.take_records());
        events.into_iter().map(|event| (event.at.0 / 1_000_000, event.too_many, event.text)).collect()
    }

    #[test]
    fn removal_that_lowers_f_triggers_warning() {
        for protocol in ["pbft", "hotstuff", "hybrid"] {
            let toml = format!(
                "name = \"fewer\"\nprotocol = \"{protocol}\"\nnodes = 4\nseed = 3\nuntil = \"4s\"\n\
                 [[step]]\nat = \"500ms\"\nbyzantine = {{ node = \"n2\", as = [\"repeat\"] }}\n\
                 [[step]]\nat = \"1s\"\nmembers = {{ remove = \"n4\" }}\n"
            );
            let events = events_of_scenario(&toml);
            let [(1 | 2, false, epoch_text), (1 | 2, true, warning_text)] = events.as_slice() else {
                panic!("{protocol}: {events:?}")
            };
            assert!(epoch_text.contains("voters n1, n2, n3; no Byzantine fault is tolerated"), "{epoch_text}");
            assert!(warning_text.starts_with("n2 is Byzantine, but only 0 of 3 can be tolerated"), "{warning_text}");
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
        let mut early_observer = View::default();
        for record in records.iter().chain(records.first()) {
            early_observer.fold(record);
        }
        assert_eq!(early_observer.voters, [1, 2, 3].map(NodeId));

        let node = early_observer.nodes[&NodeId(1)].clone();
        let NodeView { incarnation, status, log, base, snapshot, new_disk, .. } = node;
        let state =
            NodeState { incarnation, up: true, status, hard: node.hard.unwrap(), log, base, snapshot, new_disk };
        let mut late_observer = View::default();
        late_observer.fold(&records[0]);
        late_observer.fold(&Record {
            node: Some(NodeId(1)),
            body: Body::NodeState(Box::new(state)),
            ..records[0].clone()
        });
        assert_eq!(late_observer.voters, early_observer.voters);
    }

    #[test]
    fn warning_appears_only_above_f() {
        for toml in [
            include_str!("../../../scenarios/hybrid-members.toml"),
            include_str!("../../../scenarios/pbft-replaces-convicted.toml"),
        ] {
            let events = events_of_scenario(toml);
            let [(_, false, epoch_text)] = events.as_slice() else { panic!("{events:?}") };
            assert!(epoch_text.ends_with("; up to 1 may be faulty"), "{epoch_text}");
        }
        let events = events_of_scenario(include_str!("../../../scenarios/pbft-two-liars.toml"));
        assert_eq!(events.iter().filter(|(_, too_many, _)| *too_many).count(), 1, "{events:?}");
    }
}
