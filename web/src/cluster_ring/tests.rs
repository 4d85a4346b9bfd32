//! Checks that the picture explains failures and stale reads, and that texts mention only what it draws.

use quorumscope_core::types::Time;
use quorumscope_figure::draw::cluster::{ClusterPicture, Details, Highlights};
use quorumscope_figure::draw::logs;
use quorumscope_figure::shape::{Geometry, Shape, legibility_faults};
use quorumscope_figure::{Figure, Overrides, Panel, Script, challenges, glossary, lessons};
use quorumscope_view::View;
use quorumscope_view::captions::Conditions;

use super::failures;
use crate::challenge::model::ChallengeAction;
use crate::hints::text::Device;
use crate::model::Action;
use crate::model::tests::Page;
use crate::scene::layout::{Layout, Size};
use crate::scene::motion::{self, Micros};
use crate::source::Capabilities;
use crate::{hints, scenarios, sweep};

fn open_challenge(id: &str, moves: &str) -> Page {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Challenge(ChallengeAction::Open(challenges::by_id(id).expect(id), moves.into())));
    assert!(page.model.player().notice.is_none(), "{id}/{moves}");
    page
}

/// Draws the cluster, and checks that nothing covers a label.
fn draw_cluster(view: &View, details: Details) -> Vec<Shape> {
    let layout = Layout::new(Size::default().into(), &details.participants(view));
    let shapes = ClusterPicture::new(view, layout, details, false).nodes(&Highlights::default());
    assert_eq!(legibility_faults(&shapes, Size::default(), &[]), [""; 0]);
    shapes
}

/// All texts and test ids in `shapes`, one per line.
fn texts_and_ids(shapes: &[Shape]) -> String {
    let mut lines = String::new();
    for shape in shapes {
        if let Geometry::Text(_, text, _) = &shape.geometry {
            lines.extend([text, "\n"]);
        }
        if let Some(id) = shape.interaction.as_ref().and_then(|hooks| hooks.test_id.as_deref()) {
            lines.extend([id, "\n"]);
        }
        lines += &texts_and_ids(shape.children());
    }
    lines
}

fn prepared_figure(name: &str) -> Figure {
    let mut figure = Figure::new(Script::read(name, &Overrides::default()).expect(name)).expect(name);
    while !figure.prepare(figure.script().end) {}
    figure
}

fn mentions_any(text: &str, nouns: &[&str]) -> bool {
    let text = glossary::plain(text).to_lowercase();
    text.split(|letter: char| !letter.is_alphabetic()).any(|word| nouns.contains(&word.trim_end_matches('s')))
}

#[test]
fn failed_move_names_its_reason() {
    for (id, moves, reason) in [
        ("elect-n5", "timeout.n5/timeout.n5/timeout.n5", "n2, n3 voted no: n5 lacks x=1."),
        ("elect-n5", "partition.n2.n3/timeout.n5", "n5 got no quorum: only 2 of 5 votes."),
        ("figure-8", "restart.n5/timeout.n5", "voted no: already voted for n1."),
        ("two-down", "write.n3", "n3 rejected the request: it is not the leader."),
        ("two-down", "write.n1", "n1 cannot respond: it reaches no quorum."),
        ("two-down", "crash.n1.n2/write.n1", "n1 cannot respond: it is not running."),
        ("split-vote", "timeout.n2", "n2 became leader in term"),
        ("paxos-duel", "wait/n3/wait", "rejected 1.n1: already promised 2.n3."),
        ("correct-quorum", "ann.n2", "n2 cannot respond: too few votes for seat=Ann."),
        ("view-change", "cut.n4/ann.n4", "n4 got no quorum: only 1 of 4 votes."),
    ] {
        let outcome = open_challenge(id, moves).challenge().turn_outcome().unwrap_or_default();
        assert!(outcome.contains(reason), "{id}/{moves}: {outcome}");
    }
}

#[test]
fn every_wrong_attempt_leaves_an_explanation() {
    for built_in in challenges::all() {
        for moves in &built_in.wrong {
            let link = challenges::link::fragment(&built_in, moves);
            let (_, encoded_moves) = link.split_once('/').expect("moves");
            let page = open_challenge(built_in.id().expect("an id"), encoded_moves);
            assert!(page.challenge().turn_outcome().is_some(), "{link}");
            let model = &page.model;
            let picture_text = texts_and_ids(&draw_cluster(&model.run().cursor.view, built_in.show.details));
            assert!(
                model.run().cursor.view.failures.iter().all(|failure| picture_text.contains(&failure.reason)),
                "{link}"
            );
            assert!(!picture_text.contains("Stale read"), "{link}");
        }
    }
}

#[test]
fn missing_entry_is_highlighted_until_the_next_move() {
    for (moves, count) in [("timeout.n5", 2), ("timeout.n5/partition.n4", 0), ("timeout.n2", 0)] {
        let view = open_challenge("elect-n5", moves).model.run().cursor.view.clone();
        let shapes = logs::draw(&view, &logs::TableOptions::logs(Size::default()), None, None);
        assert_eq!(texts_and_ids(&shapes).matches("decisive-entry").count(), count, "{moves}");
    }
}

