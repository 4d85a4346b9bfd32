//! Tests of steps that wait for a condition or a message.

use quorumscope_core::record::Command;
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use crate::scenario::{Run, Scenario};

fn parse_scenario(steps: &str) -> Result<Scenario, String> {
    let text = format!("protocol = \"raft\"\nnodes = 3\nseed = 3\nuntil = \"3s\"\n{steps}");
    Scenario::from_toml(&text).map_err(|error| error.to_string())
}

fn valid_scenario(steps: &str) -> Scenario {
    parse_scenario(steps).unwrap_or_else(|error| panic!("{error}"))
}

fn completed_run(scenario: &Scenario) -> Run {
    let mut run = Run::new(scenario).expect("valid scenario");
    run.run_to_end();
    run
}

/// A chain of steps in which each waits for an effect of the previous one.
const CHAINED_STEPS: &str = r#"
[protocol-config]
election_timeout = ["10s", "20s"]
pre_vote = false
check_quorum = false
[[step]]
at = "0s"
timeout = "n1"
[[step]]
when = "n1 leads"
within = "1s"
bind = { old = "leader" }
crash = "old"
[[step]]
when = "no node leads"
delay = "40ms"
timeout = "n2"
[[step]]
after = { sent = "request-vote", from = "n2", to = ["n3", "old"] }
expect = { role = { node = "n2", is = "candidate" }, leaders = 0 }
[[step]]
after = { arrived = "heartbeat", to = "n3" }
restart = "old"
[[step]]
when = { leader = "n2", term = { at_least = 2 } }
[[step]]
delay = "100ms"
expect = { role = { node = "old", is = "follower" } }
[[step]]
skew = { node = "n3", by = "1ms" }
[[step]]
at = "2s"
when = "n3 is in term 2"
pause = "n3"
[[expect]]
always = true
invariant = "any"
"#;

#[test]
fn waiting_steps_run_in_sequence() {
    let scenario = valid_scenario(CHAINED_STEPS);
    let run = completed_run(&scenario);
    assert!(run.error().is_none() && run.succeeded(), "{:?} {:?}", run.error(), run.expectations());
    let sentences: Vec<&str> = run.expectations().iter().map(|result| result.sentence.as_str()).collect();
    assert_eq!(
        sentences[1],
        "After request-vote from n2 to n3, old was sent: there is no leader; the role of n2 is candidate."
    );
    let settled: Vec<_> = run.expectations().iter().map(|result| result.settled.expect("at the end")).collect();
    assert!(settled[1] < settled[2] && settled[2] < Time(2_000_000), "{settled:?}");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario), "{}", scenario.to_toml());
}

/// A waiting step runs at the same instant, however the caller advances the run.
#[test]
fn step_size_and_forks_preserve_wait_timing() {
    let scenario = valid_scenario(CHAINED_STEPS);
    let expected_digest = completed_run(&scenario).simulation().digest();
    let mut stepwise = Run::new(&scenario).expect("valid scenario");
    stepwise.set_recording(false);
    for at in (0..3_000).map(|millis| Time(millis * 1_000)) {
        stepwise.run_until(at);
        stepwise = stepwise.clone();
    }
    stepwise.run_to_end();
    assert_eq!(stepwise.simulation().digest(), expected_digest);
}

/// An interactive command between a step and its waiting successor joins the list, and does not wait itself.
#[test]
fn interactive_command_between_waiting_steps_replays() {
    let scenario = valid_scenario(CHAINED_STEPS);
    for at in [1, 20_000, 60_000, 110_000, 400_000, 2_000_000] {
        for event_count in 0..12 {
            let mut run = Run::new(&scenario).expect("valid scenario");
            run.set_lenient(true);
            run.run_until(Time(at));
            for _ in 0..event_count {
                assert!(run.step());
            }
            run.command(Command::Skew { node: NodeId(3), by: TimeDelta(7) }).expect("a clock");
            let saved = Scenario::from_toml(&run.scenario().to_toml()).expect("the input is readable");
            assert_eq!(&saved, run.scenario());
            run.run_to_end();

            let mut replayed = Run::new(&saved).expect("valid scenario");
            replayed.set_lenient(true);
            replayed.run_to_end();
            assert_eq!(replayed.simulation().digest(), run.simulation().digest(), "{at} {event_count}");
        }
    }
}

