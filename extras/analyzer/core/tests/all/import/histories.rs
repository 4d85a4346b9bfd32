//! Tests the import of Jepsen and Porcupine histories, and the linearizability checker.

use quorumscope_analysis::import::Target;
use quorumscope_analysis::{Axis, SpanKind};
use quorumscope_core::rng::Rng;

use super::{
    JEPSEN, check_named, convert_text, failing_checks, import_text, lane_names, line_numbers, load_sample,
    reader_with_files,
};

const PORCUPINE: &str = "porcupine-data.json";

/// Builds an EDN history from semicolon-separated entries such as `0 invoke write 1`.
fn edn_history(entries: &str) -> String {
    let line = |entry: &str| match entry.trim().splitn(4, ' ').collect::<Vec<_>>()[..] {
        [process, kind, f, value] => format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n"),
        _ => panic!("{entry} needs four words"),
    };
    entries.split(';').map(line).collect()
}

fn linearizability_verdict(history: &str) -> Option<bool> {
    check_named(&import_text(history), "linearizability").holds
}

#[test]
fn jepsen_sample_is_linearizable() {
    let analysis = import_text(&load_sample(JEPSEN));
    assert_eq!(
        (analysis.axis, lane_names(&analysis)),
        (Axis::Elapsed, vec!["client 0", "client 1", "client 2", "nemesis"])
    );
    assert_eq!(check_named(&analysis, "linearizability").text, "All 97 operations that did not fail are linearizable.");
    let faults: Vec<_> = analysis.spans.iter().filter(|span| span.kind == SpanKind::Fault).collect();
    assert_eq!(faults.iter().map(|span| (span.from, span.until)).collect::<Vec<_>>(), [(1_817_161, 4_662_171)]);
    assert!(analysis.problems.is_empty() && analysis.spans.iter().all(|span| !span.lines.is_empty()));
}

#[test]
fn injected_stale_read_is_first_violation() {
    let mut lines: Vec<_> = load_sample(JEPSEN).lines().map(str::to_owned).collect();
    let index =
        40 + lines[40..].iter().position(|line| line.contains(":ok") && line.contains(":read")).expect("a read");
    lines[index] = format!("{}:value 1}}", lines[index].split(":value").next().expect("the read has a value"));
    let analysis = import_text(&lines.join("\n"));
    let result = check_named(&analysis, "linearizability");
    assert_eq!((result.holds, line_numbers(&analysis, &result.lines)[1]), (Some(false), index as u64 + 1));
}

#[test]
fn all_history_formats_give_same_verdict() {
    let plain = edn_history("0 invoke write 1; 0 ok write 1; 1 invoke read nil; 1 ok read 2");
    let log_with_prefix = |prefix: &str| {
        let entries = ["0\t:invoke\t:write\t1", "0\t:ok\t:write\t1", "1\t:invoke\t:read\tnil", "1\t:ok\t:read\t2"];
        entries.map(|entry| format!("{prefix}{entry}\n")).concat()
    };
    let json = r#"[{"process":0,"type":"invoke","f":"write","value":1},{"process":0,"type":"ok","f":"write","value":1},
        {"process":1,"type":"invoke","f":"read","value":null},{"process":1,"type":"ok","f":"read","value":2}]"#;

    for history in [
        format!("; a comment with a [\n[{plain} ; and a \"\n]"),
        format!("({plain})"),
        plain.replace('{', "#jepsen.history.Op{:error #object[x \"}\\u0000\" #{1.5 \\]}], "),
        plain.replace(", ", "\n "),
        log_with_prefix(""),
        log_with_prefix("INFO  jepsen.util - "),
        log_with_prefix("2026-12-18 22:53:39,812{GMT}\tINFO\t[jepsen worker 0] jepsen.print: "),
        plain.lines().map(|map| format!("INFO  jepsen.core - {map}\n")).collect(),
        format!("INFO [2026-12-18 22:53:39,800] jepsen test runner - jepsen.core Running test\n{plain}"),
        json.to_owned(),
    ] {
        let analysis = import_text(&history);
        assert!(
            check_named(&analysis, "linearizability")
                .text
                .starts_with("No linearization explains \"read 2\" by process 1."),
            "{history}"
        );
        assert_eq!(analysis.problems, [""; 0], "{history}");
    }
}

