//! Checks that figures match the simulator's run and produce valid SVG for arbitrary input.

use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::scenario::{ProtocolName, Run, Scenario, share};
use quorumscope_lab::state::Liveness;
use quorumscope_view::View;
use quorumscope_view::timeline::Timeline;
use roxmltree::{Document, Node};

use crate::draw::Child;
use crate::{Error, EventKind, Figure, FrameOptions, Overrides, Panel, Script, Theme, catalogue, names, scenarios};

const PROPOSAL_STEP: &str = "[[step]]\nat = '700ms'\npropose = { set = { key = 'x', value = '1' } }";

fn ms(millis: u64) -> Time {
    Time(millis * 1_000)
}

fn prepared_figure(source: &str, at: Time) -> Figure {
    let mut figure = Figure::new(Script::read(source, &Overrides::default()).expect(source)).expect(source);
    while !figure.prepare(at) {}
    figure
}

fn apply_command(figure: &mut Figure, at: Time, step: &str) -> Result<(), Error> {
    while !figure.command(at, step)? {}
    Ok(())
}

fn all_panels() -> FrameOptions {
    FrameOptions { panels: vec![Panel::Cluster, Panel::Logs, Panel::Lanes], ..FrameOptions::default() }
}

fn svg_texts(svg: &str) -> Vec<String> {
    let document = Document::parse(svg).expect("well-formed XML");
    document
        .descendants()
        .filter(|node| node.has_tag_name("text"))
        .filter_map(|node| Some(node.text()?.into()))
        .collect()
}

/// Computes the view that the web app would show at time `at`.
fn simulated_view(scenario: &Scenario, at: Time) -> View {
    let mut run = Run::new(scenario).expect("it can run");
    let mut timeline = Timeline::new();
    run.run_until(at);
    timeline.push(run.take_records());
    timeline.view_at(u64::MAX).clone()
}

#[test]
fn figure_matches_simulator_for_every_protocol() {
    for protocol in ProtocolName::ALL {
        let mut figure = prepared_figure(&format!("protocol = '{}'\n{PROPOSAL_STEP}", protocol.name()), ms(1_200));
        assert_eq!(simulated_view(&figure.script().scenario, ms(720)), *figure.view(ms(720)));
        let texts = svg_texts(&figure.frame(ms(1_200), &all_panels()));
        assert_eq!(texts.iter().filter(|text| *text == "n4").count(), 3, "once in each panel: {texts:?}");
        assert!(texts.iter().any(|text| text == "x=1"), "{texts:?}");
        assert!(figure.events().iter().any(|event| matches!(event.kind, EventKind::Commit(..))));
    }
}

/// Applies each patch as the element does, with seeks and a change of size in between.
#[test]
fn patches_add_up_to_whole_frames() {
    for name in ["split-brain", "pbft-normal-case"] {
        let mut patched = prepared_figure(name, ms(2_000));
        let mut whole = prepared_figure(name, ms(2_000));
        // The motion attribute and the contents of each child.
        let mut children: Vec<(String, String)> = Vec::new();
        let mut kept_count = 0;
        for (index, at) in (0..).zip([600, 601, 603, 610, 611, 900, 20, 21]) {
            let options = FrameOptions { width: if index < 4 { 640.0 } else { 400.0 }, playing: true, ..all_panels() };
            let patch = patched.patch(ms(at), &options);
            assert_eq!(patch.document.is_some(), index % 4 == 0);
            let apply = |child: &Child| match child {
                Child::New(markup) => markup.split_once('>').map(|(tag, rest)| (tag.into(), rest.into())).unwrap(),
                Child::Kept(index, motion) => {
                    let (tag, rest) = children[*index].clone();
                    let moved = motion.and_then(|motion| motion.attribute());
                    (moved.map_or(tag, |(name, value)| format!("<g {name}=\"{value}\"")), rest)
                }
            };
            children = patch.children.iter().map(apply).collect();
            kept_count += patch.children.iter().filter(|child| matches!(child, Child::Kept(..))).count();
            let body: String = children.iter().map(|(tag, rest)| format!("{tag}>{rest}")).collect();
            let frame = whole.frame(ms(at), &options);
            assert!(frame.ends_with(&format!("</style>{body}</svg>\n")), "{name} at {at} ms");
        }
        assert!(kept_count > children.len(), "{name}");
    }
}

