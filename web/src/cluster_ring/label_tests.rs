//! Checks the labels of messages while runs play: their number, that they cover nothing, and that they do not flicker.
//!
//! A browser test checks that the page's pictures are at least as large as the ones used here. The sweep also makes
//! them higher, because their height depends on the caption and on the browser's fonts.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::Time;
use quorumscope_figure::draw::cluster::{ClusterPicture, Details, Highlights};
use quorumscope_figure::draw::logs::TableParts;
use quorumscope_figure::draw::stage::Stage;
use quorumscope_figure::draw::traffic::TrafficFrame;
use quorumscope_figure::shape::{Geometry, Selection, Shape, bounding_box, overlap};
use quorumscope_figure::{Overrides, Script};
use quorumscope_lab::scenario::{Run, Scenario, lecture_run, varied_lecture_run};
use quorumscope_view::View;
use quorumscope_view::timeline::{MarkKind, Timeline};
use quorumscope_view::view_model::{self, MessageKind};

use super::glide::{LayoutInputs, Transition};
use crate::home::view::{picture_details, picture_space};
use crate::scene::bundle;
use crate::scene::layout::{Layout, Size, Space};
use crate::scene::motion::{Micros, Pace};
use crate::scene::sides::is_weakened;
use crate::scene::viewport::Viewport;
use crate::shared::Shared;
use crate::sweep;

/// The most labels that a viewer can take in.
const MAX_LABELS: usize = 8;

/// PBFT with four replicas, whose primary crashes after 14 writes. The next view votes on all of them again.
const LATE_VIEW_CHANGE: &str =
    concat!(include_str!("../../figure/first-screen/pbft.toml"), "[[step]]\nat = '1s'\ncrash = 'n1'");

/// One of the page's cluster pictures, during playback.
struct Screen {
    name: &'static str,
    space: Space,
    details: Details,
    /// Whether the run's quorums are one vote too small.
    is_weakened: bool,
    transition: Transition,
}

/// The first screen and the Laboratory on a phone, on a laptop and in lecture mode, each with its smallest picture.
fn screens() -> [Screen; 5] {
    higher_screens(0.0)
}

/// Like [`screens`], with pictures that are `extra_height` pixels higher.
fn higher_screens(extra_height: f64) -> [Screen; 5] {
    let picture_size = |(width, height): (f64, f64)| Size { width, height: height + extra_height };
    let screen =
        |name, space, details| Screen { name, space, details, is_weakened: false, transition: Transition::default() };
    let home = |name, picture| screen(name, picture_space(picture_size(picture), false), picture_details(Pace::Smooth));
    let laboratory = |name, (width, height), lecture, picture| {
        let details = Details { table: Some(TableParts::LOGS_AND_VOTES), ..Details::default() };
        screen(
            name,
            Viewport::new(Size { width, height }, lecture).cluster_space(picture_size(picture), details),
            details,
        )
    };
    [
        home("first screen at 390×664", (390.0, 340.0)),
        home("first screen at 1366×650", (1040.0, 405.0)),
        laboratory("Laboratory at 390×664", (390.0, 664.0), false, (390.0, 320.0)),
        laboratory("Laboratory at 1366×650", (1366.0, 650.0), false, (1366.0, 400.0)),
        laboratory("lecture mode", (1280.0, 720.0), true, (800.0, 265.0)),
    ]
}

impl Screen {
    fn picture(&mut self, view: &Shared<View>) -> Shared<ClusterPicture> {
        let Stage { ring, details, .. } = Stage::new(view, self.space, self.details, self.is_weakened, None);
        let inputs = LayoutInputs { view: view.clone(), space: ring, details, weakened: self.is_weakened };
        self.transition.cluster(inputs, Pace::Steps, 0.0)
    }
}

fn record(scenario: &Scenario) -> Timeline {
    let mut run = Run::new(scenario).expect("the scenario is valid");
    run.set_lenient(true);
    run.run_until(scenario.until);
    let mut timeline = Timeline::new();
    timeline.push(run.take_records());
    timeline
}