#[test]
fn independent_keys_are_separate_registers() {
    let history = |read: &str| {
        edn_history(&format!(
            "0 invoke write [:a 1]; 0 ok write [:a 1]; 0 invoke write [:b 2]; 0 ok write [:b 2]; \
             0 invoke cas [:a [1 3]]; 0 ok cas [:a [1 3]]; 1 invoke read [:b nil]; 1 ok read [:b {read}]"
        ))
    };
    assert_eq!(
        [linearizability_verdict(&history("2")), linearizability_verdict(&history("3"))],
        [Some(true), Some(false)]
    );
}

#[test]
fn register_may_start_at_zero() {
    let analysis = import_text(&edn_history("0 invoke read nil; 0 ok read 0"));
    assert!(failing_checks(&analysis).is_empty() && analysis.checks[0].text.ends_with("is initially 0."));
    assert_eq!(
        linearizability_verdict(&edn_history("0 invoke read nil; 0 ok read nil; 0 invoke read nil; 0 ok read 0")),
        Some(false)
    );
}

#[test]
fn unknown_workload_is_shown_but_unchecked() {
    let analysis = import_text(&edn_history("0 invoke txn [[:append 1 2]]; 0 ok txn [[:append 1 2]]"));
    assert!(analysis.checks[0].holds.is_none() && analysis.checks[0].text.starts_with("The history was not checked"));
    assert_eq!(analysis.spans[0].text, "txn [[:append 1 2]]");
}

#[test]
fn truncated_write_is_not_a_violation() {
    let analysis = import_text(
        &edn_history("1 invoke read nil; 0 invoke write 1; 1 ok read 1").replace(":write, :value 1}", ":wr"),
    );
    assert_eq!((analysis.checks[0].holds, analysis.spans.len()), (None, 1));
    assert_eq!(analysis.problems, ["Skipped line 2 of file1, which is truncated or corrupt."]);
}

/// An operation for the brute-force search.
#[derive(Clone, Copy)]
struct SimpleOperation {
    expected: Option<u64>,
    written: Option<u64>,
    /// The indexes of its invocation and of its response among the entries.
    call: usize,
    response: Option<usize>,
}

/// Whether the `remaining` operations can be ordered, starting from a register that holds `value`.
fn is_linearizable(remaining: &[SimpleOperation], value: u64) -> bool {
    if remaining.iter().all(|operation| operation.response.is_none()) {
        return true;
    }
    for (index, operation) in remaining.iter().enumerate() {
        let sees_value = operation.expected.is_none_or(|expected| expected == value);
        let may_be_first =
            remaining.iter().all(|other| other.response.is_none_or(|response| response > operation.call));
        if sees_value && may_be_first {
            let others = [&remaining[..index], &remaining[index + 1..]].concat();
            if is_linearizable(&others, operation.written.unwrap_or(value)) {
                return true;
            }
        }
    }
    false
}

/// Whether the history up to the entry at index `end` is linearizable. The register initially holds 1.
fn is_prefix_linearizable(operations: &[SimpleOperation], end: usize) -> bool {
    let mut prefix: Vec<SimpleOperation> =
        operations.iter().copied().filter(|operation| operation.call <= end).collect();
    for operation in &mut prefix {
        operation.response = operation.response.filter(|&response| response <= end);
    }
    is_linearizable(&prefix, 1)
}

/// The checker and a brute-force search must agree on the verdict and on the first point of failure.
#[test]
fn linearizability_checker_agrees_with_brute_force() {
    const OPERATIONS_PER_HISTORY: usize = 6;

    let mut linearizable_count = 0;
    for seed in 0..600 {
        let mut rng = Rng::new(seed, 1);
        let mut entries = vec!["9 invoke write 1".to_owned(), "9 ok write 1".to_owned()];
        let mut operations = Vec::<SimpleOperation>::new();
        let mut open_calls = Vec::new();

        // Generate a random history of reads, writes and compare-and-sets.
        while operations.len() < OPERATIONS_PER_HISTORY || !open_calls.is_empty() {
            if operations.len() < OPERATIONS_PER_HISTORY && (open_calls.is_empty() || rng.below(2) == 0) {
                let process = operations.len();
                let first_value = 1 + rng.below(2);
                let second_value = 1 + rng.below(3);
                let kinds = [
                    (Some(first_value), None, format!("read {first_value}")),
                    (None, Some(second_value), format!("write {second_value}")),
                    (Some(second_value), Some(first_value), format!("cas [{second_value} {first_value}]")),
                ];
                let (expected, written, text) = kinds[rng.below(3) as usize].clone();
                operations.push(SimpleOperation { expected, written, call: entries.len(), response: None });
                entries.push(format!("{process} invoke {text}"));
                open_calls.push((process, text));
            } else {
                let (process, text) = open_calls.swap_remove(rng.below(open_calls.len() as u64) as usize);
                let succeeds = rng.below(3) > 0;
                if succeeds {
                    operations[process].response = Some(entries.len());
                }
                entries.push(format!("{process} {} {text}", if succeeds { "ok" } else { "info" }));
            }
        }

        let first_failure = (0..entries.len()).find(|&end| !is_prefix_linearizable(&operations, end));
        let result = import_text(&edn_history(&entries.join(";"))).checks.remove(0);
        assert_eq!(
            (result.holds, result.at),
            (Some(first_failure.is_none()), first_failure.map(|at| at as i64)),
            "{entries:?}"
        );
        if first_failure.is_none() {
            linearizable_count += 1;
        }
    }
    assert!((100..500).contains(&linearizable_count), "{linearizable_count} of 600 are linearizable");
}

