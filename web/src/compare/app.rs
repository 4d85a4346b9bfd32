//! Renders two runs side by side.
//!
//! Each side has the same picture and table as a single run. A click on a side first makes it the inspected side.

use yew::html::Scope;
use yew::prelude::*;

use super::model::{Pair, PairAction, Side};
use super::view::{self, AboutProps, DivergenceProps, MenuProps, TitleProps};
use super::{metrics, text};
use crate::app::{App, Message};
use crate::model::selection::Sheet;
use crate::model::{Action, Run};
use crate::parts::part::memoized;
use crate::scene::motion::Micros;
use crate::text::computing_status;
use crate::timeline::view::SecondRun;

/// Returns the action callback of each side.
pub(crate) fn side_callbacks(link: &Scope<App>) -> [Callback<Action>; 2] {
    Side::BOTH.map(|side| {
        let link = link.clone();
        let inspect = Action::Pair(PairAction::Inspect(side));
        Callback::from(move |action| {
            link.send_message(Message::Action(inspect.clone()));
            link.send_message(Message::Action(action));
        })
    })
}

impl App {
    /// Renders the "Compare" button and its menu, if the run can be replayed.
    pub(crate) fn compare_button(&self) -> Html {
        let model = &self.model;
        // A live cluster has no scenario.
        let Some(scenario) = model.run().scenario.parsed() else { return Html::default() };
        let before_unavailable = match model.player().scenario_before_edit() {
            Some(_) => None,
            None if model.player().pair().is_some() => Some(text::KEEP_ONE_FIRST),
            None => Some(text::NO_ACTION),
        };
        let props = MenuProps {
            protocol: scenario.protocol,
            rules_off: scenario.rules_off.clone(),
            before_unavailable,
            on_action: self.on_action.clone(),
        };
        memoized(props, view::menu)
    }

    /// Renders both runs, with their first divergence and their metrics below.
    pub(crate) fn comparison_stage(&self, pair: &Pair) -> Html {
        let runs = pair.inspected.order(self.model.run(), &pair.other);
        let by_responses = pair.compares_responses();
        let known_until = runs[0].cursor.known_until.min(runs[1].cursor.known_until);
        let difference = match &pair.difference {
            Some(difference) => Ok(difference.clone()),
            None if pair.is_too_long => Err(text::TOO_LONG.into()),
            None => Err(text::no_difference(by_responses, pair.has_responses(), known_until.0)),
        };
        let skipped_steps = runs.iter().map(|run| run.skipped.len()).sum();
        let changes = text::changes_summary(pair.setup.count(), by_responses, skipped_steps);

        let on_action = self.on_action.clone();
        let show_changes = Callback::from(move |_| {
            on_action.emit(Action::Select(None));
            on_action.emit(Action::Sheet(Some(Sheet::Inspector)));
        });
        html! {
            <>
                <div class="sides">{ for Side::BOTH.map(|side| self.render_side(pair, side, runs[side.index()])) }</div>
                <div class="beside">
                    { memoized(DivergenceProps { difference, by_responses, on_action: self.on_action.clone() }, view::divergence) }
                    { memoized(metrics::Props { tallies: pair.tallies, protocols: runs.map(|run| run.cursor.view.protocol_name()) }, metrics::metrics) }
                    <div class="caption">
                        { self.docked_menu() }{ self.note() }
                        if let Some(computing) = self.model.player().computing() {
                            <p class="rules-of-pair">{ computing_status(&computing) }</p>
                        } else {
                            <p class="rules-of-pair">
                                { text::ACTIONS_APPLY_TO_BOTH }{ " " }
                                <button class="moment" data-testid="changes" onclick={show_changes}>{ changes }</button>
                            </p>
                        }
                        { self.notice() }
                    </div>
                </div>
            </>
        }
    }

    fn render_side(&self, pair: &Pair, side: Side, run: &Run) -> Html {
        let inspected = side == pair.inspected;
        let views = self.model.shown_views();
        let on_action = &self.side_callbacks[side.index()];
        let violated = run.cursor.view.violations.iter().map(|violation| violation.property.clone()).collect();
        let title =
            TitleProps { side, setup: pair.setup.clone(), inspected, violated, on_action: self.on_action.clone() };
        // Both pictures have one size, so the page measures one. The inspected side is always visible.
        let picture_ref = if inspected { self.picture_ref.clone() } else { NodeRef::default() };
        html! {
            <div class={classes!("side", inspected.then_some("inspected"))} role="group"
                aria-label={text::side_label(side, &pair.setup.titles[side.index()])} data-testid="side">
                { memoized(title, view::title) }
                if views.has_picture() { <div class="picture" ref={picture_ref}>{ self.render_picture(run, on_action) }</div> }
                if !views.has_picture() { { self.render_table(run, on_action) } }
            </div>
        }
    }

    /// Renders the inspector section that describes the comparison.
    pub(crate) fn comparison_section(&self) -> Html {
        let (Some(pair), Some(runs)) = (self.model.player().pair(), self.model.player().both_runs()) else {
            return Html::default();
        };
        let skipped = runs.map(|run| run.skipped.clone());
        let is_expanded = self.model.player().selection.is_none();
        memoized(
            AboutProps {
                inspected: pair.inspected,
                setup: pair.setup.clone(),
                skipped,
                is_expanded,
                on_action: self.on_action.clone(),
            },
            view::comparison_details,
        )
    }

    /// The timeline's second lane.
    pub(crate) fn second_lane(&self) -> Option<SecondRun> {
        let Pair { other, inspected, difference, .. } = self.model.player().pair()?;
        let difference = difference.as_ref().map(|difference| Micros::from(difference.at));
        Some(SecondRun {
            marks: other.cursor.marks.clone(),
            protocol: other.cursor.view.protocol_name(),
            inspected: *inspected,
            difference,
        })
    }
}