#[test]
fn show_line_selects_details() {
    let shows_value = |header: &str| {
        let svg = prepared_figure(&format!("{header}\nnodes = 3\n{PROPOSAL_STEP}"), ms(900))
            .frame(ms(900), &FrameOptions::default());
        svg_texts(&svg).iter().any(|text| text == "x = 1")
    };
    assert!(shows_value("#: show roles values"));
    assert!(!shows_value("#: show roles"));
    let error = Script::read("nodes = 3\n#: show roles valuez", &Overrides::default()).expect_err("an unknown detail");
    assert!(matches!(&error, Error::Scenario(error) if error.line == Some(2) && error.message.contains("valuez")));
}

#[test]
fn scenarios_and_lesson_pages_load_by_name() {
    for name in catalogue::all_names() {
        let script = Script::read(&name, &Overrides::default()).expect(&name);
        assert!(Figure::new(script).is_ok(), "{name}");
    }

    assert_eq!(names().count(), scenarios::all().count());
    for (name, scenario) in names().zip(scenarios::all()) {
        let read = |name: &str| Script::read(name, &Overrides::default());
        assert_eq!(read(name).expect(name).scenario.name, scenario.title);
    }

    for lesson in crate::lessons::all() {
        let id = lesson.id().expect("it is built in");
        let read = |page: usize| Script::read(&format!("{id}/{page}"), &Overrides::default());
        for (page, slide) in (1..).zip(&lesson.slides) {
            let script = read(page).expect(id);
            assert_eq!((&script.scenario, script.start), (&slide.scenario, slide.start), "{id}/{page}");
            assert_eq!(script.captions, slide.captions, "{id}/{page}");
        }
        assert!(read(lesson.slides.len() + 1).is_err(), "{id}");
    }
    assert_eq!(crate::pages().count(), crate::lessons::all().map(|lesson| lesson.slides.len()).sum::<usize>());
}

#[test]
fn catalogue_knows_lessons_and_challenges() {
    assert!(crate::lessons::BUILT_IN.iter().all(|lesson| catalogue::is_lesson(lesson.id)));
    assert!(crate::challenges::BUILT_IN.iter().all(|challenge| catalogue::is_challenge(challenge.id)));
    // The element recommends `lesson=` for these names.
    for name in catalogue::all_names() {
        assert_eq!(catalogue::is_lesson(&name), crate::lessons::by_id(&name).is_some(), "{name}");
    }
}

#[test]
fn paper_run_opens_as_its_figure() {
    for run in &scenarios::papers::PAPER_RUNS {
        let id = run.scenario.id;
        let moment = ms(run.scenario.key_moment_ms.into());
        let figure = prepared_figure(id, moment);
        let script = figure.script();
        assert_eq!((script.poster_time(), figure.initial_time()), (moment, moment), "{id}");
        assert!(run.stages.iter().all(|stage| (script.start..=script.end).contains(&stage.time())), "{id}");
    }

    let read = |name, seed| Script::read(name, &Overrides { seed, ..Overrides::default() }).expect(name);
    assert_eq!(read("raft-figure-6", None).panels, [Panel::Logs]);
    assert_eq!(read("raft-figure-7", None).panels, [Panel::Cluster, Panel::Logs]);
    assert_eq!(read("pbft-figure-1", None).panels, [Panel::Round]);
    assert_eq!(read("raft-figure-5", Some(9)).chosen_moment, None);
}

#[test]
fn narration_keeps_markup_in_values() {
    let step = "[[step]]\nat = '700ms'\npropose = { set = { key = '*k*', value = '`v`' } }";
    let mut figure = prepared_figure(step, ms(800));
    let captions: Vec<String> = (700..800).step_by(5).map(|millis| figure.narration(ms(millis), false)).collect();
    assert!(captions.iter().any(|caption| caption.contains("*k*") && caption.contains("`v`")), "{captions:?}");
}

#[test]
fn violation_is_reported_and_drawn() {
    let mut figure = prepared_figure("split-brain/4", ms(1_600));
    let event = figure.events().iter().find(|event| matches!(event.kind, EventKind::Violation(_)));
    let at = event.expect("two of five are no quorum").at;
    assert!(figure.frame(at, &FrameOptions::default()).contains(">Violated: "));
    assert!(!figure.frame(Time(at.0 - 1), &FrameOptions::default()).contains(">Violated: "));
}

