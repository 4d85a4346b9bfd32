//! Runs the simulation in a web worker.
//!
//! The worker loads the same wasm module, whose `start` detects the worker scope and serves an engine. Requests and
//! responses are encoded with postcard. If no worker can be started, the engine runs on the main thread.

use std::cell::RefCell;
use std::rc::Rc;

use wasm_bindgen::JsCast as _;
use wasm_bindgen::prelude::*;
use web_sys::{DedicatedWorkerGlobalScope, MessageEvent, Worker};
use yew::{Callback, Properties};

use super::simulation::{Engine, LocalSource};
use super::{Capabilities, Request, Response, Source};
use crate::notice;

/// The props of the page.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The worker, which starts while the module downloads. `None` if the browser cannot create one.
    pub worker: Option<Worker>,
    /// The element that embeds the page, if any.
    pub host: Option<crate::js::embed::Host>,
}

/// A simulation in a worker.
pub struct WorkerSource {
    worker: Worker,
    /// Requests queued until the worker is ready. `None` afterwards.
    queued_requests: Rc<RefCell<Option<Vec<Request>>>>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_error: Closure<dyn FnMut()>,
}

/// A simulation in a worker, or in this thread if there is no worker.
#[must_use]
pub fn open(props: &Props, on_response: Callback<Response>) -> Box<dyn Source> {
    match props.worker.clone() {
        Some(worker) => Box::new(WorkerSource::open(worker, on_response)),
        None => Box::new(LocalSource::open(on_response)),
    }
}

impl WorkerSource {
    fn open(worker: Worker, on_response: Callback<Response>) -> Self {
        let queued_requests = Rc::new(RefCell::new(Some(Vec::new())));
        let on_error = {
            let on_response = on_response.clone();
            Closure::<dyn FnMut()>::new(move || {
                on_response.emit(Response::Failed { reason: notice::text::WORKER_FAILED.into() })
            })
        };
        worker.set_onerror(Some(on_error.as_ref().unchecked_ref()));

        let on_message = {
            let queued_requests = queued_requests.clone();
            let worker = worker.clone();
            Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
                let data = event.data();
                if data.is_string() {
                    // The worker is ready, so send the queued requests.
                    for request in queued_requests.borrow_mut().take().unwrap_or_default() {
                        post_request(&worker, &request);
                    }
                } else if let Some(response) = decode_response(&data) {
                    on_response.emit(response);
                }
            })
        };
        worker.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Self { worker, queued_requests, _on_message: on_message, _on_error: on_error }
    }
}

impl Source for WorkerSource {
    fn request(&mut self, request: Request) {
        match self.queued_requests.borrow_mut().as_mut() {
            Some(queued_requests) => queued_requests.push(request),
            None => post_request(&self.worker, &request),
        }
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::SIMULATION
    }
}

impl Drop for WorkerSource {
    fn drop(&mut self) {
        self.worker.terminate();
    }
}

fn post_request(worker: &Worker, request: &Request) {
    if let Ok(bytes) = postcard::to_allocvec(request) {
        // Posting fails only if the worker is gone, and then nothing waits for it.
        let _ = worker.post_message(&js_sys::Uint8Array::from(bytes.as_slice()));
    }
}

fn bytes_of(data: &JsValue) -> Option<Vec<u8>> {
    Some(data.dyn_ref::<js_sys::Uint8Array>()?.to_vec())
}

fn decode_response(data: &JsValue) -> Option<Response> {
    postcard::from_bytes(&bytes_of(data)?).ok()
}

/// Serves an engine if this is a worker. Returns false in a page.
#[must_use]
pub fn serve() -> bool {
    let Ok(scope) = js_sys::global().dyn_into::<DedicatedWorkerGlobalScope>() else { return false };
    let mut engine = Engine::default();
    let page_port = scope.clone();
    let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
        let Some(bytes) = bytes_of(&event.data()) else { return };
        let Ok(request) = postcard::from_bytes::<Request>(&bytes) else { return };
        engine.handle(request, &mut |response| {
            if let Ok(bytes) = postcard::to_allocvec(&response) {
                // If the page is gone, the worker will end in a moment too.
                let _ = page_port.post_message(&js_sys::Uint8Array::from(bytes.as_slice()));
            }
        });
    });
    scope.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
    // Leak the handler so that it lives as long as the worker.
    on_message.forget();
    let _ = scope.post_message(&JsValue::from_str("ready"));
    true
}
