//! Tests that a run can be read in autoplay, and stepped through by hand.

use quorumscope_core::rng::Rng;
use quorumscope_core::types::NodeId;
use quorumscope_figure::{first_screen, glossary};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_view::captions::{Caption, Topic};

use super::model::PROTOCOLS;
use super::tests::{FRAME_MS, PBFT, RAFT, open_home_page, play_until};
use crate::model::Action;
use crate::model::faults::Fault;
use crate::model::speed::Speed;
use crate::model::tests::Page;
use crate::share::link::{Route, Target};
use crate::sweep;

/// The time that a reader needs for one word, in milliseconds.
const MS_PER_WORD: f64 = 250.0;

const FAULTS: [Fault; 6] = [
    Fault::CrashLeader,
    Fault::TogglePartition,
    Fault::LeaveBehind,
    Fault::AddByzantine,
    Fault::RestartAll,
    Fault::Toggle(NodeId(2)),
];

impl Page {
    fn caption(&self) -> Caption {
        (*self.model.run().narration.caption).clone()
    }

    fn is_playing(&self) -> bool {
        self.model.player().playback.playing
    }

    fn play_for(&mut self, duration_ms: f64) {
        for _ in 0..(duration_ms / FRAME_MS) as u32 {
            self.dispatch(Action::Frame(FRAME_MS));
        }
    }

    /// Presses *Next*, and returns whether playback has paused within ten seconds. A stalled cluster has no next step.
    fn press_next(&mut self) -> bool {
        self.dispatch(Action::Next);
        for _ in 0..(10_000.0 / FRAME_MS) as u32 {
            if self.is_playing() {
                self.dispatch(Action::Frame(FRAME_MS));
            }
        }
        !self.is_playing()
    }
}

/// The first screen with any protocol and up to nine nodes, and its description.
fn generate_page(seed: u64, rng: &mut Rng) -> (Page, String) {
    let protocol = ProtocolName::ALL[seed as usize % ProtocolName::ALL.len()];
    let min_nodes = if protocol.is_bft() { 4 } else { 3 };
    let nodes = min_nodes + rng.below(10 - min_nodes);
    let toml = first_screen::scenario(protocol)
        .replace("\nnodes = ", &format!("\nnodes = {nodes} # "))
        .replace("\nseed = ", &format!("\nseed = {seed} # "));
    let mut page = Page::empty();
    let target = Target::Home { protocol: Some(protocol), template: Some(toml.as_str().into()) };
    let effects = page.model.navigate(Route { target, lecture: false });
    page.perform(effects);
    (page, format!("seed {seed}, {nodes} nodes of {protocol:?}"))
}

fn generate_fault(rng: &mut Rng) -> Fault {
    FAULTS[rng.below(FAULTS.len() as u64) as usize]
}

fn reading_ms(text: &str) -> f64 {
    glossary::plain(text).split_whitespace().count() as f64 * MS_PER_WORD
}