#[test]
fn banner_names_no_entry_that_the_picture_hides() {
    let visible_texts =
        svg_texts(&prepared_figure("why-agree/1", ms(560)).frame(ms(560), &FrameOptions::default())).join("\n");
    assert!(
        visible_texts.contains("Violated: State machine safety") && !visible_texts.contains("no-op"),
        "{visible_texts}"
    );
}

#[test]
fn stale_read_has_no_check_mark() {
    let visible_texts =
        svg_texts(&prepared_figure("stale-read/3", ms(1_520)).frame(ms(1_520), &FrameOptions::default()));
    assert!(
        visible_texts.contains(&"✕ stale: old".into()) && !visible_texts.contains(&"✓ old".into()),
        "{visible_texts:?}"
    );
}

#[test]
fn options_override_keys_and_preserve_error_lines() {
    let options = Overrides { protocol: Some("paxos".into()), nodes: Some(3), seed: Some(9), ..Overrides::default() };
    let text = "about = '''\nnodes = 7'''\n'nodes' = [\n'n1', 'n5',\n] # two\nseed = 2\n";
    let Scenario { protocol, nodes, seed, about, .. } = Script::read(text, &options).expect("it is valid").scenario;
    assert_eq!((protocol.name(), nodes.len(), seed, about.as_str()), ("paxos", 3, 9, "nodes = 7"));

    for (suffix, line) in [("[[step]]\nat = '1s'\ncrash = 'n5'", 9), ("#: 2 Too early", 7), ("\nuntil = ", 8)] {
        let error = Script::read(&format!("{text}{suffix}"), &options).expect_err(suffix);
        assert!(error.to_string().starts_with(&format!("line {line}: ")), "{error}");
    }
    assert!(matches!(Script::read("", &Overrides { nodes: Some(0), ..options }), Err(Error::Option(_))));
}

#[test]
fn playback_stops_at_captions_and_skips_idle_time() {
    let mut figure = prepared_figure("until = '5s'\n#: 3s Later\n#: 1234us Sooner", Time(0));
    let mut at = Time(0);
    let mut visited = Vec::new();
    while at < ms(5_000) {
        at = figure.advance(at, 20.0);
        visited.push(at);
        assert!(visited.len() < 1_500, "30 seconds of playback reach only {at:?}");
    }
    assert!(visited.contains(&Time(1_234)) && visited.contains(&ms(3_000)));
    assert_eq!(figure.advance(at, 20.0), ms(5_000));

    let elected_at = figure.events()[0].at;
    let slow_frames = visited.iter().filter(|at| at.0.abs_diff(elected_at.0) < 5_000).count();
    assert!(slow_frames >= 40, "10 ms around the election take {slow_frames} frames");
    assert!(figure.narration(elected_at, false).contains("became leader"));
}

#[test]
#[ignore = "slow without optimisation"]
fn playback_by_steps_leaves_time_to_read_each_sentence() {
    const FRAME_MS: f64 = 50.0;
    for name in ["leader-crash", "snapshot", "paxos-stable-leader", "pbft-silent-primary", "hotstuff-chain"] {
        let mut figure = prepared_figure(name, Time(0));
        let Script { start, end, .. } = *figure.script();
        while !figure.prepare(end) {}
        let mut at = start;
        let opening = figure.script().captions.iter().find(|(at, _)| *at == start).map(|(_, text)| text.clone());
        let first_sentence = figure.narration(at, true);
        let mut sentences = vec![(first_sentence.clone(), 0.0)];
        while at < end {
            at = figure.advance_by_steps(at, FRAME_MS);
            let (shown, shown_ms) = sentences.last_mut().expect("it is not empty");
            *shown_ms += FRAME_MS;
            assert!(*shown_ms < 20_000.0, "{name} stays at {at:?}: {shown}");
            let text = figure.narration(at, true);
            if text != *shown {
                sentences.push((text, 0.0));
            }
        }

        assert!(sentences.len() > 5, "{name}: {sentences:#?}");
        sentences[0].0 = opening.unwrap_or(first_sentence);
        for (index, (text, shown_ms)) in sentences[..sentences.len() - 1].iter().enumerate() {
            let (headline, reason) = text.split_once(". ").unwrap_or((text, ""));
            let is_given = sentences[..index].iter().any(|(earlier, _)| earlier.ends_with(reason));
            let word_count = if is_given { headline } else { text }.split_whitespace().count();
            assert!(*shown_ms >= word_count as f64 * 250.0, "{name}: {shown_ms} ms for {text}");
        }
    }
}