fn view_at(timeline: &mut Timeline, at: Time) -> Shared<View> {
    Shared::new(timeline.view_at(timeline.position_at(at)).clone())
}

/// The first millisecond from `start` on at which the most messages are in flight.
fn busiest_moment(timeline: &mut Timeline, start: Time, end: Time) -> Time {
    let mut busiest = start;
    let mut max_count = 0;
    for at in (start.0..end.0).step_by(1_000).map(Time) {
        let count = timeline.view_at(timeline.position_at(at)).messages.len();
        if count > max_count {
            max_count = count;
            busiest = at;
        }
    }
    busiest
}

/// Draws the bundles of a frame, without their arrows.
fn draw_bundles(picture: &ClusterPicture, view: &View, at: Time, selection: Option<Selection>) -> Vec<Shape> {
    let time = Micros::from(at);
    let frame = TrafficFrame { selection, ..TrafficFrame::at(time) };
    let mut shapes = picture.messages(view, frame, &[]);
    shapes.retain(|shape| selection_of(shape).is_some());
    shapes
}

fn selection_of(shape: &Shape) -> Option<Selection> {
    shape.interaction.as_ref()?.selects
}

/// All texts in `shape`, joined.
fn text_of(shape: &Shape) -> String {
    match &shape.geometry {
        Geometry::Text(_, text, _) => text.clone(),
        _ => shape.children().iter().map(text_of).collect(),
    }
}

/// What the checked frames have shown. A picture without labels would pass all checks.
#[derive(Clone, Copy, Debug, Default)]
struct Shown {
    frames: usize,
    labels: usize,
}

/// Asserts that each face among `shapes` is next to its Byzantine node, or else names that node.
fn check_faces(shapes: &[Shape], layout: &Layout, case: &str) {
    /// A face's text is a little smaller than its space, in pixels.
    const TOLERANCE: f64 = 8.0;
    for (liar, center) in layout.nodes() {
        let test_id = format!("face-{liar}");
        for face in shapes.chunks(1) {
            if face[0].interaction.as_ref().is_none_or(|own| own.test_id.as_deref() != Some(&test_id)) {
                continue;
            }
            let bounds = bounding_box(face).expect("a face has a value");
            let own_distance = bounds.distance(center) - TOLERANCE;
            let is_next_to_liar = layout.nodes().all(|(_, other)| bounds.distance(other) >= own_distance);
            let text = text_of(&face[0]);
            assert!(is_next_to_liar || text.starts_with(&liar.to_string()), "{case}: {text} is far from {liar}");
        }
    }
}

/// Asserts that a frame has few labels, which lie in the picture, and that no label covers anything.
fn check_frame(screen: &mut Screen, view: &Shared<View>, at: Time, shown: &mut Shown) {
    let picture = screen.picture(view);
    let mut labels = draw_bundles(&picture, view, at, None);
    labels.retain(|shape| !text_of(shape).is_empty());
    let case = format!("{} at {}us, {}, {} px high", view.name, at.0, screen.name, screen.space.size.height);
    assert!(labels.len() <= MAX_LABELS, "{case}: {} labels", labels.len());

    let mut obstacles = picture.nodes(&Highlights::default());
    check_faces(&obstacles, &picture.layout, &case);

    for label in &labels {
        let text = text_of(label);
        let label = core::slice::from_ref(label);
        assert!(text.chars().count() > 1, "{case}: {text} is one letter");
        let bounds = bounding_box(label).expect("a label has a text").grown(-0.1);
        assert!(bounds.is_within(picture.layout.space.size), "{case}: {text} is cut off");
        for obstacle in obstacles.chunks(1) {
            assert!(!overlap(label, obstacle), "{case}: {text} covers {}", text_of(&obstacle[0]));
        }
        obstacles.extend_from_slice(label);
    }

    shown.frames += 1;
    shown.labels += labels.len();
}

