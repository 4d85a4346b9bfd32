//! Checks that the stage follows a lesson, and that playback has a pace that people can follow.

use quorumscope_core::types::NodeId;
use quorumscope_view::timeline::MarkKind;

use super::model::{LessonAction, Phase};
use super::{progress, text};
use crate::document::Document;
use crate::model::tests::Page;
use crate::model::{Action, Effect};
use crate::scene::motion::Micros;
use crate::share::link;
use crate::{lessons, scenarios};

/// The frame duration at about 60 Hz.
const FRAME_MS: f64 = 16.0;

/// Plays until the page pauses by itself. Returns the viewing time in milliseconds.
fn play_until_paused(page: &mut Page) -> f64 {
    let mut viewing_ms = 0.0;
    while page.model.player().playback.playing {
        page.dispatch(Action::Frame(FRAME_MS));
        viewing_ms += FRAME_MS;
        assert!(viewing_ms < 120_000.0, "it never ends: {}", page.model.run_name());
    }
    viewing_ms
}

fn dispatch_lesson_action(page: &mut Page, action: LessonAction) {
    page.dispatch(Action::Lesson(action));
}

fn open_lesson_page(id: &str, page_index: usize) -> Page {
    let mut page = Page::with_first_scenario();
    dispatch_lesson_action(&mut page, LessonAction::Open(lessons::by_id(id).expect("it is built in"), page_index));
    page
}

fn lesson_position(page: &Page) -> (&'static str, usize, Phase) {
    let state = page.model.lesson().expect("a lesson is open");
    (state.lesson.id().unwrap_or_default(), state.page, state.phase)
}

fn current_phase(page: &Page) -> Phase {
    page.model.lesson().expect("a lesson is open").phase
}

/// The progress that the list shows for a lesson.
fn progress_label(page: &Page, lesson: &lessons::Lesson) -> String {
    text::progress_summary(&progress::results(&page.model.preferences.progress, lesson))
}

#[test]
fn list_counts_only_seen_pages_and_correct_predictions() {
    let lesson = lessons::by_id("why-agree").expect("it is built in");
    let answers: Vec<usize> = lesson.check().filter_map(|checked| checked.answer).collect();
    let mut page = Page::with_first_scenario();
    for (page_index, is_correct, expected) in [
        (2, None, "1 of 3 pages watched"),
        (0, Some(false), "2 of 3 pages seen, 0 correct"),
        (1, Some(true), "3 of 3 pages seen, 1 correct"),
        (1, None, "3 of 3 pages seen, 1 correct"),
        (2, Some(true), "3 of 3 pages seen, 2 correct"),
        (0, Some(true), "✓ all 3 correct"),
    ] {
        dispatch_lesson_action(&mut page, LessonAction::Open(lesson.clone(), page_index));
        let action = match is_correct {
            None => LessonAction::Forward,
            Some(true) => LessonAction::Predict(answers[page_index]),
            Some(false) if answers[page_index] == 0 => LessonAction::Predict(1),
            Some(false) => LessonAction::Predict(0),
        };
        dispatch_lesson_action(&mut page, action);
        dispatch_lesson_action(&mut page, LessonAction::Forward);
        assert_eq!(progress_label(&page, &lesson), expected);
    }
}

/// A presenter remote is enough for all lessons, and each page stops at the same time as its check.
#[test]
#[ignore = "slow without optimisation"]
fn forward_key_completes_all_lessons() {
    let mut page = Page::with_first_scenario();
    page.navigate("#learn");
    for lesson in lessons::all() {
        for (page_index, checked) in lesson.check().enumerate() {
            let id = lesson.id().expect("it is built in");
            assert_eq!(lesson_position(&page), (id, page_index, Phase::AwaitingPrediction));
            dispatch_lesson_action(&mut page, LessonAction::Forward);
            assert!(
                page.model.player().playback.playing || lesson.slides[page_index].start == checked.end,
                "{id} {page_index}"
            );
            if page.model.player().playback.playing {
                dispatch_lesson_action(&mut page, LessonAction::Forward);
            }
            assert_eq!(lesson_position(&page), (id, page_index, Phase::Answered(checked.answer)));
            assert_eq!(page.model.run().cursor.time, Micros::from(checked.end), "{id} {page_index}");
            assert!(!page.model.player().playback.playing, "{id} {page_index}");
            dispatch_lesson_action(&mut page, LessonAction::Forward);
        }
        let pages = lesson.slides.len();
        assert_eq!(progress_label(&page, &lesson), format!("{pages} of {pages} pages watched"));
    }
    assert!(page.model.lesson().is_some_and(|state| state.listing));
}