#[test]
fn unmet_wait_reports_missing_trigger() {
    let run_error =
        |steps: &str| completed_run(&valid_scenario(steps)).error().map(ToString::to_string).unwrap_or_default();
    let unmet_condition = "[[step]]\nwhen = \"n2 is in term 9\"\nwithin = \"2s\"\ncrash = \"n2\"\n";
    assert_eq!(
        run_error(unmet_condition),
        "step 1 (when the term of n2 is 9: crash = \"n2\"): within 2s this condition was not met: \
         the term of n2 is 9 (n2 is in term 1)"
    );
    let missing_message = "[[step]]\nafter = { arrived = \"install-snapshot\", to = \"n2\" }\ncrash = \"n2\"\n\
                           [[step]]\ndelay = \"1s\"\nheal = true\n";
    assert_eq!(
        run_error(missing_message),
        "step 1 (after install-snapshot to n2 arrived: crash = \"n2\"): when the run ended, no install-snapshot to n2 \
         had arrived"
    );
}

#[test]
fn waiting_step_does_not_block_timed_step() {
    let steps = "[[step]]\nat = \"100ms\"\npartition = [[\"n1\"], [\"n2\"], [\"n3\"]]\n[[step]]\nwhen = \"a node leads\"\n\
                 expect = { term = { at_least = 1 } }\n[[step]]\nat = \"1s\"\nheal = true\n";
    let run = completed_run(&valid_scenario(steps));
    assert!(run.succeeded(), "{:?}", run.error());
    assert!(run.expectations()[0].settled > Some(Time(1_000_000)));
}

#[test]
fn delayed_step_text_includes_delay() {
    let run = completed_run(&valid_scenario(
        "[[step]]\nwhen = \"a node leads\"\ndelay = \"100ms\"\nexpect = { leaders = 1 }\n",
    ));
    assert_eq!(run.expectations()[0].text, "100 ms after one node leads: expect = { leaders = 1 }");
}

#[test]
fn invalid_wait_conditions_are_rejected() {
    for (step, expected) in [
        ("after = 12\nheal = true", "line 6: after: expected a message such as { arrived = "),
        ("when = \"n2 wins\"\nheal = true", "line 6: when: a step can wait for \"n2 leads\", "),
        ("when = \"n2 is candidat\"", "line 6: when: unknown role \"candidat\"; did you mean \"candidate\"?"),
        ("when = \"n9 leads\"", "line 6: when: there is no node n9 in this scenario; valid nodes: n1, n2, n3"),
        ("when = { leadr = \"n1\" }", "line 6: unknown key \"leadr\"; did you mean \"leader\"?"),
        ("when = { live = true }", "line 6: \"live\" is checked over the whole run, so a step cannot wait for it"),
        (
            "when = { violation = \"linearizability\" }",
            "line 6: a step cannot wait for a \"violation\" of linearizability, which is checked only after the run",
        ),
        ("when = \"n1 leads\"\nafter = { sent = \"any\" }", "line 7: a step can have only one trigger"),
        (
            "after = \"50ms\"\nheal = true",
            "line 6: after: expected a message such as { arrived = \"heartbeat\", from = \"n1\" }; to wait",
        ),
        (
            "after = { arrived = \"heartbeet\" }",
            "line 6: arrived: unknown message kind \"heartbeet\"; did you mean \"heartbeat\"?",
        ),
        ("after = { from = \"n1\" }", "line 6: a message trigger needs either sent = "),
        (
            "at = \"1s\"\nwithin = \"2s\"\nheal = true",
            "line 7: \"within\" limits how long a step waits, so it needs a trigger",
        ),
        ("delay = \"1s\"", "line 5: a step needs an action"),
        ("delay = \"1s\"\nexpect = {}", "line 7: a step's expectation needs a condition"),
    ] {
        let error = parse_scenario(&format!("[[step]]\n{step}\n")).expect_err(step);
        assert!(error.starts_with(expected), "{step}: {error}");
    }
}
