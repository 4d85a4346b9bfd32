//! Tests that one action shows each subject and the lie, early and late in a run and after other faults.

use quorumscope_core::record::{Detail, Endpoint, Names};
use quorumscope_core::types::NodeId;
use quorumscope_figure::shape::{Selection, Shape, legibility_faults};
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;
use quorumscope_view::captions::Topic;
use quorumscope_view::snapshots::short_hash;
use quorumscope_view::view_model;

use super::model::{HomeAction, PROTOCOLS};
use super::tests::{FRAME_MS, Frame, HOTSTUFF, PBFT, PICTURE_SIZES, RAFT, open_home_page, play_until, texts};
use crate::model::Action;
use crate::model::faults::{Fault, Outage};
use crate::model::speed::Speed;
use crate::model::tests::Page;
use crate::scene::layout::Size;
use crate::sweep;

/// The time on screen within which an action must show its subject, in milliseconds.
const MAX_WAIT_MS: f64 = 45_000.0;

/// The time on screen for which the outcome of a lie stays at least, in milliseconds.
const MIN_READING_MS: f64 = 1_500.0;

/// The number of frames for which a lie and its successors are watched.
const LIE_FRAMES: u32 = 120;

/// What happens before an action: a fault, and then a number of writes.
const HISTORIES: [(Option<Fault>, u64); 7] = [
    (None, 0),
    (None, 13),
    (None, 40),
    (Some(Fault::CrashLeader), 3),
    (Some(Fault::TogglePartition), 3),
    (Some(Fault::Toggle(NodeId(3))), 35),
    (Some(Fault::LeaveBehind), 50),
];

fn page_after(protocol: usize, (fault, writes): (Option<Fault>, u64)) -> Page {
    let mut page = open_home_page(protocol);
    if let Some(fault) = fault {
        page.inject(fault);
    }
    let target = page.home().committed + writes;
    page.dispatch(Action::Speed(Speed::REAL.slower()));
    play_until(&mut page, |page| page.home().committed >= target && page.home().view.leader().is_some());
    page.dispatch(Action::Autoplay);
    page
}

/// The nodes with their labels, and the messages.
fn draw_frame(page: &Page, size: Size) -> [Vec<Shape>; 2] {
    let frame = Frame::of_size(page, size);
    [frame.nodes, frame.messages]
}

fn table_texts(page: &Page, size: Size) -> String {
    texts(&Frame::of_size(page, size).table)
}

fn has_equivocation(view: &View) -> bool {
    view.nodes.keys().any(|id| view.equivocation(*id).is_some())
}

/// A leader that crashes after a commit leaves a retry of that write to the next one, which a partition can cut off.
#[test]
fn vote_rejection_tells_a_retry_from_its_write() {
    let mut page = open_home_page(RAFT);
    play_until(&mut page, |page| page.narration().contains("appended x=3 too"));
    page.inject(Fault::CrashLeader);
    play_until(&mut page, |page| page.narration().contains("appended a retry of x=3 as entry 6"));
    // The partition comes when the retry has reached only one follower.
    page.dispatch(Action::Speed(Speed::NORMAL.slower().slower()));
    let count_copies = |view: &View| view.nodes.values().filter(|node| node.last_index().0 == 6).count();
    play_until(&mut page, |page| count_copies(&page.home().view) > 1);
    page.inject(Fault::TogglePartition);

    page.dispatch(Action::Autoplay);
    let rejection = |page: &Page| {
        let mut reasons = page.home().view.failures.iter().map(|failure| failure.reason.clone());
        reasons.find(|reason| reason.contains(" lacks "))
    };
    play_until(&mut page, |page| rejection(page).is_some());
    assert!(rejection(&page).is_some_and(|reason| reason.ends_with("lacks a retry of x=3")), "{:?}", rejection(&page));
}

#[test]
fn primary_proposes_two_real_requests() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::AddByzantine);
    play_until(&mut page, |page| has_equivocation(&page.home().view));
    for size in PICTURE_SIZES {
        let [nodes, _] = draw_frame(&page, size);
        let shown = texts(&nodes);
        assert!(shown.contains("told n4||y=4|") && shown.contains("told n2, n3||x=3|"), "{size:?}: {shown}");
        assert_eq!(legibility_faults(&nodes, size, &[]), [""; 0], "{size:?}");
    }
}