#[test]
fn porcupine_json_and_html_show_stale_read() {
    let data = load_sample(PORCUPINE);
    let page =
        format!("<!doctype html>\n<title>Porcupine</title>\n<script>\nconst data = {data}\nrender(data)</script>");
    for (text, line) in [(data.clone(), 1), (page, 4)] {
        let analysis = import_text(&text);
        assert_eq!(lane_names(&analysis), ["client 0", "client 1", "client 2", "n1"]);
        assert_eq!(failing_checks(&analysis), ["linearizability", "Porcupine's own model"]);
        let result = &analysis.checks[0];
        assert!(result.text.contains("by client 1") && !result.text.contains("process"), "{}", result.text);
        assert_eq!((result.at, line_numbers(&analysis, &result.lines)), (Some(55_000), vec![line; 3]));
        let outlined = analysis.spans.iter().filter(|span| result.lines.contains(&span.lines[0]));
        assert_eq!(outlined.map(|span| &span.text).collect::<Vec<_>>(), ["write(1)", "write(2)", "read() = 1"]);
        assert_eq!((analysis.spans.len(), analysis.marks.len()), (6, 1));
    }
}

#[test]
fn jepsen_porcupine_conversion_preserves_verdicts() {
    let convert_to = |text: &str, target| convert_text(text, target).expect("the input converts").text;
    let data = convert_to(&load_sample(JEPSEN), Target::Porcupine);
    assert_eq!(import_text(&data).checks, import_text(&load_sample(JEPSEN)).checks);
    assert_eq!(import_text(&convert_to(&data, Target::Jepsen)).checks, import_text(&load_sample(JEPSEN)).checks);
    let analysis = import_text(&convert_to(&load_sample(PORCUPINE), Target::Jepsen));
    assert_eq!((analysis.checks[0].holds, analysis.checks[0].at), (Some(false), Some(55_000)));
}

/// The start time comes from the option, else from Jepsen's log, else from the servers' files.
#[test]
fn history_start_time_follows_precedence() {
    let history = "{:process 0, :type :invoke, :f :write, :value 1, :time 2000000}";
    let log = "2026-12-18 22:53:39,802{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:write\t1";
    let servers = load_sample(super::ETCD_TRACE);
    let call_time_and_has_hint = |files: &[&str], start: Option<i64>| {
        let mut reader = reader_with_files(files);
        if let Some(start) = start {
            reader.start_history_at(start);
        }
        let analysis = reader.finish();
        assert_eq!((lane_names(&analysis), &analysis.problems), (vec!["client 0", "1", "2", "3", "4"], &vec![]));
        let call = analysis.spans.iter().find(|span| span.text == "write 1").expect("the write has a span");
        assert_eq!(analysis.lines[call.lines[0].0 as usize].text, history);
        (call.from, analysis.missing.iter().any(|sentence| sentence.contains("--history-start")))
    };

    assert_eq!(call_time_and_has_hint(&[&servers, history, log], Some(7_000)), (9_000, false));
    assert_eq!(call_time_and_has_hint(&[&servers, history, log], None), (1_797_634_419_802_000, false));
    assert_eq!(call_time_and_has_hint(&[&servers, history], None), (import_text(&servers).begin + 2_000, true));
}

