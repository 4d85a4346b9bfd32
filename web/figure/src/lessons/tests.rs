//! Tests of the built-in lessons, and of checks, errors and links for custom lessons.

use quorumscope_core::rules::Rule;

use super::*;

/// The example of the documentation.
fn example() -> &'static str {
    let page = include_str!("../../../../docs/how-to/teaching.md");
    let (_, from_example) = page.split_once("```toml\n").expect("the page has an example");
    let (example, _) = from_example.split_once("```").expect("the example ends");
    example
}

fn problem_messages(text: &str) -> Vec<String> {
    let lesson = Lesson::read(text).expect("it is a lesson");
    lesson.check().flat_map(|page| page.problems).map(|problem| problem.message).collect()
}

/// The answer that each page's explanation assumes.
const EXPECTED_ANSWERS: [&[usize]; 20] = [
    &[1, 2, 0],
    &[3, 0, 1, 0],
    &[2, 0, 1, 0],
    &[0, 2, 1],
    &[0, 1, 0, 1, 1],
    &[0, 1, 0, 1],
    &[0, 1, 1, 0],
    &[2, 0, 0, 0, 1],
    &[0, 2, 1],
    &[0, 2, 1],
    &[2, 0, 1, 2, 0],
    &[0, 1, 1, 0],
    &[0, 2, 1, 1],
    &[0, 0, 1],
    &[1, 0, 1],
    &[1, 0, 1, 0],
    &[2, 0, 1],
    &[1, 0, 1, 0],
    &[1, 0, 1],
    &[1, 0, 1],
];

/// Each event that a lesson names occurs before its page stops.
#[test]
fn built_in_lessons_match_their_runs() {
    for (lesson, expected_answers) in all().zip(EXPECTED_ANSWERS) {
        let id = lesson.id();
        let pages = lesson.check().collect::<Vec<_>>();
        let problems: Vec<_> = pages.iter().flat_map(|page| &page.problems).map(Error::to_string).collect();
        assert_eq!(problems, [""; 0], "{id:?}");
        assert_eq!(pages.iter().filter_map(|page| page.answer).collect::<Vec<_>>(), expected_answers, "{id:?}");
        assert!(lesson.file.pages.iter().all(|page| !page.events.is_empty()), "{id:?}");
    }
}

/// The timing rules extend the papers, so they must not affect what a lesson shows.
#[test]
fn lessons_keep_the_papers_timing() {
    let extensions = [
        Rule::PbftKeepTimeout,
        Rule::PbftReplaceSlowPrimary,
        Rule::HotStuffKeepTimeout,
        Rule::HotStuffSkipFaultyLeader,
    ];
    let event_lines = |lesson: &Lesson| {
        let mut pages = Vec::new();
        for (mut page, slide) in lesson.check().zip(&lesson.slides) {
            // A page without timers shows a timeout only if it expires.
            if !slide.show.details.timers {
                page.lines.retain(|(_, line)| !line.contains("set a timeout of"));
            }
            pages.push(page.lines);
        }
        pages
    };
    for lesson in all().filter(|lesson| lesson.slides[0].scenario.protocol.is_bft()) {
        let mut without_extensions = Lesson::read(&lesson.file.text).expect("a valid lesson");
        for Slide { scenario, .. } in &mut without_extensions.slides {
            scenario.rules_off.extend(extensions.iter().filter(|rule| scenario.protocol.has_rule(**rule)));
        }
        assert_eq!(event_lines(&lesson), event_lines(&without_extensions), "{:?}", lesson.id());
    }
}

#[test]
fn verdicts_avoid_bare_values_and_repeated_no() {
    for (lesson, expected_answers) in all().zip(EXPECTED_ANSWERS) {
        for (page, answer) in lesson.file.pages.iter().zip(expected_answers) {
            let statement = page.choices[*answer].statement.as_str();
            let is_value = statement.chars().all(|character| character.is_ascii_digit())
                || statement.chars().all(char::is_lowercase);
            assert!(
                !is_value && !matches!(statement, "Yes" | "No" | "Nothing" | "Nobody"),
                "{}: {statement}",
                page.question.text
            );
        }
    }
}