#[test]
fn twin_names_the_replicas_that_it_talks_to() {
    let view = open_challenge("across-the-view-change", "twin.n2/ann.n3/step").model.run().cursor.view.clone();
    let shown = texts_and_ids(&draw_cluster(&view, Details::default()));
    assert!(shown.replace('\n', " ").contains("its twin talks to n2"), "{shown}");
}

#[test]
fn rejections_are_explained_outside_challenges() {
    for (id, number, reason) in [
        ("log-replication", 4, "n1, n5 voted no: n4 lacks x=3."),
        ("paxos-single-decree", 2, "rejected 1.n1: already promised 2.n3."),
    ] {
        let lesson = lessons::by_id(id).expect(id);
        let slide = &lesson.slides[number - 1];
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: slide.scenario.clone().into(), at: Some(Micros::from(slide.until)) });
        let view = &page.model.run().cursor.view;
        let text = failures::text::describe_all(&view.failures, &view.names);
        assert!(text.ends_with(reason), "{id}: {text}");
    }
}

#[test]
fn stale_read_shows_two_intervals() {
    let view = open_challenge("stale-read", "partition.n1/timeout.n2/write.n2/read.n1").model.run().cursor.view.clone();
    let picture_text = texts_and_ids(&draw_cluster(&view, Details::default()));
    for text in ["violation-banner", "linearizability is violated", "Ann wrote x=new", "then Bob read x=old"] {
        assert!(picture_text.contains(text), "{text}: {picture_text}");
    }
    assert_eq!(picture_text.matches("interval").count(), 2);

    for (name, title) in [
        ("stale-read/1", Some("this read mode allows it")),
        ("stale-read/2", None),
        ("stale-read/3", Some("linearizability is violated")),
    ] {
        let mut figure = prepared_figure(name);
        let Script { end, details, .. } = *figure.script();
        let picture_text = texts_and_ids(&draw_cluster(figure.view(end), details));
        assert_eq!(picture_text.lines().find_map(|line| line.strip_prefix("Stale read: ")), title, "{name}");
    }
}

/// A hint or a suggestion stands below the cluster, the lanes or the round, so it cannot refer to their shapes.
#[test]
fn hints_name_no_shape_of_a_single_view() {
    let assert_names_no_shape = |text: &str| {
        assert!(!mentions_any(text, &["dot", "arc", "ring", "bar", "arrow", "mask", "grid", "dashed"]), "{text}");
        assert!(!text.contains("on the right"), "{text}");
        assert!(!text.contains("on the left"), "{text}");
    };

    for suggestion in scenarios::all().flat_map(|built_in| built_in.suggestions) {
        assert_names_no_shape(suggestion);
    }
    for id in scenarios::all().map(|built_in| built_in.id).step_by(sweep::stride()).chain(["paxos-duelling-proposers"])
    {
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: scenarios::by_id(id).expect(id).toml.into(), at: None });
        let cursor = &mut page.model.player_mut().run_mut().cursor;
        for mark in &cursor.marks.clone().marks {
            cursor.seek_position(cursor.timeline.event_end(mark.position), Micros::ZERO);
            let caption = cursor.caption(Time(0), Conditions::default());
            let hint =
                hints::model::next_hint(&cursor.view, Capabilities::SIMULATION, Device::Keyboard).unwrap_or_default();
            for text in [&caption.headline, &caption.detail, &caption.principle, &hint] {
                assert_names_no_shape(text);
                assert_eq!(glossary::unknown(text), [""; 0]);
            }
        }
    }
}

#[test]
fn lesson_pages_mention_only_what_they_draw() {
    for lesson in lessons::all() {
        for (number, (page, slide)) in (1..).zip(lesson.file.pages.iter().zip(&lesson.slides)) {
            let name = format!("{}/{number}", lesson.id().expect("an id"));
            let mut figure = prepared_figure(&name);
            let show = &slide.show;
            let has_cluster = show.picture == Panel::Cluster && show.small != lessons::Panels::Table;
            let has_table = show.below == Some(Panel::Logs) && show.small != lessons::Panels::Picture;
            let has_cut = !figure.view(slide.until).cut.is_empty();

            let opening_text = (slide.start, page.text.text.clone());
            for (at, text) in slide.captions.iter().chain([&opening_text]) {
                let view = figure.view(*at);
                let shortest_timer = motion::remaining_timer_shares(view, Micros::from(*at))
                    .map(|(_, remaining)| remaining)
                    .reduce(f64::min);

                for (nouns, is_drawn) in [
                    (&["arc", "timer"][..], has_cluster && show.details.timers && shortest_timer.is_some()),
                    (&["crown"], show.details.roles && view.leader().is_some()),
                    (&["row", "dashed"], has_table),
                    (&["log"], has_table),
                    (&["link", "hear", "partition", "partitioned"], has_cut),
                ] {
                    assert!(is_drawn || !mentions_any(text, nouns), "{name} draws none of {nouns:?}: {text}");
                }
                assert!(
                    !text.contains("about to expire") || shortest_timer.is_some_and(|remaining| remaining < 0.25),
                    "{name}"
                );
            }
        }
    }
}
