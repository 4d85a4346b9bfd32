//! Tests that no sentence shows a raw term of the hybrid.
//!
//! The terms in entries and statuses count across the hybrid's instances: after a switch they exceed all terms of the
//! first instance. Texts must show the term within its instance.

use quorumscope_core::record::Names;
use quorumscope_core::types::Term;
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};

use super::{committed, explain};
use crate::timeline::Timeline;
use crate::{View, event_list};

const SCENARIO: &str = include_str!("../../../../scenarios/hybrid-convicted.toml");

/// Whether the text contains a number so large that it must be a later instance's raw term. Sentences never contain log
/// times.
fn contains_raw_term(text: &str) -> bool {
    let first_raw_term = Term(0).in_instance(1).0;
    let words = text.split(|c: char| !c.is_alphanumeric());
    words.filter_map(|word| word.parse::<u64>().ok()).any(|number| number >= first_raw_term)
}

#[test]
fn hybrid_texts_never_show_raw_terms() {
    let mut run = Run::new(&Scenario::from_toml(SCENARIO).expect("it is a scenario")).expect("it can run");
    run.run_to_end();
    let mut timeline = Timeline::default();
    timeline.push(run.take_records());
    let timeline = timeline.reader();
    let lookup = |id| timeline.record_by_id(id);

    // Check the texts of every record.
    let mut checked_texts = 0;
    for record in (0..timeline.len()).filter_map(|position| timeline.record(position)) {
        let explanation = explain(record, ProtocolName::Hybrid, lookup, Names::NONE);
        let values = explanation.values.iter().map(|(_, value)| value.as_str());
        let line = event_list::event_line(record, ProtocolName::Hybrid, lookup, Names::NONE);
        let lines = line.iter().map(|line| line.text.as_str());
        for text in values.chain(lines).chain([explanation.sentence.as_str()]) {
            assert!(!contains_raw_term(text), "{text}");
            checked_texts += 1;
        }
    }

    // The run must have reached a later instance, or the test would prove nothing.
    let view = View::of(run.simulation());
    let later_entries =
        view.nodes.values().flat_map(|node| &node.log).filter(|entry| entry.term.within_instance() < entry.term);
    assert!(
        later_entries.count() > 0 && checked_texts > 1_000,
        "entries of later instances, and {checked_texts} sentences"
    );

    // Check the commit explanation of every entry.
    for (id, node) in &view.nodes {
        for entry in &node.log {
            let explanation =
                committed::explain_commit(core::iter::empty(), &view, *id, entry.index).expect("it is held");
            assert!(!contains_raw_term(&explanation.sentence), "{}", explanation.sentence);
            let is_later = entry.term.instance() > 0;
            assert!(!is_later || !explanation.sentence.contains(&entry.term.to_string()), "{}", explanation.sentence);
        }
    }
}