#[test]
fn captions_name_the_two_requests_of_the_picture() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::AddByzantine);
    let sides = ["n2 and n3 got x=3", "n4 got y=4"];
    play_until(&mut page, |page| sides.iter().all(|side| page.narration().contains(side)));
    play_until(&mut page, |page| page.narration().contains("The lie fails: only x=3 has"));
    assert!(has_equivocation(&page.home().view));
    let shown_ms = play_until(&mut page, |page| !page.narration().contains("The lie fails"));
    assert!(shown_ms >= MIN_READING_MS, "{shown_ms} ms");
}

#[test]
fn one_liar_fails_and_two_succeed() {
    for history in HISTORIES.into_iter().step_by(sweep::stride().min(3)) {
        let mut page = page_after(PBFT, history);
        page.inject(Fault::AddByzantine);
        let liar = page.home().view.leader().expect("the cluster has a primary");
        let waited_ms = play_until(&mut page, |page| page.home().view.equivocation(liar).is_some());
        assert!(waited_ms < MAX_WAIT_MS, "{history:?}: {waited_ms} ms");
        let [first, second] = page.home().view.equivocation(liar).expect("the primary lies").faces;
        assert_ne!(first.label[..1], second.label[..1], "{history:?}: each client writes its own key");
        assert_eq!([first.recipients.len(), second.recipients.len()], [2, 1], "{history:?}");

        let committed_before = page.home().committed;
        play_until(&mut page, |page| page.home().committed >= committed_before + 3);
        assert_eq!(page.home().view.violations, [], "{history:?}");

        page.inject(Fault::AddByzantine);
        let waited_ms = play_until(&mut page, |page| !page.model.player().playback.playing);
        assert!(waited_ms < 2.0 * MAX_WAIT_MS, "{history:?}: {waited_ms} ms");
        let conflict = view_model::first_conflict(&page.home().view).expect("the run pauses at the conflict");
        let [nodes, _] = draw_frame(&page, PICTURE_SIZES[0]);
        assert_eq!(conflict.sides.len(), 2, "{history:?}: {conflict:?}");
        for side in &conflict.sides {
            assert!(texts(&nodes).contains(&format!("told {}||{}|", side.nodes[0], side.label)), "{history:?}");
        }

        page.dispatch(Action::Home(HomeAction::Start(PROTOCOLS[PBFT].0)));
        assert!(page.model.player().playback.playing, "a new start resumes playback");
        assert!(page.home().view.violations.is_empty() && !has_equivocation(&page.home().view));
    }
}

/// The button may be pressed during a view change, a partition, a restart or a state transfer.
#[test]
fn lie_shows_two_requests_at_any_moment() {
    let histories: [&[Fault]; 6] = [
        &[Fault::CrashLeader],
        &[Fault::TogglePartition],
        &[Fault::LeaveBehind],
        &[Fault::CrashLeader, Fault::RestartAll],
        &[Fault::TogglePartition, Fault::TogglePartition],
        &[Fault::AddByzantine],
    ];
    let mut cases = Vec::new();
    for delay_ms in [20_000.0, 4_000.0, 12_000.0, 28_000.0, 36_000.0, 44_000.0] {
        for faults in histories {
            cases.extend([PBFT, HOTSTUFF].map(|protocol| (protocol, faults, delay_ms)));
        }
    }

    for (protocol, faults, delay_ms) in cases.into_iter().step_by(sweep::long::stride()) {
        let mut page = open_home_page(protocol);
        let case = format!("{} with {delay_ms} ms after each of {faults:?}", page.home().view.name);
        for fault in faults {
            page.inject(*fault);
            for _ in 0..(delay_ms / FRAME_MS) as u32 {
                page.dispatch(Action::Frame(FRAME_MS));
            }
        }
        assert!(Fault::AddByzantine.commands(&page.home().view).is_some(), "{case}");
        page.inject(Fault::AddByzantine);

        let mut shown_frames = 0;
        let mut played_ms = 0.0;
        // The HotStuff leadership may need three writes to reach the liar, and each takes four views.
        let max_wait_ms = if protocol == HOTSTUFF { 10.0 * MAX_WAIT_MS } else { 4.0 * MAX_WAIT_MS };
        while shown_frames < LIE_FRAMES {
            page.dispatch(Action::Frame(FRAME_MS));
            played_ms += FRAME_MS;
            assert!(played_ms < max_wait_ms, "{case}: {}", page.narration());
            let view = &page.home().view;
            for lie in view.nodes.keys().filter_map(|id| view.equivocation(*id)) {
                let mut keys = lie.faces.each_ref().map(|face| &face.label[..2]);
                keys.sort_unstable();
                assert_eq!(keys, ["x=", "y="], "{case}: {lie:?}");
            }
            if shown_frames > 0 || has_equivocation(view) {
                shown_frames += 1;
            }
        }
    }
}

