//! Checks that lessons agree with their runs, and that playback has a pace that people can follow.

use quorumscope_lab::trace::timeline::MarkKind;

use super::lesson::Outcome;
use super::tests::Page;
use super::*;
use crate::document::Document;
use crate::link;
use crate::scenarios::{self, Built, LESSONS};

/// A frame of a common screen.
const FRAME_MS: f64 = 16.0;

/// Plays until the page pauses by itself. Returns the viewing time in milliseconds.
fn watch(page: &mut Page) -> f64 {
    let mut watched = 0.0;
    while page.model.playing {
        page.run(Action::Frame(FRAME_MS));
        watched += FRAME_MS;
        assert!(watched < 120_000.0, "it never ends: {}", page.model.name());
    }
    watched
}

fn open(lesson: &Built) -> Page {
    let mut page = Page::open();
    page.run(Action::Open { scenario: lesson.toml.into(), at: None });
    page
}

/// Opens a page of a lesson, predicts a choice and plays. Returns the run's answer.
fn predict(page: &mut Page, number: usize, choice: usize) -> Outcome {
    page.run(Action::Turn(number));
    page.run(Action::Predict(choice));
    watch(page);
    let Some(lesson) = page.model.lesson() else { panic!("page {number} is not open: {:?}", page.model.notice) };
    lesson.outcome
}

/// The answer that each page explains. The texts are written for these answers, so the runs must give them.
const EXPLAINED: [&[usize]; 9] = [
    &[3, 0, 1, 1],
    &[1, 0, 1, 0],
    &[1, 1, 1],
    &[0, 1, 1, 1],
    &[1, 1, 1, 1],
    &[1, 2, 0],
    &[2, 1],
    &[1, 0, 0],
    &[1, 0, 1],
];

#[test]
fn every_question_is_decided_by_its_run_as_its_page_explains() {
    let mut said = Vec::new();
    for lesson in &LESSONS {
        let mut page = open(lesson);
        let pages = 0..lesson.lesson.len();
        said.push(pages.map(|number| predict(&mut page, number, 0)).collect::<Vec<_>>());
    }
    let expected: Vec<Vec<Outcome>> =
        EXPLAINED.iter().map(|right| right.iter().copied().map(Outcome::Came).collect()).collect();
    assert_eq!(said, expected);
}

#[test]
fn a_prediction_is_answered_within_half_a_minute_and_not_before_it_is_made() {
    for lesson in &LESSONS {
        let mut page = open(lesson);
        for number in 0..lesson.lesson.len() {
            page.run(Action::Turn(number));
            let shown = page.model.lesson().expect("it is open");
            assert_eq!((shown.page, shown.chosen, shown.outcome), (number, None, Outcome::Open));
            page.run(Action::Predict(1));
            let watched = watch(&mut page);
            assert!(watched < 30_000.0, "{} page {number}: {watched} ms", lesson.title);
        }
    }
}

#[test]
fn with_other_seeds_other_answers_are_right() {
    let mut page = open(&LESSONS[0]);
    let mut right = std::collections::BTreeSet::new();
    for seed in 1..=12 {
        let scenario = page.model.scenario.reseeded(Some(seed)).expect("it is a scenario");
        page.run(Action::Open { scenario, at: None });
        page.run(Action::Predict(0));
        watch(&mut page);
        let Outcome::Came(choice) = page.model.lesson().expect("it stays open").outcome else {
            panic!("somebody asks for votes")
        };
        let first = page
            .model
            .cursor
            .view
            .nodes
            .iter()
            .find(|(_, node)| node.status.role == quorumscope_core::record::Role::PreCandidate);
        assert_eq!(first.map(|(id, _)| id.0 as usize), Some(choice + 1), "the run says who was first");
        right.insert(choice);
    }
    assert!(right.len() > 2, "{right:?}");
}

#[test]
fn what_is_done_by_hand_changes_the_answer_and_again_brings_the_run_back() {
    let mut page = open(&LESSONS[0]);
    let Outcome::Came(first) = predict(&mut page, 0, 0) else { panic!("somebody asks for votes") };
    page.run(Action::Turn(0));
    page.run(Action::Act(Command::Crash(NodeId(first as u32 + 1))));
    page.run(Action::Predict(first));
    watch(&mut page);
    let outcome = page.model.lesson().expect("it stays open").outcome;
    assert!(matches!(outcome, Outcome::Came(other) if other != first), "{outcome:?}");
    assert!(page.model.scenario.text().contains("crash"));
    assert_eq!(predict(&mut page, 0, 0), Outcome::Came(first));
    assert!(!page.model.scenario.text().contains("crash"));
    page.run(Action::Undo);
    assert!(page.model.scenario.text().contains("crash"), "what was done by hand can be had back");
}

#[test]
fn a_lesson_is_left_and_resumed_where_it_was() {
    let mut page = open(&LESSONS[3]);
    page.run(Action::Turn(2));
    page.run(Action::Open { scenario: scenarios::by_id("lossy").expect("it is there").toml.into(), at: None });
    assert_eq!(page.model.lesson(), None);
    page.run(Action::Open { scenario: LESSONS[3].toml.into(), at: None });
    assert_eq!(page.model.lesson().map(|lesson| (lesson.of.id, lesson.page)), Some(("figure-8", 2)));
    // After the last page the next lesson begins, and the whole lesson counts as read.
    page.run(Action::Turn(LESSONS[3].lesson.len()));
    assert_eq!(page.model.lesson().map(|lesson| (lesson.of.id, lesson.page)), Some((LESSONS[4].id, 0)));
    assert_eq!(lesson::read(&page.model.progress, "figure-8"), LESSONS[3].lesson.len());
}

