//! Checks that the tallies in the cluster picture are present, legible, and cover nothing.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{Run, lecture_run};
use quorumscope_view::timeline::Timeline;
use quorumscope_view::{View, view_model};

use super::cluster::{ClusterPicture, Details, Highlights};
use super::round_tests::{find_by_test_id, run_timeline, texts};
use crate::scene::layout::{Layout, Size, Space};
use crate::shape::{Shape, bounding_box, legibility_faults};

/// The width, the height and the font size of the picture on a desktop, on a laptop, in lecture mode and on a phone.
const SPACES: [(f64, f64, f64); 4] =
    [(1080.0, 650.0, 15.5), (969.0, 440.0, 11.5), (800.0, 280.0, 14.0), (390.0, 340.0, 11.5)];

fn picture_of(view: &View, (width, height, font_size): (f64, f64, f64)) -> ClusterPicture {
    let details = Details { entries: true, ..Details::default() };
    let space = Space { font_size, ..Size { width, height }.into() };
    ClusterPicture::new(view, Layout::scrollable(space, &details.participants(view)), details, false)
}

fn view_at(timeline: &mut Timeline, at: Time) -> &View {
    timeline.view_at(timeline.position_at(at))
}

/// Asserts that the picture is legible, and that no tally overlaps a node, a log or another tally.
fn assert_clear(picture: &ClusterPicture, shapes: &[Shape], case: &str) {
    let layout = &picture.layout;
    assert_eq!(legibility_faults(shapes, layout.space.size, &[]), [""; 0], "{case}");
    for (index, bounds) in picture.tallies.boxes.iter().enumerate() {
        assert!(bounds.is_within(layout.space.size), "{case}");
        assert!(picture.tallies.boxes[..index].iter().all(|other| !other.overlaps(*bounds)), "{case}");
        assert!(picture.routes.labels().contains(bounds), "{case}: messages do not avoid a tally");
        for (node, center) in layout.nodes() {
            assert!(bounds.distance(center) > layout.radius, "{case}: a tally covers {node}");
            for part in find_by_test_id(shapes, &format!("node-{node}"))[0].children().iter().flat_map(Shape::children)
            {
                let is_log = part.interaction.as_ref().is_some_and(|interaction| interaction.class == "log-tail");
                if is_log && let Some(log) = bounding_box(core::slice::from_ref(part)) {
                    assert!(
                        !log.moved(center.x, center.y).overlaps(*bounds),
                        "{case}: a tally covers the log of {node}"
                    );
                }
            }
        }
    }
}

#[test]
fn tallies_of_lecture_runs_find_free_space() {
    const SAMPLE_COUNT: u64 = 8;
    let mut wanted_counts = [0; SPACES.len()];
    let mut drawn_counts = [0; SPACES.len()];
    for seed in 0..10 {
        let scenario = lecture_run(seed);
        let mut run = Run::new(&scenario).expect("the scenario is valid");
        run.set_lenient(true);
        run.run_until(scenario.until);
        let mut timeline = Timeline::new();
        timeline.push(run.take_records());

        for sample in 1..=SAMPLE_COUNT {
            let view = view_at(&mut timeline, Time(scenario.until.0 * sample / SAMPLE_COUNT));
            let wanted =
                view.nodes.keys().filter(|node| view_model::tally(view, **node, None, false).is_some()).count();
            for (index, space) in SPACES.into_iter().enumerate() {
                let picture = picture_of(view, space);
                let case = format!("seed {seed}, sample {sample}, {space:?}");
                assert_clear(&picture, &picture.nodes(&Highlights::default()), &case);
                wanted_counts[index] += wanted;
                drawn_counts[index] += picture.tallies.boxes.len();
            }
        }
    }
    // Only a phone may be too crowded for some.
    assert_eq!(drawn_counts[..3], wanted_counts[..3]);
    assert!(drawn_counts[3] * 4 >= wanted_counts[3] * 3, "{drawn_counts:?} of {wanted_counts:?}");
}

#[test]
fn papers_view_change_shows_reports_on_every_screen() {
    let mut timeline = run_timeline(&crate::source_of("pbft-view-change").expect("it is built in"), 300);
    for space in SPACES {
        let shapes = picture_of(view_at(&mut timeline, Time(256_000)), space).nodes(&Highlights::default());
        let tallies = ["tally-n2", "tally-n3", "tally-n4"].map(|id| texts(find_by_test_id(&shapes, id)[0].children()));
        // The lowest node may have space only for its seats.
        let labelled = tallies.iter().filter(|texts| texts.contains(&"prepared x=1".into()));
        assert!(labelled.count() >= 2, "{space:?}: {tallies:?}");

        let shapes = picture_of(view_at(&mut timeline, Time(272_000)), space).nodes(&Highlights::default());
        assert_eq!(find_by_test_id(&shapes, "certificate").len(), 3, "{space:?}");
        assert_eq!(texts(find_by_test_id(&shapes, "proposal")[0].children()), ["x=1"], "{space:?}");
    }
}

/// The stages of a paper's run leave the picture on a phone little height.
#[test]
fn table_fits_into_low_picture_on_phone() {
    let mut timeline = run_timeline(&crate::source_of("pbft-view-change").expect("it is built in"), 300);
    for height in [235.0, 260.0, 300.0] {
        for entries in [false, true] {
            let view = view_at(&mut timeline, Time(272_000));
            let details = Details { entries, ..Details::default() };
            let space = Space { font_size: 11.5, ..Size { width: 390.0, height }.into() };
            let layout = Layout::scrollable(space, &details.participants(view));
            let shapes = ClusterPicture::new(view, layout, details, false).nodes(&Highlights::default());
            assert_eq!(find_by_test_id(&shapes, "new-view").len(), 1, "{height} pixels, logs: {entries}");
        }
    }
}