#[test]
fn hotstuff_leader_shows_two_faces() {
    for history in [(None, 0), (None, 13)] {
        let mut page = page_after(HOTSTUFF, history);
        page.inject(Fault::AddByzantine);
        let waited_ms = play_until(&mut page, |page| has_equivocation(&page.home().view));
        assert!(waited_ms < MAX_WAIT_MS, "{history:?}: {waited_ms} ms");
        play_until(&mut page, |page| page.narration().contains("two different proposals for view"));
        play_until(&mut page, |page| page.narration().contains("The lie fails: only"));
        assert!(page.narration().contains("has 3 votes"), "{history:?}: {}", page.narration());

        // The next view votes on the request that has lost, so the caption must be gone by then.
        let next_view = page.home().view.nodes.values().map(|node| node.status.term).max();
        let shown_ms = play_until(&mut page, |page| {
            let view = &page.home().view;
            let has_later_vote = view.messages.values().any(|message| {
                let display = view_model::message_display(&message.content, Names::NONE);
                let is_honest = matches!(message.from, Endpoint::Node(id) if !view.nodes[&id].is_byzantine);
                is_honest && display.kind == view_model::MessageKind::Vote && display.term >= next_view
            });
            let is_shown = page.narration().contains("The lie fails");
            assert!(!is_shown || !has_later_vote, "{history:?}: {}", page.narration());
            !is_shown
        });
        assert!(shown_ms >= MIN_READING_MS, "{history:?}: {shown_ms} ms");
    }
}

#[test]
fn false_reply_looks_false_and_true_reply_does_not() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::AddByzantine);
    page.dispatch(Action::Speed(Speed::NORMAL.faster()));
    let mut was_drawn = false;
    while page.home().committed < 12 {
        page.dispatch(Action::Frame(FRAME_MS));
        let view = &page.home().view;
        for message in view.messages.values().filter(|message| view.is_false_reply(message)) {
            assert_eq!(message.from, Endpoint::Node(NodeId(1)));
            was_drawn = was_drawn || texts(&draw_frame(&page, PICTURE_SIZES[0])[1]).contains("✕ false reply");
        }
    }
    assert!(was_drawn);
}

/// The crash, the outage and the compaction have one caption each, and screen readers hear no others.
#[test]
fn skipped_writes_have_one_caption() {
    for protocol in 0..PROTOCOLS.len() {
        let mut page = open_home_page(protocol);
        let node = Outage::new(&page.home().view, &[]).expect("a server can be left behind").node;
        page.inject(Fault::LeaveBehind);
        let mut captions = Vec::new();
        let mut announcements = Vec::new();
        while page.home().view.nodes[&node].liveness != Liveness::Up {
            captions.push(page.model.run().narration.caption.headline.clone());
            announcements.push(page.model.player().announcement());
            page.dispatch(Action::Frame(FRAME_MS));
            assert!(captions.len() as f64 * FRAME_MS < MAX_WAIT_MS, "{}", page.narration());
        }

        captions.dedup();
        announcements.dedup();
        let [crash, outage, compaction] = &captions[..] else { panic!("{captions:#?}") };
        assert_eq!(*crash, format!("{node} crashed."));
        assert!(outage.starts_with(&format!("{node} is down")), "{outage}");
        assert!(compaction.contains("took a snapshot") || compaction.contains("is stable"), "{compaction}");
        for announcement in announcements {
            assert!(captions.iter().any(|caption| announcement.starts_with(caption)), "{announcement}");
        }
    }
}

#[test]
fn pause_in_skipped_writes_describes_the_moment() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::LeaveBehind);
    play_until(&mut page, |page| page.narration().contains("They keep writing"));
    page.dispatch(Action::TogglePlay);
    assert!(!page.narration().contains("They keep writing"), "{}", page.narration());
}

