//! Tests of the built-in programs and of the runtime's limits.

use super::*;

/// Runs the requests in order. Returns the responses and the final state.
fn run_requests(runtime: &Wasm, program: &str, requests: &[&[u8]]) -> (Vec<AgentResponse>, State) {
    let mut responses = Vec::new();
    let mut state = State::default();
    for request in requests {
        let RunResult { response, change, .. } = state.run(runtime, program, &Bytes::copy_from_slice(request));
        state.apply(&change);
        responses.push(response);
    }
    (responses, state)
}

fn successful_responses(program: &str, requests: &[&[u8]]) -> Vec<Bytes> {
    let (responses, _) = run_requests(&Wasm::builtin(), program, requests);
    responses.into_iter().map(Result::unwrap).collect()
}

/// Runs a program that stores a key and then does `body`.
fn run_after_write(body: &str) -> (AgentResponse, State) {
    let mut runtime = Wasm::builtin();
    let text = format!(
        r#"(module (import "agent" "set" (func $set (param i32 i32 i32 i32))) (memory (export "memory") 1)
           (func $write (param i32) (call $set (i32.const 0) (i32.const 1) (i32.const 0) (local.get 0)))
           (func (export "handle") (call $write (i32.const 1)) {body}))"#
    );
    runtime.install("test", text.as_bytes()).unwrap();
    let (mut responses, state) = run_requests(&runtime, "test", &[b""]);
    (responses.remove(0), state)
}

#[test]
fn counter_adds_requests() {
    let [zero, two, five, seven] = [0, 2, 5, 7].map(u64::to_le_bytes);
    assert_eq!(successful_responses("counter", &[b"", &two, &five, b""]), [&zero[..], &two, &seven, &seven]);
}

#[test]
fn queue_pops_jobs_in_fifo_order() {
    let [zero, one, two] = [0, 1, 2].map(u64::to_le_bytes);
    let actual = successful_responses("queue", &[b"+wash", b"+dry", b"-", b"?", b"-", b"-", b"?"]);
    assert_eq!(actual, [&one[..], &two, b"wash", &one, b"dry", b"", &zero]);
}

#[test]
fn cache_evicts_key_on_slot_collision() {
    let actual = successful_responses("cache", &[b"Aa", b"Aa=1", b"b=22", b"Aa", b"BB", b"BB=3", b"Aa", b"BB", b"b"]);
    assert_eq!(actual, ["", "", "", "1", "", "", "", "3", "22"]);
}

#[test]
fn relay_forwards_payload_and_rejects_invalid_messages() {
    let runtime = Wasm::builtin();
    let relay = |request: String| {
        let result = State::default().run(&runtime, "relay", &request.into());
        assert!(result.response.is_ok() || result.change.0.is_empty() && result.messages.is_empty());
        result
            .response
            .map(|_| result.messages.into_iter().map(|message| (message.to, message.bytes)).collect::<Vec<_>>())
    };
    assert_eq!(relay("a,b-2 c d".into()), Ok(["a", "b-2"].map(|name| (name.into(), "c d".into())).into()));
    assert_eq!(relay("a".into()), Ok(Vec::new()));
    for names in ["", "a,", "a/b", "é", &"a".repeat(65)] {
        assert_eq!(relay(format!("{names} x")), Err(Fault::NoName), "{names}");
    }
    assert_eq!(relay(format!("{}a x", "a,".repeat(2_048))), Err(Fault::TooLarge));
}

#[test]
fn failed_request_leaves_state_unchanged() {
    let (_, state_after_success) = run_after_write("");
    assert_ne!(state_after_success, State::default());

    for (body, fault) in [
        ("(loop (memory.fill (i32.const 0) (i32.const 0) (i32.const 65536)) (br 0))", Fault::OutOfFuel),
        ("unreachable", Fault::Trap),
        ("(call $write (i32.const 65537))", Fault::Trap),
        ("(loop (call $write (i32.const 65536)) (br 0))", Fault::TooLarge),
        ("(if (i32.lt_s (memory.grow (i32.const 256)) (i32.const 0)) (then unreachable))", Fault::Trap),
    ] {
        assert_eq!(run_after_write(body), (Err(fault), State::default()), "{body}");
    }

    let (responses, _) = run_requests(&Wasm::builtin(), "absent", &[b""]);
    assert_eq!(responses, [Err(Fault::NoProgram)]);
}

#[test]
fn install_rejects_invalid_program_with_one_line_error() {
    let handle = r#"(func (export "handle"))"#;
    let unknown_import = format!(r#"(module (import "os" "exit" (func)) {handle})"#);
    let oversized_memory = format!("(module (memory 257) {handle})");
    for text in ["hello", "(module)", &unknown_import, &oversized_memory] {
        let error = Wasm::builtin().install("test", text.as_bytes()).unwrap_err();
        assert_eq!(error.to_string().lines().count(), 1);
    }
}

#[test]
fn syntax_error_reports_line_and_column() {
    for padding in [0, 1_000] {
        let text = format!("(module\n  (func (export \"handle\") (i32.cons 1)){})", " ".repeat(padding));
        let error = Wasm::empty().install("test", text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains("line 2, column 28: ") && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn counter_traps_on_malformed_number() {
    let (responses, _) = run_requests(&Wasm::builtin(), "counter", &[b"5", b"123456789"]);
    assert_eq!(responses, [Err(Fault::Trap), Err(Fault::Trap)]);
}

#[test]
fn state_digest_is_independent_of_history() {
    let runtime = Wasm::builtin();
    let state_after = |requests: &[&[u8]]| run_requests(&runtime, "cache", requests).1;
    assert_eq!(state_after(&[b"a=1", b"b=2"]), state_after(&[b"b=77", b"a=1", b"b=2"]));
    assert_ne!(state_after(&[b"a=1", b"b=2"]).digest(), state_after(&[b"a=2", b"b=1"]).digest());
}