#[test]
fn playback_by_steps_moves_while_the_opening_is_read() {
    // The first has a caption of its author, and the second begins with a sentence of the narrator.
    for name in ["split-brain", "quorum-loss"] {
        let mut figure = prepared_figure(name, Time(0));
        let Script { start, end, .. } = *figure.script();
        while !figure.prepare(end) {}
        // A figure may loop.
        for _ in 0..2 {
            let times: Vec<_> =
                std::iter::successors(Some(start), |at| Some(figure.advance_by_steps(*at, 100.0))).take(20).collect();
            assert!(times.is_sorted_by(|first, second| first < second), "{name}: {times:?}");
            assert!(figure.next_step(start).is_some_and(|step| times[19] < step), "{name}: {times:?}");
        }
    }
}

#[test]
fn steps_go_forward_and_back_with_their_arrows() {
    let mut figure = prepared_figure(&format!("protocol = 'pbft'\nnodes = 4\n{PROPOSAL_STEP}"), ms(1_000));
    let mut times = vec![ms(700)];
    while !figure.narration(times[times.len() - 1], true).contains("has the result of x=1") {
        times.push(figure.next_step(times[times.len() - 1]).expect("the write ends"));
    }
    assert!((5..=7).contains(&times.len()), "{times:?}");
    for pair in times[1..].windows(2) {
        assert_eq!(figure.previous_step(pair[1]), Some(pair[0]));
    }

    let prepared_at = *times.iter().find(|at| figure.narration(**at, true).contains("prepared x=1")).expect("a step");
    let mut has_label = |by_steps| {
        let texts = svg_texts(&figure.frame(prepared_at, &FrameOptions { by_steps, ..FrameOptions::default() }));
        texts.iter().any(|text| text.starts_with("Commit"))
    };
    assert_eq!((has_label(true), has_label(false)), (false, true), "the commits belong to the next step");
}

/// The figure's distinct captions, sampled every millisecond.
fn all_captions(source: &str) -> Vec<String> {
    let mut figure = prepared_figure(source, Time(0));
    let end = figure.script().end;
    while !figure.prepare(end) {}
    let mut captions: Vec<String> = (0..=end.0 / 1_000).map(|millis| figure.narration(ms(millis), false)).collect();
    captions.dedup();
    captions
}

#[test]
fn narrator_gives_captions_with_reasons() {
    for (source, expected_texts) in [
        ("snapshot", ["so it sends its snapshot. The snapshot holds the state after entry", "n3 installed"]),
        ("pbft-silent-primary", ["asked for view 1. Each reports what it has prepared,", "became primary of view 1"]),
    ] {
        let captions = all_captions(source);
        let mut remaining = captions.iter();
        for expected in expected_texts {
            assert!(remaining.any(|caption| caption.contains(expected)), "“{expected}” is not in {captions:#?}");
        }
        assert!(captions.iter().all(|caption| !caption.contains("[[")), "{captions:#?}");
    }
}

#[test]
fn caption_claims_no_guarantee_if_rule_is_off() {
    let claims_one_leader =
        |source: &str| all_captions(source).iter().any(|caption| caption.contains("has only one leader"));
    assert!(claims_one_leader("until = '1s'"));
    assert!(!claims_one_leader("until = '1s'\n[rules]\n'raft.one-vote-per-term' = false"));
}

#[test]
fn notice_of_skipped_step_gives_way_to_narrator() {
    let mut figure = prepared_figure("until = '1s'\n[[step]]\nat = '10ms'\ncrash = 'leader'", ms(1_000));
    assert_eq!(figure.narration(ms(9), false), "");
    assert!(figure.narration(ms(10), false).starts_with("Skipped"));
    assert!(figure.narration(ms(1_000), false).contains("became leader"));
}

