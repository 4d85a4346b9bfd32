//! Checks that outcomes, summaries and pictures do not depend on the spelling of keys and values.

use proptest::prelude::*;
use proptest::sample::select;
use quorumscope_core::machine::kv::{Condition, Operation, Update};
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Command, Verdict};
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario};
use quorumscope_view::View;
use quorumscope_view::run_summary::Summary;
use quorumscope_view::view_model::{self, Glyph};

use crate::scene::stale_read;
use crate::{Figure, FrameOptions, Overrides, Script};

/// Texts that also occur in the text form of operations and results.
const LOOKALIKES: [&str; 16] = [
    "done",
    "nothing",
    "none",
    "ok",
    "rejected: no income",
    "revision 4",
    "1 at revision 2",
    "1 (stale)",
    "x (read index)",
    "x = 1",
    "1 for 5 ms",
    "1 if absent",
    "open a session",
    "\"quoted\" “twice”",
    "two\nlines",
    "{key}",
];

/// A key or a value in a run, as an index into its [`Spelling`].
type Slot = usize;

/// Distinct keys and distinct values. No key is empty.
#[derive(Clone, Debug)]
struct Spelling {
    keys: Vec<String>,
    values: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
enum Request {
    Set(Slot, Slot),
    SetIfAbsent(Slot, Slot),
    Delete(Slot),
    Get(Slot),
    GetWithRevision(Slot),
    /// Reads from the isolated node if the protocol allows it, and otherwise through the log.
    StaleGet(Slot),
}

/// Everything about a completed request that must not depend on the spelling.
#[derive(Debug, PartialEq)]
struct Outcome {
    verdict: Verdict,
    glyph: Option<Glyph>,
    is_rejection: bool,
    /// Whether the picture marks the request as a stale read that its mode allows, or as one that it does not.
    stale_mark: Option<bool>,
}

fn arbitrary_text() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => select(&LOOKALIKES[..]).prop_map(String::from),
        2 => "[a =]{0,3}",
        2 => prop::collection::vec(any::<char>(), 0..8).prop_map(String::from_iter),
        1 => any::<char>().prop_map(|last| format!("{}{last}", "long ".repeat(200))),
    ]
}

fn arbitrary_spelling() -> impl Strategy<Value = Spelling> {
    let key = arbitrary_text().prop_map(|key| if key.is_empty() { " ".into() } else { key });
    let keys = prop::collection::btree_set(key, 2).prop_map(Vec::from_iter).prop_shuffle();
    let values = prop::collection::btree_set(arbitrary_text(), 3).prop_map(Vec::from_iter).prop_shuffle();
    (keys, values).prop_map(|(keys, values)| Spelling { keys, values })
}

fn arbitrary_request() -> impl Strategy<Value = Request> {
    (0..6, 0..2_usize, 0..3_usize).prop_map(|(kind, key, value)| match kind {
        0 => Request::Set(key, value),
        1 => Request::SetIfAbsent(key, value),
        2 => Request::Delete(key),
        3 => Request::Get(key),
        4 => Request::GetWithRevision(key),
        _ => Request::StaleGet(key),
    })
}

fn to_command(request: Request, spelling: &Spelling, protocol: ProtocolName) -> Command {
    let key = |key_slot: Slot| spelling.keys[key_slot].clone();
    let value = |value_slot: Slot| spelling.values[value_slot].clone();
    let operation = match request {
        Request::Set(key_slot, value_slot) => Operation::Set { key: key(key_slot), value: value(value_slot) },
        Request::SetIfAbsent(key_slot, value_slot) => {
            Update::set(key(key_slot), value(value_slot)).when(Condition::absent()).into()
        }
        Request::Delete(key_slot) => Operation::Delete { key: key(key_slot) },
        Request::Get(key_slot) | Request::StaleGet(key_slot) => Operation::Get { key: key(key_slot) },
        Request::GetWithRevision(key_slot) => Operation::Read { key: key(key_slot) },
    };
    if matches!(request, Request::StaleGet(_)) && !protocol.is_bft() {
        return Command::Read { to: Some(NodeId(4)), consistency: ReadConsistency::Stale, query: operation.encode() };
    }
    Command::Propose { to: Some(NodeId(1)), operation: operation.encode() }
}