#[test]
fn history_ends_with_the_transfer_while_the_state_travels() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::LeaveBehind);
    play_until(&mut page, |page| page.narration().contains("fetches the state"));
    play_until(&mut page, |page| {
        let latest = page.model.run().narration.episodes.last().expect("the transfer is listed");
        assert_eq!(latest.topic, Topic::SnapshotTransfer, "{}", latest.text);
        page.narration().contains("installed the state")
    });
}

#[test]
fn caption_names_the_checkpoint_in_flight_after_another_fault() {
    for fault in [Fault::AddByzantine, Fault::TogglePartition] {
        for writes in [0, 3] {
            let mut page = page_after(PBFT, (Some(fault), writes));
            let node = Outage::new(&page.home().view, &[]).expect("a server can be left behind").node;
            page.inject(Fault::LeaveBehind);
            play_until(&mut page, |page| page.home().view.nodes[&node].liveness == Liveness::Up);

            let carries_state = |page: &Page| {
                let mut messages = page.home().view.messages.values();
                messages.any(|message| view_model::message_display(&message.content, Names::NONE).snapshot.is_some())
            };
            play_until(&mut page, carries_state);
            let old_base = page.home().view.nodes[&node].base.index;
            let mut headlines = Vec::new();
            while page.home().view.nodes[&node].base.index == old_base {
                headlines.push(page.model.run().narration.caption.headline.clone());
                page.dispatch(Action::Frame(FRAME_MS));
                assert!(headlines.len() as f64 * FRAME_MS < MAX_WAIT_MS, "{fault:?}: {}", page.narration());
            }

            headlines.dedup();
            let status = page.home().view.nodes[&node].status.detail.as_deref().and_then(Detail::pbft);
            let checkpoint = status.expect("the replica runs").stable.0;
            let expected = format!("{node} is behind checkpoint {checkpoint}, so it fetches the state itself.");
            assert!(headlines.contains(&expected), "{fault:?} and {writes} writes: {headlines:?}");
            assert!(headlines.iter().all(|headline| headline.contains("the state")), "{fault:?}: {headlines:?}");
        }
    }
}

#[test]
fn new_view_is_named_on_its_way_to_a_running_replica() {
    let mut page = open_home_page(PBFT);
    page.inject(Fault::CrashLeader);
    let is_named = |shape: &Shape| texts(shape.children()).contains("New-view");
    play_until(&mut page, |page| page.narration().contains("became primary"));
    play_until(&mut page, |page| draw_frame(page, PICTURE_SIZES[0])[1].iter().any(is_named));

    let [_, messages] = draw_frame(&page, PICTURE_SIZES[0]);
    let selection = messages.iter().find(|shape| is_named(shape)).and_then(|shape| shape.interaction.as_ref()?.selects);
    let Some(Selection::Message(record, copy)) = selection else { panic!("a label selects its message") };
    let message = page.home().view.messages.get(&(record, copy)).expect("the message is in flight");
    assert_ne!(message.to, Endpoint::Node(NodeId(1)));
}

#[test]
fn snapshot_after_restart_by_hand_is_narrated() {
    let toggle = Fault::Toggle(NodeId(3));
    for (protocol, missed_writes) in [(RAFT, 25), (PBFT, 40)] {
        let mut page = page_after(protocol, (Some(toggle), missed_writes));
        page.inject(toggle);
        play_until(&mut page, |page| {
            let mut messages = page.home().view.messages.values();
            messages.any(|message| view_model::message_display(&message.content, Names::NONE).snapshot.is_some())
        });
        assert_eq!(page.model.run().narration.caption.topic, Some(Topic::SnapshotTransfer), "{}", page.narration());
    }
}