#[test]
fn command_preserves_past_and_updates_link() {
    let mut figure = prepared_figure("#: 100ms Stays\n#: 2s Goes", ms(2_000));
    let view_before_command = figure.view(ms(799)).clone();
    let leader = figure.view(ms(800)).leader().expect("a leader");
    apply_command(&mut figure, ms(800), "crash = 'leader'").expect("there is a leader");
    while !figure.prepare(ms(1_600)) {}

    assert_eq!(*figure.view(ms(799)), view_before_command);
    assert_eq!(figure.view(ms(800)).nodes.get(&leader).map(|node| node.liveness), Some(Liveness::Crashed));
    assert_eq!(figure.events().iter().filter(|event| matches!(event.kind, EventKind::Election(_))).count(), 2);
    assert_eq!(figure.script().captions, [(ms(100), "Stays".into())]);

    let link = share::decode(&figure.link(ms(1_600))).expect("a link");
    assert_eq!(simulated_view(&link.scenario, link.cursor), *figure.view(ms(1_600)));
}

#[test]
fn rejected_command_leaves_figure_unchanged() {
    let mut figure = prepared_figure("split-brain", ms(10));
    let link_before = figure.link(ms(10));
    for step in ["crash = 'leader'", "crash = 'n9'", "", "heal = true\n[rules]"] {
        assert!(matches!(apply_command(&mut figure, ms(10), step), Err(Error::Command(_))), "{step}");
        assert_eq!(figure.link(ms(10)), link_before);
    }
}

#[test]
fn user_text_is_escaped_in_svg() {
    let source = format!("name = \"\\\"><script>&\\u0000\"\n{}", PROPOSAL_STEP.replace("'x'", "'<a>'"));
    let svg = prepared_figure(&source, ms(900)).frame(ms(900), &FrameOptions { theme: Theme::Page, ..all_panels() });
    assert!(svg_texts(&svg).contains(&"<a>=1".into()));
    for node in Document::parse(&svg).expect("well-formed XML").descendants().filter(Node::is_element) {
        assert!(["svg", "g", "path", "rect", "circle", "text"].contains(&node.tag_name().name()));
        assert!(!node.has_attribute("style") && !node.has_attribute("id"));
    }
}

#[test]
fn nodes_fit_without_overlap_at_any_size() {
    for node_count in [1, 2, 3, 4, 7, 9, 25] {
        let mut figure = prepared_figure(&format!("nodes = {node_count}"), Time(0));
        for (width, height) in [(340.0, None), (0.0, Some(-1.0)), (f64::NAN, Some(f64::INFINITY)), (900.0, None)] {
            let frame_options = FrameOptions { width, height, ..all_panels() };
            assert!(svg_texts(&figure.frame(Time(u64::MAX), &frame_options)).contains(&NodeId(node_count).to_string()));
            let layout = frame_options
                .layout(figure.view(Time(0)), crate::draw::cluster::Details::default())
                .expect("a cluster");
            for (id, position) in layout.nodes() {
                let margins = [
                    position.x,
                    position.y,
                    layout.space.size.width - position.x,
                    layout.space.size.height - position.y,
                ];
                assert!(margins.iter().all(|margin| *margin > layout.radius), "{node_count} nodes, {frame_options:?}");
                assert!(
                    layout
                        .nodes()
                        .all(|(other, centre)| other == id || position.distance(centre) > 2.0 * layout.radius)
                );
            }
        }
    }
}

#[test]
fn animation_endpoints_match_static_frames() {
    let mut figure = prepared_figure("leader-crash", Time(0));
    let frame_options = all_panels();
    let mut animation_steps =
        core::iter::repeat_with(|| figure.animation(ms(600), ms(900), &frame_options).expect("it is short"));
    let svg = animation_steps.find_map(|svg| svg).expect("it ends");
    let document = Document::parse(&svg).expect("well-formed XML");
    for node in document.descendants().filter(|node| node.has_attribute("keyTimes")) {
        let attribute_list = |name| node.attribute(name).expect(name).split(';');
        assert!(
            attribute_list("keyTimes").is_sorted()
                && attribute_list("keyTimes").count() == attribute_list("values").count()
        );
    }

    // The texts that are visible at each end are those of the static frame.
    let is_hidden_at_start: fn(Node<'_, '_>) -> bool = |group| group.has_attribute("display");
    let is_hidden_at_end: fn(Node<'_, '_>) -> bool =
        |group| group.children().any(|child| child.attribute("values").is_some_and(|values| values.ends_with("none")));
    for (at, is_hidden) in [(ms(600), is_hidden_at_start), (ms(900), is_hidden_at_end)] {
        let visible_texts =
            document.descendants().filter(|node| node.has_tag_name("text") && !node.ancestors().any(is_hidden));
        let mut visible_texts: Vec<_> = visible_texts.filter_map(|node| node.text()).collect();
        let mut static_texts = svg_texts(&figure.frame(at, &frame_options));
        visible_texts.sort_unstable();
        static_texts.sort_unstable();
        assert_eq!(visible_texts, static_texts);
    }
}

