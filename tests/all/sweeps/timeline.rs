//! Tests that a compressed timeline answers every query as a plain list of its records does.

use std::collections::BTreeMap;

use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{NodeId, RecordId, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Run;
use quorumscope_lab::scenario::profile::{Profile, SHORTEST_RUN, generate};
use quorumscope_view::View;
use quorumscope_view::search::Query;
use quorumscope_view::step::{Step, find};
use quorumscope_view::timeline::{EncodedRecords, Timeline};

/// A large prime, so that its multiples visit the positions in a scattered order.
const SCATTER_STRIDE: usize = 7_919;

/// The first records of a run with heavy faults.
fn generated_records(protocol: ProtocolName, seed: u64) -> Vec<Record> {
    const RECORD_COUNT: usize = 14_000;
    let mut run =
        Run::new(&generate(protocol, 4, seed, &Profile::Heavy.plan(), SHORTEST_RUN, &[])).expect("it can run");
    let mut records = Vec::new();
    while records.len() < RECORD_COUNT && run.step() {
        records.extend(run.take_records());
    }
    records
}

/// Gives each node its own series of IDs, as in a live cluster. The records are then not sorted by ID.
fn use_nodes_as_origins(records: &mut [Record]) {
    let origins: BTreeMap<RecordId, NodeId> =
        records.iter().map(|record| (record.id, record.node.unwrap_or(NodeId(0)))).collect();
    for record in records {
        let message = match &mut record.body {
            Body::Delivered { message }
            | Body::Departed { message, .. }
            | Body::Dropped { message, .. }
            | Body::Held { message } => Some(message),
            _ => None,
        };
        for id in [Some(&mut record.id), record.cause.as_mut(), message].into_iter().flatten() {
            id.origin = origins[id];
        }
    }
}

/// The texts that the debugger shows for the step at `position`.
fn debugger_rows(timeline: &mut Timeline, position: u64) -> Option<String> {
    let step = Step::starting_at(timeline, position)?;
    let rules = Vec::from_iter(step.rules.iter().map(|row| &row.values));
    let variables = Vec::from_iter(step.variables.iter().map(|variable| (&variable.before, &variable.after)));
    let sent = Vec::from_iter(step.sent.iter().map(|message| (message.id, &message.name)));
    let input = (&step.input.name, &step.input.fields);
    Some(format!("{:?}", (step.before..step.after, input, rules, variables, sent, &step.events, &step.effects)))
}

/// Checks `timeline` against `all_records`, of which it has dropped the oldest, and against an uncompressed timeline.
fn assert_matches_list(timeline: &mut Timeline, all_records: &[Record], case: &str) {
    let dropped = timeline.dropped() as usize;
    let records = &all_records[dropped..];
    assert_eq!(timeline.len(), records.len() as u64, "{case}");
    let positions: BTreeMap<RecordId, usize> = records.iter().zip(0..).map(|(record, at)| (record.id, at)).collect();
    let samples: Vec<usize> = (0..40).map(|step| step * SCATTER_STRIDE % records.len()).collect();

    let mut view = View::default();
    let mut views = BTreeMap::new();
    for (run_position, record) in all_records.iter().enumerate() {
        if run_position >= dropped && samples.contains(&(run_position - dropped)) {
            views.insert(run_position - dropped, View { gaps: view.gaps + dropped as u64, ..view.clone() });
        }
        view.fold(record);
    }
    assert!(*timeline.end_view() == View { gaps: view.gaps + dropped as u64, ..view }, "{case}");

    let mut plain = Timeline::new();
    plain.push(all_records.to_vec());
    plain.drop_oldest(dropped);
    for sample in samples {
        let record = &records[sample];
        let position = sample as u64;
        let case = format!("{case}, position {position}");
        assert!(*timeline.view_at(position) == views[&sample], "{case}");
        assert_eq!(timeline.position_at(record.at), records.partition_point(|other| other.at <= record.at) as u64);

        let is_from_n2 = |other: &Record| other.node == Some(NodeId(2)) && !matches!(other.body, Body::Dropped { .. });
        let last_of_n2 = records[..sample].iter().rposition(is_from_n2).map(|last| last as u64);
        assert_eq!(timeline.last_record_of(NodeId(2), position), last_of_n2, "{case}");

        let window = position.saturating_sub(3_000)..position;
        let last_rejection = window.clone().rfind(|earlier| plain.last_rejection(*earlier..earlier + 1).is_some());
        assert_eq!(timeline.last_rejection(window), last_rejection, "{case}");

        let step_position = (position..timeline.len()).find_map(|next| find::step_containing(&plain, next));
        if let Some(step_position) = step_position {
            assert_eq!(debugger_rows(timeline, step_position), debugger_rows(&mut plain, step_position), "{case}");
        }
        let window_end = record.at + TimeDelta::from_millis(50);
        assert!(timeline.lanes(record.at, window_end) == plain.lanes(record.at, window_end), "{case}");
        timeline.release_unused();
    }

    let queries = ["n1 commit", "vote"].map(|text| Query::parse(text).expect("it is not blank"));
    for (position, record) in (0..).zip(records) {
        let reader = timeline.reader();
        assert_eq!(reader.record(position), Some(record), "{case}");
        let lookup = |id| records.get(*positions.get(&id)?);
        if let Some(cause) = record.cause {
            assert_eq!(reader.record_by_id(cause), lookup(cause), "{case}");
        }
        for query in &queries {
            let expected = query.matches(record, plain.protocol(), lookup, plain.names());
            assert_eq!(
                query.matches(record, reader.protocol(), |id| reader.record_by_id(id), reader.names()),
                expected
            );
        }
        match record.body {
            Body::Departed { message, arrives, duplicate: false } => {
                assert_eq!((reader.departure(message, 0), reader.arrival(message, 0)), (Some(position + 1), arrives));
            }
            Body::Departed { message, .. } => assert_eq!(reader.departure(message, 1), plain.departure(message, 1)),
            Body::Decided { index, .. } => assert_eq!(reader.decision(index), Some(position), "{case}"),
            _ => {}
        }
    }
    assert_eq!(timeline.record(timeline.len()), None);
    let pieces: Vec<_> = timeline.export().collect();
    assert!(pieces.iter().flat_map(EncodedRecords::iter).eq(records.iter().cloned()), "{case}");
}

/// Each case drops records, returns to the past and continues, at positions that vary in relation to the blocks.
#[test]
fn compressed_timeline_matches_plain_list() {
    for (seed, protocol) in (0..).zip(ProtocolName::ALL.into_iter().cycle().take(10)).step_by(crate::sweep::stride()) {
        let case = format!("{}, seed {seed}", protocol.name());
        let mut records = generated_records(protocol, seed);
        assert!(records.len() > 9_000, "{case}: {}", records.len());
        if seed % 2 == 1 {
            use_nodes_as_origins(&mut records);
        }
        let mut timeline = Timeline::compressed();
        for batch in records.chunks(1 + seed as usize * 300) {
            timeline.push_encoded(&EncodedRecords::new(batch), &mut |_, _, _| {});
        }
        assert_matches_list(&mut timeline, &records, &case);

        // The first cut falls into the block of the dropped records.
        let dropped = 1_024 + seed as usize * 37;
        timeline.drop_oldest(dropped);
        for kept in [7_168, 100] {
            timeline.truncate_after(kept as u64);
            assert_matches_list(&mut timeline, &records[..dropped + kept], &case);
        }
        // This drop reaches into the open block.
        timeline.drop_oldest(50);
        timeline.push(records[dropped + 100..].to_vec());
        assert_matches_list(&mut timeline, &records, &case);
    }
}