#[test]
fn first_election_completes_with_readable_captions() {
    let mut page = open_lesson_page("first-election", 0);
    dispatch_lesson_action(&mut page, LessonAction::Predict(0));
    let mut captions = Vec::new();
    while page.model.player().playback.playing {
        page.dispatch(Action::Frame(FRAME_MS));
        if let Some(caption) = page.lesson().caption() {
            captions.push(caption.to_owned());
        }
    }

    // Each caption but the last stays long enough to be read.
    let frames_by_caption: Vec<_> = captions.chunk_by(|left, right| left == right).collect();
    assert!(frames_by_caption.len() > 1);
    for frames in &frames_by_caption[..frames_by_caption.len() - 1] {
        assert!(frames.len() as f64 * FRAME_MS > 1_800.0);
    }
    assert_eq!(current_phase(&page), Phase::Answered(Some(3)));
    assert_eq!(page.model.run().cursor.view.leader(), Some(NodeId(4)));
}

#[test]
fn back_returns_to_question_then_previous_page() {
    let mut page = open_lesson_page("log-replication", 0);
    let start = page.model.run().cursor.time;
    dispatch_lesson_action(&mut page, LessonAction::Predict(7));
    assert_eq!(current_phase(&page), Phase::AwaitingPrediction, "there is no such choice");
    dispatch_lesson_action(&mut page, LessonAction::Predict(0));
    dispatch_lesson_action(&mut page, LessonAction::Predict(1));
    play_until_paused(&mut page);
    assert_eq!(page.model.lesson().and_then(|state| state.chosen), Some(0), "a prediction stands");
    dispatch_lesson_action(&mut page, LessonAction::Back);
    assert_eq!(lesson_position(&page), ("log-replication", 0, Phase::AwaitingPrediction));
    assert_eq!(page.model.run().cursor.time, start);
    dispatch_lesson_action(&mut page, LessonAction::Back);
    assert_eq!(lesson_position(&page), ("first-election", 3, Phase::AwaitingPrediction));
}

#[test]
fn resume_opens_next_unanswered_page() {
    for (progress, id, page_index) in [
        ("", "why-agree", 0),
        ("first-election=4 figure-8=2", "figure-8", 2),
        ("split-vote=3 log-replication=9", "log-repair", 0),
        ("figure-8=cx-w", "figure-8", 2),
        ("gone=1 =", "why-agree", 0),
    ] {
        let mut page = Page::with_first_scenario();
        page.model.preferences.progress = progress.into();
        page.navigate("#learn");
        assert_eq!(lesson_position(&page), (id, page_index, Phase::AwaitingPrediction), "{progress}");
    }
}