#[test]
fn server_that_is_left_behind_gets_a_snapshot() {
    for protocol in 0..PROTOCOLS.len() {
        let with_liar = (Some(Fault::AddByzantine), 3);
        for history in HISTORIES.into_iter().chain([with_liar]).step_by(sweep::stride()) {
            let mut page = page_after(protocol, history);
            let case = format!("{} after {history:?}", page.home().view.name);
            let node = Outage::new(&page.home().view, &[]).expect("a server can be left behind").node;
            page.inject(Fault::LeaveBehind);

            // The others show their snapshots in place of their logs.
            let mut waited_ms = play_until(&mut page, |page| page.home().view.nodes[&node].liveness == Liveness::Up);
            let table = table_texts(&page, PICTURE_SIZES[0]);
            assert!(table.contains("snapshot"), "{case}: {table}");

            let shows_state = |page: &Page| {
                let shown = texts(&draw_frame(page, PICTURE_SIZES[0])[1]);
                shown.contains("snapshot 1–")
                    && shown.contains(" y=")
                    && shown.contains("signed by|") == page.home().view.is_bft()
            };
            let carries_snapshot = |page: &Page| {
                let mut messages = page.home().view.messages.values();
                messages.any(|message| view_model::message_display(&message.content, Names::NONE).snapshot.is_some())
            };
            waited_ms += play_until(&mut page, |page| carries_snapshot(page) && shows_state(page));
            assert_eq!(
                page.model.run().narration.caption.topic,
                Some(Topic::SnapshotTransfer),
                "{case}: {}",
                page.narration()
            );

            let old_base = page.home().view.nodes[&node].base.index;
            waited_ms += play_until(&mut page, |page| page.home().view.nodes[&node].base.index > old_base);
            assert!(waited_ms < MAX_WAIT_MS, "{case}: {waited_ms} ms");

            let view = &page.home().view;
            let contents = view.snapshots.contents_at_node(&view.nodes[&node]).expect("the state is known");
            for size in PICTURE_SIZES {
                let table = table_texts(&page, size);
                assert!(table.contains(&contents.values.join(" ")), "{case}: {contents:?} in {size:?}: {table}");
            }
            assert_eq!(view.violations, [], "{case}");
        }
    }
}

#[test]
fn travelling_state_names_its_entries_on_every_screen() {
    const LOW_PHONE: Size = Size { width: 360.0, height: 350.0 };
    for protocol in [RAFT, PBFT, HOTSTUFF] {
        let mut page = open_home_page(protocol);
        let node = Outage::new(&page.home().view, &[]).expect("a server can be left behind").node;
        page.inject(Fault::LeaveBehind);
        play_until(&mut page, |page| page.home().view.nodes[&node].liveness != Liveness::Up);
        play_until(&mut page, |page| {
            let view = &page.home().view;
            let mut displays =
                view.messages.values().map(|message| view_model::message_display(&message.content, Names::NONE));
            view.nodes[&node].liveness == Liveness::Up && displays.any(|display| display.snapshot.is_some())
        });
        for size in PICTURE_SIZES.into_iter().chain([LOW_PHONE]) {
            let [_, messages] = draw_frame(&page, size).map(|shapes| texts(&shapes));
            assert!(messages.contains("1–"), "{} in {size:?}: {messages}", page.home().view.name);
        }
    }
}

#[test]
fn fetched_state_has_one_card_and_matches_signed_hash() {
    for protocol in [PBFT, HOTSTUFF] {
        let mut page = open_home_page(protocol);
        let node = Outage::new(&page.home().view, &[]).expect("a server can be left behind").node;
        page.inject(Fault::LeaveBehind);
        play_until(&mut page, |page| page.narration().contains("fetches the state"));
        let shown = |page: &Page| [table_texts(page, PICTURE_SIZES[0]), texts(&draw_frame(page, PICTURE_SIZES[0])[1])];
        play_until(&mut page, |page| shown(page)[1].contains("hash #"));

        let view = &page.home().view;
        let displays = view.messages.values().map(|message| view_model::message_display(&message.content, Names::NONE));
        let digests: Vec<_> = displays.filter_map(|display| display.snapshot).collect();
        let hash = short_hash(digests[0]);
        let [table, messages] = shown(&page);
        assert!(messages.contains(&format!("hash {hash}|")), "{messages}");
        // A HotStuff replica stores the signatures only together with the state.
        assert!(table.contains(&format!("{hash} signed by")) || protocol == HOTSTUFF, "{table}");

        play_until(&mut page, |page| {
            let [table, messages] = shown(page);
            assert!(messages.matches("of snapshot").count() <= 1, "{messages}");
            table.contains(&format!("hash {hash} signed by")) && table.contains("✓ same hash")
        });
        assert!(page.home().view.nodes[&node].base.index.0 > 0);
        play_until(&mut page, |page| !shown(page)[0].contains("✓ same hash"));
    }
}
