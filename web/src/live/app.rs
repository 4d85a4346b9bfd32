//! Connects a live cluster's components to the model.

use yew::prelude::*;

use super::view::connect::ConnectPage;
use super::view::{activity, status};
use crate::app::App;
use crate::parts::part::memoized;

impl App {
    /// The speed of a live view, and the switch of its demo client.
    pub(crate) fn live_status(&self) -> Html {
        let Some(status) = self.model.laboratory.live_status(&self.model.preferences) else { return Html::default() };
        memoized((status, self.on_action.clone()), status::live_status)
    }

    /// What the honest nodes have rejected and, on a projector, the students' requests.
    pub(crate) fn tab_activity(&self) -> Html {
        let view = &self.model.run().cursor.view;
        html! {
            <>
                if !view.tabs.rejections.is_empty() { { memoized(view.clone(), activity::rejection_table) } }
                if self.model.is_projector() { { memoized(view.clone(), activity::request_list) } }
            </>
        }
    }

    /// Renders the page that prompts for the link to a live cluster.
    pub(crate) fn connect_page(&self) -> Html {
        let problem = self.model.player().notice.as_ref().map(|notice| notice.text.clone()).unwrap_or_default();
        html! { <div class={classes!("app", self.viewport().class_names())}>{ self.page_header(false) }<ConnectPage {problem} /></div> }
    }
}