/// Sends one request at a time, and isolates n4 after the first. Returns the outcomes, and the ranks in the summary.
fn run_requests(protocol: ProtocolName, requests: &[Request], spelling: &Spelling) -> (Vec<Outcome>, Vec<usize>) {
    let election = if protocol.is_bft() { "" } else { "step = [{ at = '1ms', timeout = 'n1' }]" };
    let toml = format!("protocol = '{}'\nnodes = 4\nuntil = '60s'\n{election}", protocol.name());
    let mut run = Run::new(&Scenario::from_toml(&toml).unwrap()).unwrap();
    run.set_recording(true);
    let mut now = Time(300_000);
    run.run_until(now);

    let mut view = View::default();
    let mut summary = Summary::new(run.scenario());
    let mut outcomes = Vec::new();
    for (position, request) in requests.iter().enumerate() {
        if position == 1 {
            run.command(Command::Partition(vec![[1, 2, 3].map(NodeId).into(), vec![NodeId(4)]])).unwrap();
        }
        run.command(to_command(*request, spelling, protocol)).unwrap();
        now = now + TimeDelta::from_millis(200);
        run.run_until(now);
        for record in run.take_records() {
            view.fold(&record);
            summary.push(&record, protocol);
        }
        let operation = view.clients.values().find_map(|client| client.latest_request()).expect("the request was sent");
        let (_, verdict, result) = operation.completion.as_ref().expect("the request has completed");
        outcomes.push(Outcome {
            verdict: *verdict,
            glyph: view_model::request_status(operation).glyph,
            is_rejection: result.is_rejection(),
            stale_mark: stale_read::find(&view).map(|stale| stale.is_allowed),
        });
    }

    let events = summary.finish();
    assert!(events.iter().all(|event| !event.text.contains('\n')), "{events:?}");
    (outcomes, events.iter().map(|event| event.rank).collect())
}

proptest! {
    #![proptest_config(quorumscope_testing::property_config!(12))]

    #[test]
    fn spelling_does_not_change_outcomes(
        spelling in arbitrary_spelling(),
        later_requests in prop::collection::vec(arbitrary_request(), 4),
    ) {
        let plain_spelling = Spelling {
            keys: ["x", "y"].map(String::from).into(),
            values: ["a", "b", "c"].map(String::from).into(),
        };

        // Every run has a stale read under Raft, and a rejected write.
        let mut requests = vec![Request::Set(0, 0), Request::Set(0, 1), Request::StaleGet(0), Request::SetIfAbsent(0, 2)];
        requests.extend(later_requests);
        for protocol in [ProtocolName::Raft, ProtocolName::Pbft] {
            let (outcomes, ranks) = run_requests(protocol, &requests, &spelling);
            prop_assert_eq!(outcomes[2].stale_mark, (protocol == ProtocolName::Raft).then_some(true));
            prop_assert!(outcomes[3].is_rejection);
            prop_assert_eq!((outcomes, ranks), run_requests(protocol, &requests, &plain_spelling));
        }
    }
}

/// Writes a key, reads it, overwrites it, and reads the old value from an isolated follower.
fn assert_stale_read_is_narrated_and_drawn(key: &str, old_value: &str, new_value: &str) {
    let toml = format!(
        r#"protocol = "raft"
        nodes = 3
        until = "3s"
        step = [
            {{ at = "10ms", timeout = "n1" }},
            {{ at = "500ms", propose = {{ to = "n1", set = {{ key = "{key}", value = "{old_value}" }} }} }},
            {{ at = "800ms", propose = {{ to = "n1", get = "{key}" }} }},
            {{ at = "1s", partition = [["n1", "n2"], ["n3"]] }},
            {{ at = "1.2s", propose = {{ to = "n1", set = {{ key = "{key}", value = "{new_value}" }} }} }},
            {{ at = "2s", read = {{ to = "n3", key = "{key}", how = "stale" }} }},
        ]"#
    );
    let mut run = Run::new(&Scenario::from_toml(&toml).unwrap()).unwrap();
    run.set_recording(true);
    run.run_to_end();
    let mut summary = Summary::new(run.scenario());
    for record in run.take_records() {
        summary.push(&record, ProtocolName::Raft);
    }
    let lines: Vec<String> = summary.finish().into_iter().map(|event| event.text).collect();
    assert!(lines.contains(&format!("c1: “get {key}” succeeded: {key} is {old_value}")), "{lines:?}");
    assert!(
        lines.contains(&format!("c1: “set {key} = {new_value}” succeeded; {key} was {old_value} before")),
        "{lines:?}"
    );

    let at = Time(2_500_000);
    let mut figure = Figure::new(Script::read(&toml, &Overrides::default()).unwrap()).unwrap();
    while !figure.prepare(at) {}
    assert!(figure.frame(at, &FrameOptions::default()).contains("Stale read"));
}

#[test]
fn value_may_resemble_a_rejection() {
    assert_stale_read_is_narrated_and_drawn("loan", "rejected: no income", "approved");
}

#[test]
fn value_may_resemble_an_empty_result() {
    assert_stale_read_is_narrated_and_drawn("job", "done", "open");
    assert_stale_read_is_narrated_and_drawn("job", "nothing", "open");
}

#[test]
fn key_may_contain_a_space() {
    assert_stale_read_is_narrated_and_drawn("first name", "Ann", "Bob");
}

#[test]
fn new_value_may_start_with_the_old_one() {
    assert_stale_read_is_narrated_and_drawn("city", "New", "New York");
}
