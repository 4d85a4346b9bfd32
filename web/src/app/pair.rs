//! Renders two runs side by side.
//!
//! Each side has the same picture and table as a single run. A click on a side first makes it the inspected side.

use yew::html::Scope;
use yew::prelude::*;

use super::{App, Message};
use crate::model::pair::{Pair, PairAction, Side};
use crate::model::selection::{Sheet, Views};
use crate::model::{Action, Run};
use crate::parts::metrics;
use crate::parts::pair::{self, AboutProps, DivergenceProps, MenuProps, TitleProps};
use crate::parts::part::part;
use crate::parts::timeline::SecondRun;
use crate::scene::motion::Micros;
use crate::words::{self as all_words, pair as words};

/// Returns the action callback of each side.
pub(super) fn receivers(link: &Scope<App>) -> [Callback<Action>; 2] {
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
    pub(super) fn compare_button(&self) -> Html {
        let model = &self.model;
        // A live cluster has no scenario.
        let Some(scenario) = model.run().scenario.parsed() else { return Html::default() };
        let why = if model.player().pair().is_some() { words::LEAVE_FIRST } else { words::NO_ACTION };
        let protocol = scenario.protocol;
        let off = scenario.rules_off.clone();
        part(
            MenuProps {
                protocol,
                off,
                no_before: model.player().before().is_none().then_some(why),
                on: self.on.clone(),
            },
            pair::menu,
        )
    }

    /// Renders both runs, with their first divergence and their metrics below.
    pub(super) fn pair_stage(&self, pair: &Pair) -> Html {
        let runs = pair.inspected.order(self.model.run(), &pair.other);
        let by_answers = pair.by_responses();
        let known = runs[0].cursor.known.min(runs[1].cursor.known);
        let difference = pair.difference.clone().ok_or_else(|| {
            if pair.too_long {
                words::TOO_LONG.into()
            } else {
                words::no_difference(by_answers, pair.has_responses(), known.0)
            }
        });
        let changes = words::changes(pair.setup.count(), by_answers, runs.iter().map(|run| run.skipped.len()).sum());
        let on = self.on.clone();
        let list = Callback::from(move |_| {
            on.emit(Action::Select(None));
            on.emit(Action::Sheet(Some(Sheet::Inspector)));
        });
        html! {
            <>
                <div class="sides">{ for Side::BOTH.map(|side| self.side(pair, side, runs[side.index()])) }</div>
                <div class="beside">
                    { part(DivergenceProps { difference, by_answers, on: self.on.clone() }, pair::divergence) }
                    { part(metrics::Props { tallies: pair.tallies, protocols: runs.map(|run| run.cursor.view.protocol_name()) }, metrics::metrics) }
                    <div class="caption">
                        { self.docked_menu() }{ self.note() }
                        if let Some(computing) = self.model.player().computing() { <p class="rules-of-pair">{ all_words::computing(&computing) }</p> }
                        else { <p class="rules-of-pair">{ words::ACTIONS }{ " " }<button class="moment" data-testid="changes" onclick={list}>{ changes }</button></p> }
                        { self.notice() }
                    </div>
                </div>
            </>
        }
    }

    fn side(&self, pair: &Pair, side: Side, run: &Run) -> Html {
        let inspected = side == pair.inspected;
        let shown = self.model.shown_views();
        let on = &self.sides[side.index()];
        let broken = run.cursor.view.violations.iter().map(|violation| violation.property.clone()).collect();
        let title = TitleProps { side, setup: pair.setup.clone(), inspected, broken, on: self.on.clone() };
        let has_table = shown == Views::Both;
        html! {
            <div class={classes!("side", inspected.then_some("inspected"), has_table.then_some("with-table"))} role="group"
                aria-label={words::side(side, &pair.setup.titles[side.index()])} data-testid="side">
                { part(title, pair::title) }
                // Both pictures have one size, so the page measures one. The inspected side is always visible.
                if shown.has_picture() { <div class="picture" ref={if inspected { self.ring.clone() } else { NodeRef::default() }}>{ self.picture_of(run, on) }</div> }
                if has_table || !shown.has_picture() { { self.table_of(run, on) } }
            </div>
        }
    }

    /// Renders the inspector section that describes the comparison.
    pub(super) fn about_pair(&self) -> Html {
        let (Some(pair), Some(runs)) = (self.model.player().pair(), self.model.player().both()) else {
            return Html::default();
        };
        let skipped = runs.map(|run| run.skipped.clone());
        let whole = self.model.player().selection.is_none();
        part(
            AboutProps { inspected: pair.inspected, setup: pair.setup.clone(), skipped, whole, on: self.on.clone() },
            pair::about,
        )
    }

    /// The timeline's second lane.
    pub(super) fn second_lane(&self) -> Option<SecondRun> {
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