/// The moments of a run that are checked, in order: samples from the first fault on, the frames after the busiest
/// moment, and those after the last leader change, snapshot transfer and violation.
fn moments_to_check(scenario: &Scenario, timeline: &mut Timeline) -> Vec<Time> {
    const SAMPLE_COUNT: u64 = 8;
    const BUSY_FRAME_OFFSETS_US: [u64; 5] = [0, 1_000, 2_500, 5_000, 8_000];
    const EPISODE_FRAME_OFFSETS_US: [u64; 2] = [4_000, 15_000];
    let fault_at = scenario.steps.iter().map(|step| step.at).find(|at| at.0 > 0).expect("the run has a fault");
    let sample_interval = (scenario.until - fault_at).0 / SAMPLE_COUNT;
    let mut moments: Vec<Time> = (0..SAMPLE_COUNT).map(|index| Time(fault_at.0 + index * sample_interval)).collect();

    let busiest = busiest_moment(timeline, fault_at, scenario.until);
    moments.extend(BUSY_FRAME_OFFSETS_US.map(|offset| Time(busiest.0 + offset)));
    for kind in [MarkKind::Leader, MarkKind::SnapshotSent, MarkKind::Violation] {
        if let Some(mark) = timeline.marks().iter().rfind(|mark| mark.kind == kind && mark.at >= fault_at) {
            moments.extend(EPISODE_FRAME_OFFSETS_US.map(|offset| Time(mark.at.0 + offset)));
        }
    }
    moments.sort_unstable();
    moments
}