/// The run is also simulated in many small slices.
#[test]
fn busy_run_stops_at_record_limit() {
    let mut figure = prepared_figure("nodes = 9\nuntil = '60s'\n[protocol-config]\nheartbeat = '1ms'", Time(0));
    let slices = core::iter::repeat_with(|| figure.prepare(ms(60_000))).take_while(|done| !done).count();
    let end = figure.script().end;
    assert!(slices > 50 && end < ms(10_000), "{slices} slices up to {end:?}");
    assert!(figure.narration(end, false).starts_with("The figure ends here"));
}

#[test]
fn lanes_show_messages_dropped_by_partition() {
    let mut figure = prepared_figure("split-brain", ms(700));
    let mut shows_loss = |from, to| {
        let frame_options = FrameOptions {
            panels: vec![Panel::Lanes],
            window: Some((from, to)),
            theme: Theme::Page,
            ..FrameOptions::default()
        };
        figure.frame(to, &frame_options).contains("stroke-bad")
    };
    assert!(!shows_loss(ms(500), ms(580)));
    assert!(shows_loss(ms(620), ms(700)));
}

#[test]
fn built_in_captions_align_with_events() {
    for name in names() {
        let Script { captions, scenario, .. } = Script::read(name, &Overrides::default()).expect(name);
        let Some((last, _)) = captions.last() else { continue };
        let figure = prepared_figure(name, *last);
        // The first caption sets the scene.
        for (at, text) in &captions[1..] {
            let before = Time(at.0.saturating_sub(30_000));
            let after = Time(at.0 + 5_000);
            let has_step = scenario.steps.iter().any(|step| (before..=*at).contains(&step.at));
            let has_event = figure.notable_times().iter().any(|time| before < *time && *time <= after);
            assert!(has_step || has_event, "{name}: {text}");
        }

        let reseeded = Script::read(name, &Overrides { seed: Some(99), ..Overrides::default() }).expect(name);
        assert!(reseeded.captions.is_empty(), "{name}");
    }
}

/// Acceptors show their promise and accepted value. Single-decree Paxos shows no leader.
#[test]
fn paxos_figure_shows_acceptor_state() {
    let mut figure = prepared_figure("paxos-single-decree", ms(300));
    for (at, expected) in [
        (95, "n2, acceptor, ballot 0, no promise, accepted nothing"),
        (125, "n2, acceptor, ballot 1, promised 1.n1, accepted nothing"),
        (140, "n2, acceptor, ballot 1, promised 1.n1, accepted x=1 @1.n1"),
        (300, "n1, proposer, ballot 1, promised 1.n1, learned x=1"),
    ] {
        let svg = figure.frame(ms(at), &FrameOptions::default());
        assert!(svg.contains(expected) && !svg.contains("leader"), "at {at} ms: {:?}", svg_texts(&svg));
    }
    assert!(
        prepared_figure("paxos-stable-leader", ms(900)).frame(ms(900), &FrameOptions::default()).contains(">leader<")
    );
}

#[test]
fn partition_transition_ends_when_links_are_cut() {
    let source = "until = '1s'\n[[step]]\nat = '500ms'\npartition = [['n1', 'n3'], ['n2', 'n4', 'n5']]";
    let mut figure = prepared_figure(source, ms(600));
    let mut frame = |at, playing| figure.frame(Time(at), &FrameOptions { playing, ..FrameOptions::default() });
    assert_eq!(frame(400_000, true), frame(400_000, false));
    assert_ne!(frame(499_000, true), frame(499_000, false));
    assert_eq!(frame(500_000, true), frame(500_000, false));
    assert!(frame(500_000, false).contains(">3 of 5: a majority<"));
}
