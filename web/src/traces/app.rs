//! Opens and saves trace files, and opens lessons and scenarios.

use quorumscope_core::record::SymptomFileHeader;
use wasm_bindgen_futures::spawn_local;
use web_sys::File;
use yew::prelude::*;

use super::model::Trace;
use super::source;
use crate::app::{App, Message};
use crate::model::{Action, Notice};
use crate::{js, lesson, notice};

/// The maximum size of a scenario or a lesson that the page reads.
const MAX_TOML_BYTES: f64 = 64e6;

fn info_notice(text: String) -> Action {
    Action::Notice(Some(Notice { text, is_error: false, offers_undo: false }))
}

fn error_notice(text: String) -> Action {
    Action::Notice(Some(Notice { text, is_error: true, offers_undo: false }))
}

/// Identifies a file read by its sequence number and the number of the run shown at the time, so that stale results can
/// be discarded.
#[derive(Clone, Copy, PartialEq)]
pub struct ReadId {
    read_number: u32,
    run_number: u32,
}

impl App {
    /// Reads the files of symptoms that the user has supplied, or else the first file.
    pub(crate) fn read_files(&mut self, context: &Context<Self>, mut files: Vec<File>) {
        let Some(file) = files.first().cloned() else { return };
        if self.model.run().is_live() {
            return self.notify(notice::text::NO_FILES_WHILE_LIVE.into(), true);
        }
        if file.name().ends_with(".toml") {
            let on_action = self.on_action.clone();
            let is_learning = self.model.lesson().is_some();
            return spawn_local(async move {
                let action = match js::files::read_text(&file, MAX_TOML_BYTES).await {
                    Ok(text) => lesson::app::open_file_action(&file.name(), &text),
                    Err(reason) => error_notice(notice::text::unreadable_file(&file.name(), &reason)),
                };
                // A lesson file without pages may parse as a valid scenario, so warn the user.
                let leaves_lesson = is_learning && matches!(action, Action::Open { .. });
                on_action.emit(action);
                if leaves_lesson {
                    on_action.emit(info_notice(lesson::text::no_pages(&file.name())));
                }
            });
        }
        self.notify(notice::text::opening_file(&file.name()), false);
        self.read_count = self.read_count.wrapping_add(1);
        let link = context.link().clone();
        let id = self.current_read_id();
        files.retain(|file| file.name().ends_with(SymptomFileHeader::EXTENSION));
        if !files.is_empty() {
            let on_action = self.on_action.clone();
            return spawn_local(async move {
                let trace = Trace::new(Vec::from_iter(files.iter().map(File::name)).join(", "));
                let growing_trace = trace.clone();
                let result = source::read_symptoms(files, move |records| growing_trace.push(records)).await;
                let caveats = result.clone().unwrap_or_default();
                link.send_message(Message::FileRead(id, result.map(|_| trace)));
                if !caveats.is_empty() {
                    on_action.emit(info_notice(caveats));
                }
            });
        }
        spawn_local(async move {
            let mut trace = Trace::new(file.name());
            let growing_trace = trace.clone();
            let result = source::read_trace(&file, move |records| growing_trace.push(records)).await.map(|scenario| {
                trace.scenario = scenario;
                trace
            });
            link.send_message(Message::FileRead(id, result));
        });
    }

    /// Opens a trace that has been read, unless another file or run has been opened since.
    pub(crate) fn open_file(&mut self, context: &Context<Self>, id: ReadId, trace: Result<Trace, String>) {
        if id != self.current_read_id() {
            return;
        }
        let action = match trace {
            Ok(trace) => Action::Trace(trace),
            Err(reason) => error_notice(reason),
        };
        self.dispatch(context, action);
    }

    fn current_read_id(&self) -> ReadId {
        ReadId { read_number: self.read_count, run_number: self.model.player().run_number }
    }

    /// Saves the run as a trace file.
    pub(crate) fn save_trace(&self) {
        let on_action = self.on_action.clone();
        let view = self.model.run().cursor.view.clone();
        let scenario = self.model.run().scenario.clone();
        let pieces = self.model.run().cursor.export();
        spawn_local(async move {
            let name = source::name_for_run(&view);
            let action = match source::format_trace(&view, scenario.text(), pieces).await {
                Ok(file) if js::files::download(&name, &file) => info_notice(notice::text::trace_saved(&name)),
                Ok(_) => error_notice(notice::text::NOT_SAVED.into()),
                Err(reason) => error_notice(reason),
            };
            on_action.emit(action);
        });
    }
}
