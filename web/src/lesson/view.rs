//! The text components of the lessons: a lesson page and the lesson list.

use std::sync::Arc;

use yew::prelude::*;

use super::model::{self, LessonAction, LessonState, Phase};
use super::progress::{self, PageResult};
use super::text;
use crate::lessons::{self, Lesson};
use crate::model::Action;
use crate::parts::click_handler;
use crate::parts::part::memoized;
use crate::parts::rich_text::{button_label, formatted, prose};
use crate::{challenge, js, scenario_picker};

/// Choices of at most this many bytes fit in one row.
const MAX_SHORT_CHOICE: usize = 8;

/// The props of a page.
#[derive(PartialEq)]
pub struct PageProps {
    /// The learner's position in the lesson.
    pub lesson_state: LessonState,
    /// Whether the run plays.
    pub playing: bool,
    /// Whether the lesson is embedded, and so has no list to return to.
    pub is_embedded: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// Renders the open page: its explanation, its question and the run's answer.
pub fn page(props: &PageProps) -> Html {
    let PageProps { lesson_state, on_action, .. } = props;
    let LessonState { lesson, page, chosen, phase, .. } = lesson_state;
    let texts = lesson_state.page_text();
    let on_click = |action: LessonAction| click_handler(on_action, Action::Lesson(action));
    let choice_button = |(index, statement): (usize, &String)| {
        let class = match phase {
            Phase::Answered(answer) if *answer == Some(index) => Some("ok"),
            Phase::Answered(_) if *chosen == Some(index) => Some("bad"),
            Phase::Answered(_) | Phase::Running | Phase::AwaitingPrediction => None,
        };
        html! {
            <button {class} aria-pressed={(*chosen == Some(index)).to_string()} aria-disabled={(*phase != Phase::AwaitingPrediction).to_string()}
                data-testid={format!("choice-{index}")} onclick={on_click(LessonAction::Predict(index))}>{ button_label(statement) }</button>
        }
    };
    let question_label = quorumscope_figure::rich_text::plain(&texts.question.text);
    let open_search = {
        let on_action = on_action.clone();
        Callback::from(move |_: MouseEvent| {
            on_action.emit(Action::ScenarioList(Some((String::new(), 0))));
            on_action.emit(Action::Lesson(LessonAction::List(true)));
        })
    };
    let has_short_choices = texts.choices.iter().all(|choice| choice.statement.len() <= MAX_SHORT_CHOICE);
    let state = match phase {
        Phase::AwaitingPrediction => "asked",
        Phase::Running => "running",
        Phase::Answered(_) => "answered",
    };
    let is_finished = matches!(phase, Phase::Answered(_)) && page + 1 == lesson.slides.len();
    // A newcomer's first screen has only the question.
    let is_first_question = lesson.number == Some(0) && *page == 0 && *phase == Phase::AwaitingPrediction;

    html! {
        <div class="page" data-testid="page" data-lesson={lesson.id()} data-page={page.to_string()} data-link={lessons::link::fragment(lesson, *page)} data-phase={state}>
            <div class="place">
                <p>{ text::breadcrumb(lesson.number, page + 1, lesson.slides.len()) }</p>
                <button class="plain" data-testid="search-lessons" onclick={open_search}>{ text::SEARCH }</button>
                <button class="plain" id="all-lessons" data-testid="all-lessons" onclick={on_click(LessonAction::List(true))}>{ text::LESSONS }</button>
            </div>
            <h1>{ &lesson.file.name }</h1>
            <div aria-live="polite">
                { for texts.text.text.split("\n\n").map(|text| html! { <p class="idea">{ prose(text) }</p> }) }
                <p class="ask">{ prose(&texts.question.text) }</p>
            </div>
            <div class={classes!("choices", has_short_choices.then_some("in-a-row"))} role="group" aria-label={question_label}>
                { for texts.choices.iter().map(|choice| &choice.statement).enumerate().map(choice_button) }
            </div>
            <div aria-live="polite" data-testid="outcome">
                if let Phase::Answered(answer) = *phase {
                    <p class="verdict"><b>{ prose(&texts.verdict(*chosen, answer)) }</b>
                        if answer.is_some() { { " " }{ prose(&texts.explanation.text) } }
                        if !texts.source.text.is_empty() { { " " }<cite>{ formatted(&texts.source.text) }</cite> }
                    </p>
                }
            </div>
            if is_finished { { challenge::view::link_after_lesson(lesson.id()) } }
            if !is_first_question { { navigation(props) } }
        </div>
    }
}

/// Renders the navigation buttons: back, forward and open in the laboratory.
fn navigation(PageProps { lesson_state, playing, is_embedded, on_action }: &PageProps) -> Html {
    let on_click = |action: LessonAction| click_handler(on_action, Action::Lesson(action));
    let forward_label = match lesson_state.phase {
        Phase::AwaitingPrediction => text::WATCH,
        Phase::Running => text::SKIP,
        Phase::Answered(_) if lesson_state.page + 1 < lesson_state.lesson.slides.len() => text::NEXT,
        Phase::Answered(_) if lesson_state.next_lesson().is_some() => text::NEXT_LESSON,
        Phase::Answered(_) if *is_embedded => challenge::text::RESTART,
        Phase::Answered(_) => text::LESSONS,
    };
    let (back_label, back_action) = match lesson_state.phase {
        Phase::AwaitingPrediction => (text::BACK, Action::Lesson(LessonAction::Back)),
        Phase::Running => (if *playing { text::PAUSE } else { text::PLAY }, Action::TogglePlay),
        Phase::Answered(_) => (text::AGAIN, Action::Lesson(LessonAction::Back)),
    };
    let is_first = lesson_state.phase == Phase::AwaitingPrediction
        && lesson_state.page == 0
        && lesson_state.lesson.number.is_none();
    let is_answered = matches!(lesson_state.phase, Phase::Answered(_));
    html! {
        <div class="ways">
            <button data-testid="back" disabled={is_first} onclick={click_handler(on_action, back_action)}>{ back_label }</button>
            <button class="plain" data-testid="to-laboratory" onclick={on_click(LessonAction::Leave)}>{ text::OPEN_IN_LABORATORY }</button>
            <button id="turn" class={is_answered.then_some("primary")} data-testid="turn" onclick={on_click(LessonAction::Forward)}>{ forward_label }</button>
        </div>
    }
}

/// The props of the list.
#[derive(PartialEq)]
pub struct ListProps {
    /// The number of the open lesson.
    pub open_lesson: Option<usize>,
    /// The learner's progress in each lesson.
    pub progress: String,
    /// The search text and the highlighted result, while the search is open.
    pub search: Option<(String, usize)>,
    /// Callback for files that the user opens.
    pub on_file: Callback<Vec<web_sys::File>>,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// All lessons, with the learner's progress.
pub fn list(props: &ListProps) -> Html {
    let lesson_card = |lesson: Arc<Lesson>| {
        let results = progress::results(&props.progress, &lesson);
        let is_done = results.iter().all(|result| *result == PageResult::Correct);
        let page = model::resume_page(&props.progress, &lesson);
        let open = click_handler(&props.on_action, Action::Lesson(LessonAction::Open(Arc::clone(&lesson), page)));
        html! {
            <li><button aria-current={(lesson.number == props.open_lesson).then_some("true")} data-testid={lesson.id().map(|id| format!("lesson-{id}"))} onclick={open}>
                <i>{ lesson.number.unwrap_or_default() }</i><b>{ &lesson.file.name }</b><span>{ &lesson.file.about }</span>
                <small class={is_done.then_some("done")}>{ text::progress_summary(&results) }</small>
            </button></li>
        }
    };
    let on_file_chosen = js::files::on_chosen(&props.on_file);
    html! {
        <>
            <div class="place"><h1>{ text::LESSONS }</h1>
                <button id="close-lessons" onclick={click_handler(&props.on_action, Action::Lesson(LessonAction::List(false)))}>{ text::CLOSE }</button>
            </div>
            <p>{ text::INTRODUCTION }</p>
            { memoized(scenario_picker::view::Props { label: text::SEARCH, name: String::new(), list: props.search.clone(), on_action: props.on_action.clone() }, scenario_picker::view::picker) }
            <ol>
                { for lessons::all().map(lesson_card) }
                { challenge::view::challenges_card() }
                <li><a href="map.html#lesson=declared-dead"><i aria-hidden="true">{ "→" }</i><b>{ text::MAP }</b><span>{ text::MAP_DESCRIPTION }</span></a></li>
            </ol>
            { crate::paper_figures::view::paper_run_list() }
            <label class="open-file">{ text::OPEN_FILE }<input type="file" accept=".toml" data-testid="open-file" onchange={on_file_chosen} /></label>
            <p><a href="docs/how-to/teaching.html#write-a-lesson">{ text::HOW_TO_WRITE }</a></p>
        </>
    }
}
