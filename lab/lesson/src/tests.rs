//! Host-independent tests of the lesson format.

use super::*;

const LESSON_FILE: &str = r#"name = "Votes"
scenario = "five"
seed = 2
[network]
drop = 0.1
[[page]]
at = "1ms"
show = ["cluster"]
with.nodes = 3
with.rules = { "raft.vote" = false }
with.step = [{ at = "2ms", crash = ["n1"] }]
text = "n1 crashes, and n2 waits."
ask = "Who leads?"
choices = [{ say = "n3", by = "1s", leader = "n3" }, { say = "No node", at = "1s", leaders = 0 }]
events = [{ at = "2ms", line = "n1 crashed", say = "n1 is down in term 7." }]
why = "n3 was first."
[[page]]
at = "1ms"
text = "Again."
ask = "Now?"
choices = [{ say = "Yes", by = "1s", leaders = 1 }, { say = "No", at = "1s", leaders = 0 }]
why = "Because."
"#;

fn five_node_scenario(name: &str) -> Result<String, String> {
    let text = "nodes = 5\nseed = 1\n[network]\nlatency = '5ms'\n[[step]]\nheal = true\n[[expect]]\nleaders = 1";
    if name == "five" { Ok(text.into()) } else { Err("no such scenario".into()) }
}

fn sample_lesson() -> Lesson {
    Lesson::read(LESSON_FILE).expect("the lesson is valid")
}

#[test]
fn page_overrides_values_merges_tables_appends_steps() {
    let lesson = sample_lesson();
    let script_text =
        |page: usize| lesson.script(&lesson.pages[page], &five_node_scenario).expect("the scenario is built in").text;
    let expected = "name = \"Votes\"\nseed = 2\nnodes = 3\n[network]\nlatency = '5ms'\ndrop = 0.1\n[[step]]\nheal = true\n\
                 [rules]\n\"raft.vote\" = false\n[[step]]\nat = \"2ms\"\ncrash = [\"n1\"]\n";
    assert_eq!(script_text(0), expected);
    assert!(script_text(1).contains("nodes = 5") && !script_text(1).contains("crash"), "a change applies to one page");
    assert_eq!(lesson.pages[1].show, lesson.pages[0].show);
}

#[test]
fn script_lines_map_to_lesson_lines() {
    let lesson = sample_lesson();
    let mut script = lesson.script(&lesson.pages[0], &five_node_scenario).expect("the scenario is built in");
    script.push_expectation(&lesson.pages[0].choices[0]);
    for (key, line) in [("latency", 2), ("drop", 5), ("crash", 11), ("leader", 14)] {
        let script_index = script.text.lines().position(|text| text.starts_with(key)).expect(key);
        assert_eq!(lesson.error(script.source_offset(script_index + 1), "").line, line, "{key}");
    }
}

#[test]
fn errors_give_line_and_hint() {
    for (original, replacement, expected) in [
        ("ask = \"Now?\"", "aks = \"Now?\"", "line 20: unknown page key \"aks\"; valid keys: at, until,"),
        ("ask = \"Now?\"", "", "line 17: a page needs \"ask\", its question"),
        ("ask = \"Now?\"", "ask = 3", "line 20: ask: expected a quoted string"),
        ("ask = \"Now?\"", "ask = \"Now?", "line 20: "),
        ("{ say = \"Yes\", by = \"1s\", leaders = 1 }, ", "", "line 21: a question needs 2 to 6 choices"),
        ("say = \"Yes\", ", "", "line 21: a choice needs \"say\""),
        ("line = \"n1 crashed\", ", "", "line 15: an event needs a fact"),
        ("name = \"Votes\"", "", "line 1: a lesson needs \"name\""),
    ] {
        let message = Lesson::read(&LESSON_FILE.replace(original, replacement)).expect_err(expected).to_string();
        assert!(message.starts_with(expected), "{message}");
    }
}

