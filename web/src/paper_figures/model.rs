//! Guides the user through a paper's run, stage by stage.
//!
//! Playback pauses at each stage. The captions describe the run as it ships, so any edit hides them.

use quorumscope_core::types::Time;
use quorumscope_view::paper::PaperRuleKind;

use crate::debugger::model::is_breakpoint_hit;
use crate::document::Document;
use crate::model::cursor::to_record_time;
use crate::model::selection::Views;
use crate::model::{Effect, Laboratory};
use crate::scenarios::papers::{self, PaperRun, Stage};
use crate::scene::motion::Micros;
use crate::shared::Shared;

/// An input from the list of stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuideAction {
    /// Pause at the stage with this index.
    Show(usize),
    /// Open the debugger at the step that explains the stage with this index.
    Explain(usize),
}

/// The paper's run from which the open scenario derives.
pub(crate) struct Guide {
    run: &'static PaperRun,
    original_scenario: Document,
    times: Shared<Vec<Time>>,
}

impl Guide {
    /// Returns the guide for a scenario that has the title of a paper's run.
    pub(crate) fn for_scenario(scenario: &Document) -> Option<Self> {
        let run = papers::by_title(scenario.name())?;
        let times = Shared::new(run.stages.iter().map(Stage::time).collect());
        Some(Self { run, original_scenario: Document::from(run.scenario.toml).prolonged(), times })
    }
}