#[test]
fn check_rejects_claims_that_run_contradicts() {
    assert_eq!(problem_messages(example()), [""; 0]);
    for (original, replacement, problem) in [
        (
            "node = \"n2\", is = \"candidate\"",
            "node = \"n2\", is = \"leader\"",
            "this event does not occur; instead, n2 is",
        ),
        ("line = \"n1 crashed\"", "line = \"n1 refused\"", "no line since the previous event contains"),
        ("n2 asks for votes.", "n2 asks n7 for votes.", "no event of this page names \"n7\""),
        ("by = \"300ms\", leader = \"n2\"", "by = \"300ms\", leader = \"n1\"", "this choice is already true before"),
        ("by = \"300ms\", leader = \"n2\"", "by = \"300ms\", leader = \"n3\"", "none of the choices becomes true"),
    ] {
        assert!(example().contains(original), "{original}");
        let messages = problem_messages(&example().replace(original, replacement));
        assert!(messages.iter().any(|message| message.starts_with(problem)), "{problem}: {messages:?}");
    }
}

#[test]
fn only_custom_lessons_may_state_outside_facts() {
    let with_text = |text: &str| example().replace("is about to crash.", text);
    let outage = with_text("failed on 2 November 2020, at 14:43, for 6 minutes. Here it crashes at 0.1 s.");
    assert_eq!(problem_messages(&outage), [""; 0]);
    let built_in = Lesson { number: Some(0), ..Lesson::read(&outage).expect("it is a lesson") };
    assert!(built_in.check().flat_map(|page| page.problems).any(|problem| problem.message.contains("\"2020\"")));

    for (text, word) in [("crashes at 150 ms.", "\"150ms\""), ("leads [[term]] 9.", "\"9\"")] {
        assert!(problem_messages(&with_text(text)).concat().contains(word), "{text}");
    }
}

#[test]
fn check_reports_script_url_in_any_text() {
    for text in ["is about to crash.", "What happens", "The others wait", "has crashed.", "majority.", "Raft paper"] {
        let messages = problem_messages(&example().replace(text, "[a](javascript:b)"));
        assert!(matches!(&messages[..], [problem] if problem.contains("is not allowed")), "{text}: {messages:?}");
    }
}

#[test]
fn lesson_builds_on_any_built_in_name() {
    for name in catalogue::all_names() {
        let choice = "{ say = 'a', at = '1s', leaders = 1 }";
        let page = format!("at = '1ms'\ntext = 'a'\nask = 'b'\nwhy = 'c'\nchoices = [{choice}, {choice}]");
        let lesson = Lesson::read(&format!("name = 'a'\nscenario = '{name}'\n[[page]]\n{page}"));
        assert!(lesson.is_ok(), "{name}: {lesson:?}");
    }
}

/// The example, with further steps after n2 has taken over.
fn example_with_steps(steps: &str) -> String {
    example().replace("timeout = \"n2\" }", &format!("timeout = \"n2\" }}, {steps}"))
}

#[test]
fn check_rejects_answer_that_stops_being_true() {
    let leader_crashes = example_with_steps("{ at = '1s', crash = 'n2' }");
    let at_one_instant = leader_crashes.replace("by = \"300ms\", leader", "at = \"300ms\", leader");
    let leader_returns = example_with_steps(
        "{ at = '1s', crash = 'n2' }, { at = '1050ms', restart = 'n2' }, { at = '1060ms', timeout = 'n2' }",
    );
    for lesson in [leader_crashes, at_one_instant, leader_returns] {
        let messages = problem_messages(&lesson);
        assert!(
            matches!(&messages[..], [problem] if problem.starts_with("this answer does not stay true")),
            "{messages:?}"
        );
    }
}

#[test]
fn holds_until_limits_how_long_answer_must_hold() {
    let problems_until = |time: &str| {
        let page = format!("[[page]]\nholds_until = '{time}'");
        problem_messages(&example_with_steps("{ at = '1s', crash = 'n2' }").replace("[[page]]", &page)).concat()
    };
    assert_eq!(problems_until("900ms"), "");
    assert!(problems_until("1100ms").starts_with("this answer does not stay true"));
    assert!(problems_until("100ms").starts_with("the answer must hold until the page stops"));
}

/// All other answers stay true as their runs play on, which `built_in_lessons_match_their_runs` checks.
#[test]
fn questions_about_passing_state_name_their_moment() {
    for lesson in all() {
        for page in lesson.file.pages.iter().filter(|page| page.holds_until.is_some()) {
            let question = &page.question.text;
            assert!(
                ["in this term", "right now", "at once"].iter().any(|words| question.contains(words)),
                "{question}"
            );
        }
    }
}

