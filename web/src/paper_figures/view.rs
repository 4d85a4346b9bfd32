//! The stages of a paper's run below the picture, and the list of these runs.

use yew::prelude::*;

use super::model::GuideAction;
use super::text;
use crate::document::Document;
use crate::model::{Action, Model};
use crate::parts::click_handler;
use crate::scenarios::papers::{PAPER_RUNS, PaperRun, Stage};
use crate::scene::motion::Micros;
use crate::share::link;

/// Renders the stages and the current caption, if the open run is from a paper.
///
/// If `narrates`, the bar shows the narrator's headline between two stages.
pub fn stage_bar(model: &Model, narrates: bool, on_action: &Callback<Action>) -> Html {
    let Some(run) = model.laboratory.paper_run() else { return Html::default() };
    let stages = model.laboratory.stages();
    let current_stage = model.laboratory.current_stage();
    let stage_button = |(index, stage): (usize, &'static Stage)| {
        let is_past = Micros::from(stage.time()) <= model.run().cursor.time;
        let is_current = current_stage == Some(index);
        html! {
            <button class={classes!(is_past.then_some("past"))} aria-current={is_current.then_some("step")}
                onclick={click_handler(on_action, Action::Guide(GuideAction::Show(index)))}>{ stage.label }</button>
        }
    };
    let on_restore =
        on_action.reform(|_| Action::Open { scenario: Document::from(run.scenario.toml).prolonged(), at: None });
    let caption = match current_stage {
        Some(index) => stages[index].text.into(),
        None if stages.is_empty() => text::RUN_EDITED.into(),
        None if !narrates => String::new(),
        None => model.player().step_caption().unwrap_or_else(|| model.run().narration.caption.headline.clone()),
    };
    html! {
        <section class="guide" aria-label={text::STAGES} data-testid="guide">
            <div class="stages">{ for stages.iter().enumerate().map(stage_button) }</div>
            <small>{ run.sections }{ " · " }{ run.key }</small>
            <p aria-live={if model.player().playback.playing { "off" } else { "polite" }} data-testid="stage-caption">{ caption }</p>
            if let Some(index) = current_stage.filter(|index| stages[*index].rule.is_some()) {
                <button class="primary" data-testid="explain-stage" onclick={click_handler(on_action, Action::Guide(GuideAction::Explain(index)))}>{ text::EXPLAIN }</button>
            }
            if stages.is_empty() { <button data-testid="restore-figure" onclick={on_restore}>{ text::RESTORE }</button> }
        </section>
    }
}

/// Renders a link to each of the papers' runs.
pub fn paper_run_list() -> Html {
    let item = |run: &PaperRun| html! { <a href={link::scenario_fragment(run.scenario.id)}>{ run.scenario.title }</a> };
    html! {
        <>
            <h2>{ text::RUNS_HEADING }</h2>
            <p>{ text::INTRODUCTION }</p>
            <nav class="paper-runs" aria-label={text::RUNS_HEADING}>{ for PAPER_RUNS.iter().map(item) }</nav>
        </>
    }
}