#[test]
#[ignore = "slow without optimisation"]
fn autoplay_leaves_time_to_read_each_sentence_and_each_new_reason() {
    for seed in sweep::long::seeds(0..300) {
        let rng = &mut Rng::new(seed, 0);
        let (mut page, case) = generate_page(seed, rng);
        let mut given_reasons = Vec::new();
        let mut sentence_count = 0;
        for _ in 0..4 {
            // The visitor's own button may interrupt a sentence.
            let mut caption = page.caption();
            let mut shown_ms = f64::INFINITY;
            for _ in 0..200 + rng.below(1_000) {
                page.dispatch(Action::Frame(FRAME_MS));
                shown_ms += FRAME_MS;
                if page.caption().says_the_same_as(&caption) {
                    continue;
                }
                let mut needed_ms = reading_ms(&caption.headline) + reading_ms(&caption.detail);
                if !given_reasons.contains(&caption.principle) {
                    needed_ms += reading_ms(&caption.principle);
                    given_reasons.push(caption.principle.clone());
                }
                assert!(shown_ms >= needed_ms, "{case}: {shown_ms} ms for {caption:?}, then {}", page.narration());
                caption = page.caption();
                shown_ms = 0.0;
                sentence_count += 1;
            }
            given_reasons.push(caption.principle);
            page.inject(generate_fault(rng));
        }
        assert!(sentence_count > 0, "{case}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn back_restores_the_step_before_next() {
    let shown = |page: &Page| (page.model.run().cursor.location(), page.caption());
    for seed in sweep::long::seeds(0..300) {
        let rng = &mut Rng::new(seed, 0);
        let (mut page, case) = generate_page(seed, rng);
        for _ in 0..3 {
            page.dispatch(Action::Autoplay);
            page.inject(generate_fault(rng));
            // The outage of a server that is left behind is not made of ordinary steps.
            page.play_for(40_000.0);
        }

        let end_time = page.model.run().cursor.time;
        page.dispatch(Action::Seek(end_time * 0.5));
        page.dispatch(Action::Back);
        for _ in 0..12 {
            let before = shown(&page);
            if !page.press_next() {
                break;
            }
            let after = shown(&page);
            assert!(after.0.position > before.0.position, "{case}: {before:?}");
            page.dispatch(Action::Back);
            assert_eq!(shown(&page), before, "{case}");

            // A second press skips the animation.
            page.dispatch(Action::Next);
            page.dispatch(Action::Next);
            assert_eq!((shown(&page), page.is_playing()), (after, false), "{case}");
        }
    }
}

#[test]
fn write_takes_one_press_for_each_phase() {
    let raft = [
        "n1 appended x=3 as entry 4.",
        "n2, n3, n4 and n5 appended x=3 too.",
        "n1 committed x=3.",
        "Ann has the result of x=3.",
        "Bob sent the request y=4.",
    ];
    let pbft = [
        "n1 gave x=3 the sequence number 3.",
        "n2, n3 and n4 accepted x=3, and sent prepares.",
        "n1, n2, n3 and n4 prepared x=3 with 3 votes, and sent commits.",
        "n1, n2, n3 and n4 committed x=3.",
        "Ann has the result of x=3.",
        "Bob sent the request y=4.",
    ];
    for (protocol, expected) in [(RAFT, &raft[..]), (PBFT, &pbft)] {
        let mut page = open_home_page(protocol);
        let mut headlines = Vec::new();
        while headlines.len() < expected.len() && page.press_next() {
            headlines.push(page.caption().headline);
        }
        assert_eq!(headlines, expected);
    }
}

#[test]
fn routine_write_does_not_wait_for_its_reasons_again() {
    for protocol in [RAFT, PBFT] {
        let mut page = open_home_page(protocol);
        let [first_ms, second_ms] = ["sent the request y=4", "sent the request x=5"]
            .map(|end| play_until(&mut page, |page| page.narration().contains(end)));
        assert!(second_ms < 0.5 * first_ms, "{first_ms} ms, then {second_ms} ms");
    }
}

/// The button may be pressed in any phase of a write, and early or late between two snapshots.
#[test]
fn each_subject_is_told_to_its_end_within_45_seconds() {
    // The button, and the last sentence of its story under Raft and under PBFT.
    let subjects = [
        (Fault::CrashLeader, ["became leader in term", "entered view"]),
        (Fault::TogglePartition, ["both act as leader", "entered view"]),
        (Fault::LeaveBehind, ["installed n1's snapshot", "installed the state"]),
    ];
    for (fault, endings) in subjects {
        for (protocol, ending) in [RAFT, PBFT].into_iter().zip(endings) {
            for seconds in (0..200).step_by(13).step_by(sweep::stride()) {
                let mut page = open_home_page(protocol);
                page.play_for(f64::from(seconds) * 1_000.0);
                page.inject(fault);
                assert_eq!(page.caption().topic, Some(Topic::Fault), "{fault:?} after {seconds} s");
                let told_ms = play_until(&mut page, |page| page.caption().headline.contains(ending));
                assert!(told_ms <= 45_000.0, "“{ending}” after {seconds} s: {told_ms} ms");
            }
        }
    }
}

#[test]
fn presenter_tells_an_outage_with_next_alone() {
    for protocol in 0..PROTOCOLS.len() {
        let mut page = open_home_page(protocol);
        page.press_next();
        page.inject(Fault::LeaveBehind);
        assert!(!page.is_playing(), "a fault waits for the presenter");

        let mut headlines = vec![page.caption().headline];
        while !page.narration().contains("installed") {
            assert!(page.press_next() && headlines.len() < 12, "{headlines:#?}");
            headlines.push(page.caption().headline);
        }
        assert!(headlines[1].contains("took a snapshot") || headlines[1].contains("is stable"), "{headlines:#?}");
        assert!(headlines[2].contains("restarted"), "{headlines:#?}");
    }
}

#[test]
fn play_continues_by_steps_and_a_speed_ends_them() {
    let mut page = open_home_page(RAFT);
    page.press_next();
    page.dispatch(Action::TogglePlay);
    play_until(&mut page, |page| page.narration().contains("has the result"));
    assert!(page.is_playing() && page.model.player().plays_by_steps());

    page.dispatch(Action::Speed(Speed::REAL));
    let committed_before = page.home().committed;
    page.play_for(1_000.0);
    assert!(page.home().committed > committed_before + 10);
}

#[test]
fn laboratory_steps_through_an_election() {
    let mut page = Page::with_first_scenario();
    for expected in ["became candidate", "voted for candidate", "became leader"] {
        assert!(page.press_next());
        assert!(page.caption().headline.contains(expected), "{}", page.narration());
    }
}

#[test]
fn strip_of_phases_belongs_to_the_sentence() {
    let mut page = open_home_page(RAFT);
    page.press_next();
    page.inject(Fault::TogglePartition);
    assert!(page.caption().headline.starts_with("The network cut") && page.caption().phases.is_empty());
}