/// Generates a linearizable history of five concurrent clients and five values. Each operation takes effect between its
/// invocation and its response.
fn long_history(operations: usize) -> Vec<String> {
    let mut rng = Rng::new(7, 1);
    let mut register = 0;
    let mut entries = vec!["0 invoke write 0".to_owned(), "0 ok write 0".to_owned()];
    let mut clients = [const { Client::Idle }; 5];
    while entries.len() < 2 * operations {
        let client = rng.below(5) as usize;
        clients[client] = match std::mem::replace(&mut clients[client], Client::Idle) {
            Client::Idle => {
                let request = Request { kind: rng.below(3), value: rng.below(5), new_value: rng.below(5) };
                entries.push(format!("{client} invoke {}", request.text()));
                Client::Invoked(request)
            }
            Client::Invoked(request) => Client::Executed(format!("{client} {}", request.execute(&mut register))),
            Client::Executed(response) => {
                entries.push(response);
                Client::Idle
            }
        };
    }
    entries
}

enum Client {
    Idle,
    Invoked(Request),
    /// The request has taken effect, and this response is in flight.
    Executed(String),
}

struct Request {
    /// `READ`, `WRITE`, or else a compare-and-set from `value` to `new_value`.
    kind: u64,
    value: u64,
    new_value: u64,
}

impl Request {
    const READ: u64 = 0;
    const WRITE: u64 = 1;

    fn text(&self) -> String {
        match self.kind {
            Self::READ => format!("read {}", self.value),
            Self::WRITE => format!("write {}", self.value),
            _ => format!("cas [{} {}]", self.value, self.new_value),
        }
    }

    /// Applies the request to `register`, and returns its completion.
    fn execute(mut self, register: &mut u64) -> String {
        match self.kind {
            Self::READ => self.value = *register,
            Self::WRITE => *register = self.value,
            _ if self.value == *register => *register = self.new_value,
            _ => return format!("fail {}", self.text()),
        }
        format!("ok {}", self.text())
    }
}

#[test]
fn long_history_detects_late_invalid_read() {
    let mut entries = long_history(1_000);
    assert_eq!(linearizability_verdict(&edn_history(&entries.join(";"))), Some(true));
    let index = entries.iter().rposition(|entry| entry.starts_with("1 ok read")).expect("client 1 reads");
    entries[index] = "1 ok read 9".into();
    let result = import_text(&edn_history(&entries.join(";"))).checks.remove(0);
    assert_eq!((result.at, result.text.contains("step limit")), (Some(index as i64), false));
}

/// Porcupine writes a partial linearization after a violation and after a timeout alike.
#[test]
fn partial_porcupine_linearization_is_undecided() {
    let history = r#"[{"ClientId":0,"Start":0,"End":100,"Description":"put(1)"},
        {"ClientId":0,"Start":200,"End":300,"Description":"get() -> 1"}]"#;
    for (steps, expected) in [(r#"{"Index":0}"#, None), (r#"{"Index":0},{"Index":1}"#, Some(true))] {
        let analysis =
            import_text(&format!(r#"{{"Partitions":[{{"History":{history},"PartialLinearizations":[[{steps}]]}}]}}"#));
        assert_eq!(check_named(&analysis, "linearizability").holds, Some(true));
        assert_eq!(check_named(&analysis, "Porcupine's own model").holds, expected);
    }
}

/// The keys are those of porcupine-rs 0.3.0.
#[test]
fn porcupine_rs_json_and_html_show_stale_read() {
    let data = r#"{"partitions":[{"history":[
        {"clientId":0,"start":0,"originalStart":"0","end":100,"originalEnd":"1000000","description":"put(1)"},
        {"clientId":0,"start":200,"originalStart":"2000000","end":300,"originalEnd":"3000000","description":"put(2)"},
        {"clientId":1,"start":400,"originalStart":"4000000","end":500,"originalEnd":"5000000","description":"get() -> 1"}
        ],"partialLinearizations":[[{"index":0},{"index":1}]]}],
        "annotations":[{"clientId":null,"tag":"n1","start":200,"end":200,"description":"crash","details":""}]}"#;
    let page = format!("<!doctype html>\n<title>Porcupine-rs</title>\n<script>\nconst data = {data}\nrender(data)");
    for text in [data, &page] {
        let analysis = import_text(text);
        assert_eq!(lane_names(&analysis), ["client 0", "client 1", "n1"]);
        let result = check_named(&analysis, "linearizability");
        assert_eq!((result.holds, result.at), (Some(false), Some(5_000)));
        assert!(check_named(&analysis, "Porcupine's own model").text.contains("2 of 3"));
    }
    // Kafka's reassignment files have the same first key.
    assert!(!import_text(r#"{"partitions":[{"topic":"a"}]}"#).problems.concat().contains("(Porcupine history)"));
}