/// Checks all runs, even after a failure. The test's output has the message of each failure.
#[test]
#[ignore = "slow without optimisation"]
fn labels_of_lecture_runs_are_few_and_cover_nothing() {
    // Their number is coprime to that of the protocols.
    const EXTRA_HEIGHTS: [f64; 4] = [0.0, 2.0, 24.0, 56.0];
    let mut shown = screens().map(|_| Shown::default());
    let mut failures = Vec::new();
    for scenario in sweep::long::seeds(0..300).map(lecture_run).chain(sweep::long::seeds(0..60).map(varied_lecture_run))
    {
        let mut timeline = record(&scenario);
        let extra_height = EXTRA_HEIGHTS[scenario.seed as usize % EXTRA_HEIGHTS.len()];
        let mut screens = higher_screens(extra_height).map(|own| Screen { is_weakened: is_weakened(&scenario), ..own });
        let check_run = || {
            for at in moments_to_check(&scenario, &mut timeline) {
                let view = view_at(&mut timeline, at);
                for (screen, shown) in screens.iter_mut().zip(&mut shown) {
                    check_frame(screen, &view, at, shown);
                }
            }
        };
        if catch_unwind(AssertUnwindSafe(check_run)).is_err() {
            failures.push(scenario.name);
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
    for Shown { frames, labels } in shown {
        assert!(labels > frames, "{shown:?}");
    }
}

#[test]
fn labels_of_built_in_runs_are_few_and_cover_nothing() {
    const FRAME_US: usize = 7_001;
    const LONGEST: Time = Time(2_500_000);
    let names = ["cut-off-leader", "leader-lost", "pbft-two-liars", "hotstuff-silent-leader", "paxos-chosen-unknown"];
    for name in names.into_iter().step_by(sweep::stride()) {
        let script = Script::read(name, &Overrides::default()).expect(name);
        let until = script.end.min(LONGEST);
        let mut timeline = record(&Scenario { until, ..script.scenario });
        let [_, _, mut phone, mut laptop, _] = screens();
        for at in (0..until.0).step_by(FRAME_US).map(Time) {
            let view = view_at(&mut timeline, at);
            check_frame(&mut phone, &view, at, &mut Shown::default());
            check_frame(&mut laptop, &view, at, &mut Shown::default());
        }
    }
}

/// Returns the run of [`LATE_VIEW_CHANGE`], and the moment at which it has the most messages in flight.
fn late_view_change() -> (Timeline, Time) {
    let scenario = Scenario::from_toml(LATE_VIEW_CHANGE).expect("the scenario is valid");
    let until = Time(1_600_000);
    let mut timeline = record(&Scenario { until, ..scenario });
    let busiest = busiest_moment(&mut timeline, Time(1_000_000), until);
    (timeline, busiest)
}

#[test]
fn votes_on_one_link_travel_as_one_bundle() {
    let (mut timeline, at) = late_view_change();
    let view = view_at(&mut timeline, at);
    assert!(view.messages.len() > 100, "{} messages", view.messages.len());
    let mut counts: BTreeMap<(Endpoint, Endpoint, MessageKind), usize> = BTreeMap::new();
    let link_and_kind = |key| {
        let message = view.messages.get(&key).expect("the message is in flight");
        (message.from, message.to, view_model::message_display(&message.content, Names::NONE).kind)
    };
    for key in view.messages.keys() {
        *counts.entry(link_and_kind(*key)).or_default() += 1;
    }

    let [_, mut laptop, ..] = screens();
    let shapes = draw_bundles(&laptop.picture(&view), &view, at, None);
    assert_eq!(shapes.len(), counts.len());
    assert!(shapes.iter().any(|shape| text_of(shape).starts_with("Commit ×")));
    for shape in &shapes {
        let Some(Selection::Message(id, copy)) = selection_of(shape) else { panic!("a bundle selects a message") };
        if let Some((_, shown_count)) = text_of(shape).split_once('×') {
            assert_eq!(shown_count, counts[&link_and_kind((id, copy))].to_string());
        }
    }
}

#[test]
fn selected_message_of_a_bundle_is_named() {
    let (mut timeline, at) = late_view_change();
    let view = view_at(&mut timeline, at);
    let largest = bundle::in_flight(&view).into_iter().max_by_key(|bundle| bundle.keys.len()).expect("a bundle");
    for mut screen in screens() {
        for (index, (id, copy)) in largest.keys.iter().enumerate() {
            let selection = Some(Selection::Message(*id, *copy));
            let shapes = draw_bundles(&screen.picture(&view), &view, at, selection);
            let selected = shapes.iter().find(|shape| selection_of(shape) == selection).expect("it is drawn");
            let text = text_of(selected);
            assert!(text.ends_with(&format!("({} of {})", index + 1, largest.keys.len())), "{}: {text}", screen.name);
        }
    }
}

/// While a message is in flight, its bundle gains a label at most once.
#[test]
fn labels_do_not_flicker() {
    const FRAME_US: usize = 250;
    const HALF_DURATION_US: u64 = 15_000;
    let (mut timeline, busiest) = late_view_change();
    for mut screen in screens() {
        let mut has_label_by_frame: BTreeMap<_, Vec<bool>> = BTreeMap::new();
        for at in (busiest.0 - HALF_DURATION_US..busiest.0 + HALF_DURATION_US).step_by(FRAME_US).map(Time) {
            let view = view_at(&mut timeline, at);
            let shapes = draw_bundles(&screen.picture(&view), &view, at, None);
            for bundle in bundle::in_flight(&view) {
                let (id, copy) = bundle.keys[0];
                let is_bundle = |shape: &&Shape| selection_of(shape) == Some(Selection::Message(id, copy));
                let has_label = !text_of(shapes.iter().find(is_bundle).expect("it is drawn")).is_empty();
                for key in bundle.keys {
                    has_label_by_frame.entry(key).or_default().push(has_label);
                }
            }
        }
        for (key, mut has_label) in has_label_by_frame {
            has_label.dedup();
            let gain_count = has_label.iter().filter(|has_label| **has_label).count();
            assert!(gain_count <= 1, "{}: {key:?} has a label in turn {has_label:?}", screen.name);
        }
    }
}