#[test]
fn who_has_read_all_lessons_goes_on_with_the_scenarios() {
    let next = |progress: &str| lesson::next(progress).id;
    assert_eq!(next(""), LESSONS[0].id);
    assert_eq!(next("first-election=4 figure-8=2"), "figure-8", "where it was left");
    assert_eq!(next("split-vote=3 log-replication=9"), "figure-8", "what was read is not read again");
    assert_eq!(next("paxos-single-decree=3"), scenarios::OTHERS[0].id);
    let mut page = open(&LESSONS[8]);
    page.run(Action::Turn(LESSONS[8].lesson.len()));
    assert_eq!((page.model.lesson(), page.model.name()), (None, scenarios::OTHERS[0].title.to_owned()));
}

#[test]
fn a_link_holds_nothing_of_a_question_and_opens_at_the_page_whose_run_it_has() {
    let mut page = open(&LESSONS[4]);
    page.run(Action::Turn(3));
    let opened =
        link::open(&link::make(&page.model, false).expect("there is a run")).expect("a link").expect("it is whole");
    assert_eq!(opened.scenario, page.model.scenario);
    let mut other = Page::open();
    other.run(Action::Return { scenario: opened.scenario, place: opened.place.expect("it has one") });
    assert_eq!(other.model.lesson().map(|lesson| (lesson.of.id, lesson.page)), Some((LESSONS[4].id, 3)));
    assert!(other.model.expectations.is_empty(), "choices are no expectations of the scenario");
}

#[test]
fn an_election_takes_about_four_seconds_to_watch() {
    for id in ["first-election", "leader-lost", "log-replication", "check-quorum", "wide-area"] {
        let mut page = Page::open();
        page.run(Action::Open { scenario: scenarios::by_id(id).expect("it is there").toml.into(), at: Some(0.0) });
        let deadline = page.model.cursor.first_deadline().expect("a timer ends");
        page.run(Action::Seek(deadline - 1_000.0));
        page.run(Action::TogglePlay);
        let mut watched = 0.0;
        while page.model.cursor.view.leader().is_none() {
            page.run(Action::Frame(FRAME_MS));
            watched += FRAME_MS;
        }
        assert!((2_500.0..7_000.0).contains(&watched), "{id}: {watched} ms");
    }
}

#[test]
fn silence_passes_quickly_and_nothing_that_has_a_line_does() {
    let mut page = Page::open();
    page.run(Action::Open { scenario: scenarios::by_id("leader-lost").expect("it is there").toml.into(), at: None });
    page.run(Action::TogglePlay);
    let (mut quick, mut watched) = (0.0, 0.0);
    let leaders = |page: &Page| {
        let marks = page.model.cursor.marks.marks.iter().filter(|mark| mark.kind == MarkKind::Leader);
        marks.filter(|mark| mark.at.0 as f64 <= page.model.cursor.time).count()
    };
    while leaders(&page) < 2 {
        let before = page.model.cursor.time;
        page.run(Action::Frame(FRAME_MS));
        watched += FRAME_MS;
        let passed = page.model.cursor.time - before;
        if page.model.hurries() {
            quick += passed;
            let lines = page.model.cursor.lines.first().expect("much has happened").at.0 as f64;
            assert!(lines <= before, "nothing happens while time hurries: {before}");
        } else {
            assert!(passed <= page.model.speed.span(FRAME_MS) * 1.01);
        }
    }
    assert!(quick > 50_000.0, "{quick} µs");
    assert!(watched < 20_000.0, "from the crash to the next leader: {watched} ms");
}

#[test]
fn where_nothing_is_to_come_any_more_time_passes_as_usual() {
    let mut page = open(&LESSONS[0]);
    page.seek(5_000_000.0);
    page.run(Action::TogglePlay);
    for _ in 0..500 {
        page.run(Action::Frame(FRAME_MS));
        assert!(!page.model.hurries());
    }
}

#[test]
fn every_scenario_opens_at_its_key_moment_with_a_line_that_says_what_to_look_at() {
    for built in scenarios::all().filter(|built| built.at > 0) {
        let mut page = Page::open();
        page.run(Action::Open { scenario: Document::from(built.toml).prolonged(), at: None });
        let before = f64::from(built.at) * 1_000.0 - page.model.cursor.time;
        assert!(before > 0.0 && before <= page.model.speed.span(1_000.0), "{}: {before} µs", built.title);
        assert_eq!(page.model.look(), Some(built.tries[0]));
        page.run(Action::StepForward);
        assert_eq!(page.model.look(), None, "{}", built.title);
    }
}

#[test]
fn what_committed_means_and_why_a_minority_cannot_commit_is_learnt_in_ten_minutes() {
    /// The speed of a reader who is new to the subject, and perhaps to the language.
    const WORDS_A_MINUTE: f64 = 130.0;
    /// The time to decide and to turn the page.
    const THINKS_MS: f64 = 6_000.0;
    let mut minutes = 0.0;
    for lesson in &LESSONS[..2] {
        let mut page = open(lesson);
        for (number, shown) in lesson.lesson.iter().enumerate() {
            let choices = shown.choices.iter().map(|(choice, _)| *choice);
            let words = [shown.text, shown.question, shown.why].into_iter().chain(choices);
            minutes += words.map(|text| text.split(' ').count()).sum::<usize>() as f64 / WORDS_A_MINUTE;
            page.run(Action::Turn(number));
            page.run(Action::Predict(0));
            minutes += (watch(&mut page) + THINKS_MS) / 60_000.0;
        }
    }
    assert_eq!(LESSONS[1].id, "log-replication");
    assert!(minutes < 10.0, "{minutes} minutes");
}