/// A learner who always picks the same position, or by length, scores within three pages of random guessing.
#[test]
fn position_and_length_do_not_predict_answer() {
    let mut pages: Vec<(Vec<usize>, usize)> = Vec::new();
    for (lesson, answers) in all().zip(EXPECTED_ANSWERS) {
        let lengths = |page: &Page| page.choices.iter().map(|choice| choice.statement.len()).collect();
        pages.extend(lesson.file.pages.iter().map(lengths).zip(answers.iter().copied()));
    }
    let chance_score: f64 = pages.iter().map(|(lengths, _)| 1.0 / lengths.len() as f64).sum();

    type Strategy = fn(&[usize]) -> Option<usize>;
    let strategies: [(&str, Strategy); 5] = [
        ("first", |_| Some(0)),
        ("second", |_| Some(1)),
        ("last", |lengths| Some(lengths.len() - 1)),
        ("longest", |lengths| (0..lengths.len()).max_by_key(|choice| lengths[*choice])),
        ("shortest", |lengths| (0..lengths.len()).min_by_key(|choice| lengths[*choice])),
    ];
    for (name, pick) in strategies {
        let score = pages.iter().filter(|(lengths, answer)| pick(lengths) == Some(*answer)).count();
        assert!(
            (score as f64 - chance_score).abs() <= 3.0,
            "{name} is right on {score} pages, and chance on {chance_score:.1}"
        );
    }
}

#[test]
fn small_screen_shows_panel_that_is_named_first() {
    for (show, expected) in [
        ("\"cluster\"", (Panels::Picture, Panels::Picture)),
        ("\"log\"", (Panels::Table, Panels::Table)),
        ("\"log\", \"cluster\"", (Panels::Both, Panels::Table)),
        ("\"cluster\", \"log\"", (Panels::Both, Panels::Both)),
        ("\"lanes\", \"log\"", (Panels::Both, Panels::Picture)),
    ] {
        let lesson = Lesson::read(&example().replace("\"cluster\"", show)).expect(show);
        assert_eq!((lesson.slides[0].show.large, lesson.slides[0].show.small), expected, "{show}");
    }
}

#[test]
fn lesson_errors_report_line_number() {
    for (original, replacement, message) in [
        ("crash = \"n1\"", "crash = \"n9\"", "there is no node n9"),
        ("leader = \"n2\"", "leeder = \"n2\"", "did you mean \"leader\"?"),
        ("\"timers\"", "\"timer\"", "did you mean \"timers\"?"),
        ("\"timers\"", "\"lanes\"", "one of cluster, lanes and round"),
        ("at = \"99ms\"", "at = \"soon\"", "soon"),
        ("[[leader]]", "[[boss]]", "no term \"boss\""),
        ("at = \"300ms\", leaders", "at = \"1ms\", leaders", "no earlier than the start of its page"),
        ("nodes = 3", "scenario = \"split-vot\"", "did you mean \"split-vote\"?"),
    ] {
        let line = example().lines().position(|line| line.contains(original)).expect(original) + 1;
        let error = Lesson::read(&example().replacen(original, replacement, 1)).expect_err(replacement);
        assert!(error.line == line && error.message.contains(message), "{replacement} in line {line}: {error}");
    }
}

#[test]
fn link_references_built_in_or_embeds_custom_lesson() {
    let parse_link = |link: &str| link::parse(link.strip_prefix(link::PREFIX).expect("it has the prefix"));
    let figure_8 = by_id("figure-8").expect("it is built in");
    assert_eq!(link::fragment(&figure_8, 2), "#learn=figure-8/3");
    assert_eq!(parse_link("#learn=figure-8/3"), Ok((figure_8, 2)));
    assert_eq!(parse_link("#learn=figure-8/0"), Err("this lesson has pages 1 to 4".into()));
    assert!(parse_link("#learn=figur-8").is_err_and(|error| error.ends_with("did you mean \"figure-8\"?")));

    let custom_lesson = Arc::new(Lesson::read(example()).expect("it is a lesson"));
    let link = link::fragment(&custom_lesson, 0);
    assert_eq!(parse_link(&link), Ok((custom_lesson, 0)));
    assert!((link::PREFIX.len()..link.len()).step_by(7).all(|end| parse_link(&link[..end]).is_err()));
}

/// The exceptions are the pages that teach an extension, and say so.
#[test]
fn lessons_use_papers_preset() {
    let mut exceptions = Vec::new();
    for lesson in all() {
        for (slide, page) in lesson.slides.iter().zip(1..) {
            let protocol = slide.scenario.protocol;
            let has_preset = protocol.supports(quorumscope_lab::protocols::Feature::PaperPreset);
            if has_preset && !slide.scenario.settings.matches_paper_preset(protocol) {
                exceptions.push(format!("{}/{page}", lesson.id().expect("it is built in")));
            }
        }
    }
    exceptions.sort();
    assert_eq!(exceptions, ["higher-term/4", "higher-term/5", "log-repair/4"]);
}