#[test]
fn skip_takes_effect_although_the_run_is_still_opening() {
    let mut page = open_lesson_page("pbft-normal-case", 0);
    dispatch_lesson_action(&mut page, LessonAction::Forward);
    dispatch_lesson_action(&mut page, LessonAction::Forward);
    for page_index in 1..4 {
        // Next page, watch and skip, all before the worker responds.
        let mut effects = Vec::new();
        for _ in 0..3 {
            effects.extend(page.model.update(Action::Lesson(LessonAction::Forward)));
            effects.extend(page.model.update(Action::Frame(FRAME_MS)));
            assert_eq!(page.lesson().caption(), None, "the cursor is still in the previous run");
        }

        let mut responses = Vec::new();
        for effect in effects {
            if let Effect::Send(request) = effect {
                page.engine.handle(request, &mut |response| responses.push(response));
            }
        }
        for response in responses {
            page.dispatch(Action::Response(response));
        }

        let mut reference = open_lesson_page("pbft-normal-case", page_index);
        dispatch_lesson_action(&mut reference, LessonAction::Forward);
        play_until_paused(&mut reference);
        assert_eq!(lesson_position(&page), lesson_position(&reference));
        assert_eq!(page.model.run().cursor.time, reference.model.run().cursor.time);
    }
}

#[test]
fn leaving_lesson_keeps_cursor_and_drops_question() {
    let mut page = open_lesson_page("cut-off-leader", 3);
    assert_eq!(link::make_fragment(&page.model, true).as_deref(), Some("#learn=cut-off-leader/4&lecture"));
    dispatch_lesson_action(&mut page, LessonAction::Forward);
    play_until_paused(&mut page);
    let moment = page.model.run().cursor.location();
    dispatch_lesson_action(&mut page, LessonAction::Leave);
    assert_eq!(page.model.lesson(), None);
    assert_eq!(page.model.run().cursor.location(), moment);
    assert!(page.model.run().scenario.text().contains("majority-quorum"));
    assert!(page.model.run().expectations.is_empty());
}

#[test]
fn unanswered_question_ends_at_last_deadline() {
    let text = "name = 'Alone'\nprotocol = 'raft'\nnodes = 1\nstep = [{ at = '1ms', heal = true }]\n\
                [[page]]\nat = '0ms'\ntext = 'One node.'\nask = 'How many lead?'\nwhy = 'None.'\n\
                choices = [{ say = 'Two', by = '9s', leaders = 2 }, { say = 'Three', at = '1s', leaders = 3 }]";
    let mut page = Page::with_first_scenario();
    dispatch_lesson_action(
        &mut page,
        LessonAction::Open(lessons::Lesson::read(text).expect("it is a lesson").into(), 0),
    );
    dispatch_lesson_action(&mut page, LessonAction::Predict(0));
    dispatch_lesson_action(&mut page, LessonAction::Forward);
    assert_eq!(current_phase(&page), Phase::Answered(None));
    assert_eq!(page.model.run().cursor.time, Micros(9e6));
}

#[test]
fn election_playback_takes_about_four_seconds() {
    for id in ["first-election", "leader-lost", "log-replication", "check-quorum", "wide-area"] {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open {
            scenario: scenarios::by_id(id).expect("a built-in scenario").toml.into(),
            at: Some(Micros::ZERO),
        });
        let deadline = page.model.run().cursor.first_deadline().expect("a timer ends");
        page.dispatch(Action::Seek(deadline - Micros(1_000.0)));
        page.dispatch(Action::TogglePlay);
        let mut viewing_ms = 0.0;
        while page.model.run().cursor.view.leader().is_none() {
            page.dispatch(Action::Frame(FRAME_MS));
            viewing_ms += FRAME_MS;
        }
        // The first scenario has no pre-vote, which saves a round trip.
        let min_ms = if id == "first-election" { 2_000.0 } else { 2_500.0 };
        assert!((min_ms..7_000.0).contains(&viewing_ms), "{id}: {viewing_ms} ms");
    }
}