#[test]
fn truncated_file_never_panics() {
    for lesson in (0..LESSON_FILE.len()).step_by(3).filter_map(|end| Lesson::read(&LESSON_FILE[..end]).ok()) {
        assert!(lesson.script(&lesson.pages[0], &five_node_scenario).is_ok());
    }
}

#[test]
fn verdict_names_correct_answer() {
    let pages = sample_lesson().pages;
    assert_eq!(pages[0].verdict(Some(1), Some(0)), "The answer: n3.");
    assert_eq!(pages[0].verdict(Some(0), Some(0)), "Correct: n3.");
    assert_eq!(pages[0].verdict(None, Some(0)), "The answer: n3.");
    assert_eq!(pages[1].verdict(Some(1), Some(0)), "The answer: Yes.");
    assert_eq!(earliest_choice([None, Some(7), Some(3), Some(3)]), Some((2, 3)));
}

#[test]
fn unverified_words_lists_unsupported_names_and_numbers() {
    let unverified_words = |answer| {
        sample_lesson().pages[0].unverified_words(answer).into_iter().map(|word| word.text).collect::<Vec<_>>()
    };
    assert_eq!(unverified_words(0), ["n2", "7"]);
    assert_eq!(unverified_words(1), ["n2", "n3", "7"]);
}

#[test]
fn unverified_claims_ignore_outside_facts() {
    let claims = |text: &str| {
        let file = LESSON_FILE.replace("n1 crashes, and n2 waits.", text).replace(" in term 7", "");
        let lesson = Lesson::read(&file).expect(text);
        let claims = lesson.pages[0].unverified_claims(0, &|time| time == "2ms");
        claims.into_iter().map(|claim| claim.text).collect::<Vec<_>>().join(" ")
    };
    for text in [
        "On 2 November 2020, at 14:43 UTC, etcd 3.4 lost n1 for 43 seconds, or 43 s. It took 6 minutes.",
        "See [report 17](https://a.org/n7/2020), https://a.org/n8 and RFC 9000.",
        "It was a long term. 2021 began with 5 nodes, 60 ms apart, and wrote entries 5 minutes later.",
        "The real cluster was in term `4711` at `300 ms`, on `n2-standard-4`.",
        "n1 crashes at 2 ms.",
    ] {
        assert_eq!(claims(text), "", "{text}");
    }
    for (text, expected) in [
        ("**n7**'s vote reaches [c2](a).", "n7 c2"),
        ("Term 4 follows [[view]] **5** (index 6), and sequence number 8.", "4 5 6 8"),
        ("It has entries 4, 5 and 6. 7 days pass.", "4 5 6"),
        ("At 300 ms it waits, and at 1.5s it leads.", "300ms 1.5s"),
    ] {
        assert_eq!(claims(text), expected);
    }
}

#[test]
fn misspelt_page_header_is_detected_as_lesson() {
    for header in ["[[page]]", "[[ page ]]", "[page]", "[[pages]]"] {
        assert!(Lesson::is_lesson(&LESSON_FILE.replace("[[page]]", header)), "{header}");
    }
    assert!(!Lesson::is_lesson("name = \"[[page]]\"\n[[step]]\n"));
}

#[test]
fn expectation_that_nothing_checks_is_rejected() {
    for keys in ["expect = [{ at = '1s', leaders = 2 }]", "step = [{ at = '1s', expect = { leaders = 2 } }]"] {
        let page = "[[page]]\nat = '1s'\ntext = 'A'\nask = 'B'\nwhy = 'C'\nchoices = [{ say = 'D' }, { say = 'E' }]";
        for file in [format!("name = 'A'\n{keys}\n{page}"), format!("name = 'A'\n{page}\nwith.{keys}")] {
            let message = Lesson::read(&file).expect_err(&file).to_string();
            assert!(message.contains("a lesson cannot have \"expect\""), "{message}");
        }
    }
}
