//! Tests of the editor with the real engine.

use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_core::types::Time;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Scenario, ScenarioError};
use quorumscope_lab::state::Liveness;

use super::model::sliders::{Setting, sliders};
use super::model::{EditAction, TextStatus};
use crate::model::selection::Sheet;
use crate::model::tests::Page;
use crate::model::{Action, Effect};
use crate::scenarios;
use crate::scene::motion::Micros;
use crate::share::link;
use crate::source::Request;

const SCENARIO: &str = r#"name = "Edited"
protocol = "raft"
nodes = 3
until = "1500ms"
[[step]]
at = "500ms"
bind = { old = "leader" }
partition = [["old"], ["rest"]]
[[step]]
at = "600ms"
crash = "old"
[[step]]
when = "a node leads"
heal = true
[[expect]]
at = "550ms"
role = { node = "old", is = "leader" }
"#;

const CURSOR_TIME: Micros = Micros(700_000.0);

impl Page {
    fn in_editor() -> Self {
        let mut page = Self::with_first_scenario();
        page.dispatch(Action::Open { scenario: SCENARIO.into(), at: Some(CURSOR_TIME) });
        page.dispatch(Action::Sheet(Some(Sheet::Editor)));
        page
    }

    fn edit(&mut self, action: EditAction) {
        self.dispatch(Action::Edit(action));
    }

    fn replace_text(&mut self, from: &str, to: &str) {
        let text = self.model.laboratory.editor_text();
        assert!(text.contains(from), "{text}");
        self.edit(EditAction::Type(text.replacen(from, to, 1).into()));
    }

    fn crashed_nodes(&self) -> Vec<NodeId> {
        let nodes = self.model.run().cursor.view.nodes.iter();
        nodes.filter(|(_, node)| node.liveness == Liveness::Crashed).map(|(id, _)| *id).collect()
    }

    fn edited_scenario(&self) -> &Scenario {
        self.model.run().scenario.parsed().expect("the open scenario is valid")
    }
}

#[test]
fn valid_text_reruns_at_cursor_and_is_undoable() {
    let mut page = Page::in_editor();
    page.replace_text("nodes = 3", "nodes = 4 # one more");
    page.edit(EditAction::Idle);
    assert_eq!(page.model.run().cursor.view.nodes.len(), 4);
    assert_eq!(page.model.run().cursor.time, CURSOR_TIME);
    page.dispatch(Action::Undo);
    assert_eq!(page.model.run().cursor.view.nodes.len(), 3);
    assert!(page.model.laboratory.editor_text().contains("nodes = 3 # one more"));
}

/// The text has an error while a slider moves, a node is paused and the editor closes. Fixing it keeps all edits.
#[test]
fn invalid_text_keeps_run_and_all_edits() {
    let mut page = Page::in_editor();
    let original_scenario = page.model.run().scenario.clone();
    let marks = page.model.run().cursor.marks.clone();
    page.replace_text("nodes = 3", "nodes = four");
    page.dispatch(Action::Sheet(None));
    assert!(matches!(page.model.laboratory.editor.status(), TextStatus::Invalid(ScenarioError { line: Some(3), .. })));
    assert!(page.model.run().scenario == original_scenario);
    assert!(page.model.run().cursor.marks == marks);

    page.edit(EditAction::Slide(Setting::Loss, 10_000));
    let running = (1..=3).map(NodeId).find(|node| !page.crashed_nodes().contains(node)).expect("only one has crashed");
    page.dispatch(Action::Execute(Command::Pause(running)));

    page.dispatch(Action::Sheet(Some(Sheet::Editor)));
    page.replace_text("four", "4");
    page.edit(EditAction::Idle);
    assert_eq!(page.model.laboratory.editor.status(), TextStatus::Applied);
    let Scenario { nodes, network, steps, .. } = page.edited_scenario();
    assert_eq!(nodes.len(), 4);
    assert_eq!(network.drop_ppm, 10_000);
    assert_eq!(steps.len(), 4);
}