impl Laboratory {
    /// The paper's run that the laboratory shows alone, edited or not.
    #[must_use]
    pub fn paper_run(&self) -> Option<&'static PaperRun> {
        if !self.is_editable() || self.shows_counterexample() {
            return None;
        }
        self.player.run().guide.as_ref().map(|guide| guide.run)
    }

    /// The stages of the open run. Empty unless it is an unedited run from a paper.
    #[must_use]
    pub fn stages(&self) -> &'static [Stage] {
        let run = self.player.run();
        if let Some(paper_run) = self.paper_run()
            && let Some(guide) = &run.guide
            && guide.original_scenario == run.scenario
        {
            return paper_run.stages;
        }
        &[]
    }

    /// The times of the stages, for the timeline.
    #[must_use]
    pub fn stage_times(&self) -> Option<Shared<Vec<Time>>> {
        if self.stages().is_empty() {
            return None;
        }
        self.player.run().guide.as_ref().map(|guide| guide.times.clone())
    }

    /// The index of the stage at the cursor. Between stages there is none, because no caption describes the picture.
    #[must_use]
    pub fn current_stage(&self) -> Option<usize> {
        let cursor = &self.player.run().cursor;
        let index = self.stages().iter().position(|stage| Micros::from(stage.time()) == cursor.time)?;

        // Stepping can stop between two events of the stage's instant.
        let stage_position = cursor.timeline.position_at(to_record_time(cursor.time));
        if cursor.position == stage_position { Some(index) } else { None }
    }

    /// The id of the paper's run, if the page shows exactly what that run's short link opens.
    #[must_use]
    pub fn short_link_id(&self) -> Option<&'static str> {
        let run = self.paper_run()?;
        let stage = run.stages.get(self.current_stage()?)?;
        let is_at_opening = stage.at_ms == run.scenario.key_moment_ms;
        let has_extras = !self.player.note.is_empty() || !self.player.debugger_link().is_empty();
        if !is_at_opening || self.player.views != Views::from_name(run.view) || has_extras {
            return None;
        }
        Some(run.scenario.id)
    }

    pub(crate) fn on_guide_action(&mut self, action: GuideAction) -> Vec<Effect> {
        let (GuideAction::Show(index) | GuideAction::Explain(index)) = action;
        let Some(stage) = self.stages().get(index) else { return Vec::new() };
        // Stopping now would abandon the run that is still being computed.
        if self.player.is_computing() {
            return Vec::new();
        }

        self.player.stop_playback();
        self.player.select(None);
        let effects = self.player.seek(Micros::from(stage.time()));
        if action == GuideAction::Explain(index)
            && let Some((rule, node)) = stage.rule
        {
            let position =
                self.first_rejection(index).or_else(|| self.player.run().cursor.latest_step_with(rule, node));
            if let Some(position) = position {
                self.player.go_to_rule(position, rule);
            }
        }
        effects
    }

    /// The first step since the previous stage in which the rule of the stage with this index rejects something.
    fn first_rejection(&self, index: usize) -> Option<u64> {
        let (name, node) = self.stages().get(index)?.rule?;
        let rule = self.player.paper()?.rule(name)?;
        if rule.kind != PaperRuleKind::Check {
            return None;
        }

        let previous_stage = self.stages().get(index.checked_sub(1)?)?;
        let cursor = &self.player.run().cursor;
        let start = cursor.timeline.position_at(previous_stage.time());
        let is_rejection = |position: &u64| {
            cursor.timeline.record(*position).is_some_and(|record| is_breakpoint_hit(&record, Some(rule), Some(node)))
        };
        (start..cursor.position).find(is_rejection)
    }

    /// Limits a frame that would move the cursor to `target`, and pauses if it reaches a stage.
    pub(crate) fn pause_at_stage(&mut self, target: Micros) -> Micros {
        let cursor = &self.player.run().cursor;
        let next_stage_time = self.stages().iter().map(|stage| Micros::from(stage.time())).find(|at| *at > cursor.time);
        if let Some(stage_time) = next_stage_time
            && stage_time <= target.min(cursor.known_until)
        {
            self.player.stop_playback();
            return stage_time;
        }
        target
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Command;
    use quorumscope_core::types::NodeId;

    use super::*;
    use crate::model::Action;
    use crate::model::tests::Page;
    use crate::share::link;

    fn open_paper_run(id: &str) -> Page {
        let content = link::linked_run(&format!("#scenario={id}")).expect(id);
        let mut page = Page::with_first_scenario();
        page.dispatch(Action::Open { scenario: content.scenario, at: None });
        assert_eq!(page.model.player().views, content.views, "{id}");
        page
    }

    #[test]
    fn runs_open_at_a_stage_with_a_short_link() {
        for run in &papers::PAPER_RUNS {
            let page = open_paper_run(run.scenario.id);
            assert_eq!(page.model.player().views.name(), run.view);
            assert_eq!(link::make_fragment(&page.model, false), Some(format!("#scenario={}", run.scenario.id)));
        }
    }

    #[test]
    fn stages_lead_to_their_steps() {
        for run in &papers::PAPER_RUNS {
            let mut page = open_paper_run(run.scenario.id);
            let mut previous_time = Micros::ZERO;
            for (index, stage) in run.stages.iter().enumerate() {
                page.dispatch(Action::Guide(GuideAction::Explain(index)));
                let debugger = &page.model.player().debugger;
                let selected_rule = match (&debugger.step, debugger.row) {
                    (Some(step), Some(row)) => Some((step.rules[row].rule.name.as_str(), step.node)),
                    _ => None,
                };
                assert_eq!(selected_rule, stage.rule, "{stage:?}");

                let time = page.model.run().cursor.time;
                assert!(previous_time < time && time <= Micros::from(stage.time()), "{stage:?}");
                previous_time = Micros::from(stage.time());
            }
        }
    }

    #[test]
    fn playback_pauses_at_each_stage() {
        let mut page = open_paper_run("raft-figure-8d");
        page.dispatch(Action::Seek(Micros::ZERO));
        for stage in 0..4 {
            page.dispatch(Action::TogglePlay);
            for _ in 0..1_000 {
                page.dispatch(Action::Frame(100.0));
            }
            assert_eq!(page.model.laboratory.current_stage(), Some(stage));
        }
    }

    #[test]
    fn edit_hides_captions_until_undone() {
        let mut page = open_paper_run("raft-figure-7");
        page.dispatch(Action::Execute(Command::Timeout(NodeId(5))));
        page.seek(Micros(500_000.0));
        assert!(page.model.laboratory.stages().is_empty());
        assert!(page.model.run().verdicts().contains(&Some(false)));
        assert!(!page.model.laboratory.has_failed_check());
        page.dispatch(Action::Undo);
        assert_eq!(page.model.laboratory.current_stage(), Some(0));
    }
}
