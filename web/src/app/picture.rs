//! Connects the picture of the cluster to the model.

use quorumscope_figure::draw::cluster::Details;
use yew::prelude::*;

use super::App;
use crate::document::Document;
use crate::lessons::Item;
use crate::model::Action;
use crate::model::cursor::Cursor;
use crate::model::selection::Selection;
use crate::parts::stage::Stage;
use crate::scene::layout::Size;
use crate::scene::sides::is_weakened;

impl App {
    /// What the picture of the cluster shows.
    fn details(&self) -> Details {
        let Some(show) = self.model.learning.as_ref().map(|learning| &learning.slide().show) else {
            return Details::default();
        };
        Details {
            terms: show.has(Item::Terms),
            roles: show.has(Item::Roles),
            timers: show.has(Item::Timers),
            disks: show.has(Item::Disks),
            clients: show.has(Item::Clients),
            heartbeats: show.has(Item::Heartbeats),
            values: show.has(Item::Values),
            legend: show.has(Item::Legend),
            actions: false,
            controls: false,
            ..Details::default()
        }
    }

    /// The cluster of the open run.
    pub(super) fn stage(&self) -> Html {
        let model = &self.model;
        self.stage_of(&model.cursor, &model.scenario, self.ring_size, model.selection, &self.on)
    }

    /// The cluster of any run.
    pub(super) fn stage_of(
        &self,
        cursor: &Cursor,
        scenario: &Document,
        size: Size,
        selection: Option<Selection>,
        on: &Callback<Action>,
    ) -> Html {
        let (model, details) = (&self.model, self.details());
        html! {
            <Stage view={cursor.view.clone()} recent={cursor.recent.clone()} insight={model.insight.clone()}
                space={self.room().space(size, details)} {details} weakened={scenario.parsed().is_some_and(is_weakened)}
                time={cursor.time} linger={model.linger()} pace={model.pace} {selection} tool={model.tool.clone()}
                offers={model.offered()} history={(model.can_undo(), model.can_redo())} on={on.clone()} />
        }
    }
}