#[test]
fn opening_other_scenario_sets_invalid_text_aside() {
    let mut page = Page::in_editor();
    page.replace_text("nodes = 3", "nodes = four");
    let typed = page.model.laboratory.editor_text();
    page.dispatch(Action::Open { scenario: scenarios::first().toml.into(), at: None });
    assert_eq!(&*page.model.laboratory.editor_text(), page.model.run().scenario.text());
    assert_eq!(page.model.laboratory.editor.set_aside(), Some("Edited"));
    page.edit(EditAction::Restore);
    assert_eq!(page.model.laboratory.editor_text(), typed);
    assert_eq!(page.model.laboratory.editor.set_aside(), None);
}

#[test]
fn text_that_slider_cannot_merge_into_can_be_restored() {
    let mut page = Page::in_editor();
    let typed = "# keep me\nprotocol = 'raft'\nnodes = 3\nnetwork.latency = '10ms'\n";
    page.edit(EditAction::Type(typed.into()));
    page.edit(EditAction::Slide(Setting::Loss, 100_000));
    page.edit(EditAction::Restore);
    assert_eq!(&*page.model.laboratory.editor_text(), typed);
}

#[test]
fn slider_drag_is_one_undo_step_and_reaches_link() {
    let mut page = Page::in_editor();
    let original_scenario = page.model.run().scenario.clone();
    for latency in [8_000, 10_000] {
        page.edit(EditAction::Slide(Setting::Latency, latency));
    }
    page.edit(EditAction::Release);
    assert!(page.model.run().scenario.text().contains(r#"latency = ["10ms", "30ms"]"#));
    assert_eq!(page.model.run().cursor.time, CURSOR_TIME);
    let link = link::make_fragment(&page.model, false).expect("the run has a scenario");
    assert_eq!(link::linked_run(&link).expect("it is valid").scenario, page.model.run().scenario);
    page.dispatch(Action::Undo);
    assert_eq!(page.model.run().scenario, original_scenario);
}

/// While the source computes one stop of a drag, only the newest of the later stops waits for it.
#[test]
fn fast_drag_skips_intermediate_runs() {
    let mut page = Page::in_editor();
    let slide = |ppm| page.model.update(Action::Edit(EditAction::Slide(Setting::Loss, ppm)));
    let [first_effects, second_effects, third_effects] = [10_000, 20_000, 30_000].map(slide);
    assert_eq!(first_effects.len(), 1);
    assert_eq!(second_effects.len(), 0);
    assert_eq!(third_effects.len(), 0);

    // Once the first run has been computed, only the last stop is requested.
    let Some(Effect::Send(request)) = first_effects.into_iter().next() else { panic!("the first stop starts a run") };
    let mut responses = Vec::new();
    let mut effects = Vec::new();
    page.engine.handle(request, &mut |response| responses.push(response));
    for response in responses {
        effects.extend(page.model.update(Action::Response(response)));
        assert_eq!(page.edited_scenario().network.drop_ppm, 30_000, "the slider does not jump back");
    }
    assert!(matches!(&effects[..], [Effect::Send(Request::Open { scenario, .. })] if scenario.contains("drop = 0.03")));
}

#[test]
fn every_slider_stop_gives_valid_scenario() {
    for protocol in ProtocolName::ALL {
        let scenario = Scenario::new(protocol, 4, 1);
        let protocol_sliders = sliders(&scenario);
        assert_eq!(protocol_sliders.len(), if protocol.is_bft() { 3 } else { 5 }, "{protocol:?}");
        for (index, slider) in protocol_sliders.iter().enumerate() {
            for stop in &slider.stops {
                let changed = Scenario::from_toml(&slider.setting.apply_to(&scenario, *stop).to_toml());
                let changed_sliders = sliders(&changed.expect("the stop is valid"));
                assert_eq!(changed_sliders[index].value, *stop, "{slider:?}");
            }
        }
    }
}

#[test]
fn timeout_slider_respects_node_overrides() {
    let nodes = "[node.n1]\nelection_timeout = [\"90ms\", \"95ms\"]\n[node.n2]\npre_vote = false\n";
    let scenario = Scenario::from_toml(&format!("protocol = \"raft\"\nnodes = 3\n{nodes}")).expect("it is valid");
    let text = Setting::Timeout.apply_to(&scenario, 400_000).to_toml();
    let timeouts: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("election_timeout = ")).collect();
    assert_eq!(timeouts, [r#"["400ms", "550ms"]"#, r#"["90ms", "95ms"]"#]);
}

#[test]
fn moved_step_takes_waiting_step_along() {
    let mut page = Page::in_editor();
    assert_eq!(page.crashed_nodes().len(), 1);
    page.edit(EditAction::MoveStep(1, Time(800_000)));
    let times: Vec<u64> = page.edited_scenario().steps.iter().map(|step| step.at.0).collect();
    assert_eq!(times, [500_000, 800_000, 800_000]);
    assert_eq!(page.model.laboratory.editor.step, Some(1));
    assert!(page.crashed_nodes().is_empty());
    assert_eq!(page.model.run().cursor.time, CURSOR_TIME);
}

#[test]
fn step_cannot_move_before_its_binding() {
    let mut page = Page::in_editor();
    let original_scenario = page.model.run().scenario.clone();
    page.edit(EditAction::MoveStep(1, Time(100_000)));
    assert_eq!(page.model.run().scenario, original_scenario);
    assert!(
        page.model
            .player()
            .notice
            .as_ref()
            .is_some_and(|notice| notice.is_error && notice.text.contains("not bound yet"))
    );
}

#[test]
fn deleting_step_keeps_binding_that_is_in_use() {
    let mut page = Page::in_editor();
    page.edit(EditAction::DeleteStep(0));
    assert!(page.model.run().cursor.view.cut.is_empty());
    assert_eq!(page.crashed_nodes().len(), 1);
    page.edit(EditAction::DeleteStep(1));
    assert_eq!(page.edited_scenario().steps.len(), 2);
    assert!(page.crashed_nodes().is_empty());
}

#[test]
fn steps_and_expectations_name_nodes() {
    let page = Page::in_editor();
    let [old_leader] = page.crashed_nodes()[..] else { panic!("the old leader has crashed") };
    let followers: Vec<String> =
        (1..=3).map(NodeId).filter(|node| *node != old_leader).map(|node| node.to_string()).collect();
    let sentences: Vec<&str> = page.model.run().steps.iter().map(|step| step.sentence.as_str()).collect();
    let partition = format!("Partition {old_leader} from {}.", followers.join(", "));
    assert_eq!(
        sentences,
        [partition.as_str(), &format!("Crash {old_leader}."), "When one node leads: heal the network."]
    );
    assert!(page.model.run().steps[2].at.is_some_and(|at| at > Time(600_000)), "{:?}", page.model.run().steps);
    assert_eq!(page.model.run().expectations[0].text, format!("At 550 ms: the role of {old_leader} is leader."));
}

#[test]
fn steps_that_have_not_run_describe_selectors() {
    let steps = Scenario::from_toml(SCENARIO).expect("it is valid").step_summaries();
    assert_eq!(steps[1].sentence.as_str(), "Crash the leader (as of 500 ms).");
    assert_eq!(steps[2].at, None);
}

#[test]
fn step_sentences_have_no_toml_syntax() {
    for built_in in scenarios::all() {
        for step in Scenario::from_toml(built_in.toml).expect("it is valid").step_summaries() {
            assert!(!step.sentence.contains(['[', '{', '"']), "{}: {}", built_in.title, step.sentence);
        }
    }
}