#[test]
fn playback_fast_forwards_only_idle_periods() {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open {
        scenario: scenarios::by_id("leader-lost").expect("a built-in scenario").toml.into(),
        at: None,
    });
    page.dispatch(Action::TogglePlay);
    let mut fast_forwarded_us = 0.0;
    let mut viewing_ms = 0.0;
    let elections_so_far = |page: &Page| {
        let marks = page.model.run().cursor.marks.marks.iter().filter(|mark| mark.kind == MarkKind::Leader);
        marks.filter(|mark| Micros::from(mark.at) <= page.model.run().cursor.time).count()
    };

    while elections_so_far(&page) < 2 {
        let previous_time = page.model.run().cursor.time;
        page.dispatch(Action::Frame(FRAME_MS));
        viewing_ms += FRAME_MS;
        let elapsed = page.model.run().cursor.time - previous_time;
        if page.model.player().is_fast_forwarding() {
            fast_forwarded_us += elapsed.0;
            let latest_event_time = Micros::from(page.model.run().cursor.latest_event_time);
            assert!(latest_event_time <= previous_time, "fast-forwarding skips no event: {previous_time:?}");
        } else {
            assert!(elapsed <= page.model.player().playback.speed.span(FRAME_MS) * 1.01);
        }
    }

    assert!(fast_forwarded_us > 50_000.0, "{fast_forwarded_us} µs");
    assert!(viewing_ms < 20_000.0, "from the crash to the next leader: {viewing_ms} ms");
}

#[test]
fn playback_keeps_normal_speed_after_last_event() {
    let mut page = Page::with_first_scenario();
    page.seek(Micros(5_000_000.0));
    page.dispatch(Action::TogglePlay);
    for _ in 0..500 {
        page.dispatch(Action::Frame(FRAME_MS));
        assert!(!page.model.player().is_fast_forwarding());
    }
}

#[test]
fn scenarios_open_at_key_moment_with_hint() {
    for built_in in
        scenarios::without_papers().filter(|built_in| built_in.key_moment_ms > 0).step_by(crate::sweep::stride())
    {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: Document::from(built_in.toml).prolonged(), at: None });
        let lead_time = Micros::from_millis(f64::from(built_in.key_moment_ms)) - page.model.run().cursor.time;
        assert!(lead_time > Micros::ZERO, "{}: {lead_time:?}", built_in.title);
        assert!(lead_time <= page.model.player().playback.speed.span(1_000.0), "{}: {lead_time:?}", built_in.title);
        assert_eq!(page.model.laboratory.first_suggestion(), Some(built_in.suggestions[0]));
        page.dispatch(Action::StepForward);
        assert_eq!(page.model.laboratory.first_suggestion(), None, "{}", built_in.title);
    }
}

/// The minutes that a newcomer needs to read, predict and watch some lessons.
fn study_minutes(ids: &[&str]) -> f64 {
    /// The speed of a reader who is new to the subject, and perhaps to the language.
    const WORDS_PER_MINUTE: f64 = 130.0;
    /// The time to decide and to turn the page.
    const THINKING_MS: f64 = 6_000.0;
    let mut minutes = 0.0;
    for id in ids {
        for (page_index, lesson_page) in lessons::by_id(id).expect("it is built in").file.pages.iter().enumerate() {
            let choices = lesson_page.choices.iter().map(|choice| &choice.statement);
            let words = [&lesson_page.text.text, &lesson_page.question.text, &lesson_page.explanation.text]
                .into_iter()
                .chain(choices);
            minutes += words.map(|text| text.split(' ').count()).sum::<usize>() as f64 / WORDS_PER_MINUTE;

            let mut page = open_lesson_page(id, page_index);
            dispatch_lesson_action(&mut page, LessonAction::Predict(0));
            let viewing_ms = play_until_paused(&mut page);
            assert!(viewing_ms < 40_000.0, "{id} page {page_index}: {viewing_ms} ms");
            minutes += (viewing_ms + THINKING_MS) / 60_000.0;
        }
    }
    minutes
}

#[test]
fn raft_lessons_take_under_ten_minutes() {
    let minutes = study_minutes(&["first-election", "log-replication"]);
    assert!(minutes < 10.0, "{minutes} minutes");
}

#[test]
fn paxos_and_pbft_lessons_take_under_fifteen_minutes() {
    let minutes = study_minutes(&["why-agree", "paxos-single-decree", "pbft-normal-case"]);
    assert!(minutes < 15.0, "{minutes} minutes");
}
