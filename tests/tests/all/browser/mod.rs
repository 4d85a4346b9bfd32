//! End-to-end tests of the page in a real browser.
//!
//! Every test serves the built page with `quorumscope serve`, opens it in a
//! headless Chromium of its own and drives it with clicks, keys and the address
//! bar. Tests read only `data-` attributes and accessible text, never internal
//! state. An error or a warning on the console fails the test that caused it.
//! Screenshots are saved in
//! `target/screenshots`.
//!
//! A test runs at most once per screen size. The phone uses the other theme.
//!
//! Only Chromium is covered. Start reading at `analysis`, which tests a first visit.

mod access;
mod analysis;
mod attached;
mod board;
mod breaking;
mod captions;
mod cluster;
mod download;
mod explanations;
mod keyboard;
mod lanes;
mod learning;
mod lecture;
mod lessons;
mod links;
mod page;
mod pair;
mod paxos;
mod process;
mod shape;
mod start;
mod traces;
mod viewport;
mod voters;

use std::future::Future;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::Semaphore;

use page::Page;
use process::Server;

/// The maximum number of concurrent browsers. With more, each renders slower than it would for a real user.
const BROWSERS: u32 = 2;

/// A test needs a permit to open a browser.
static TURNS: Semaphore = Semaphore::const_new(BROWSERS as usize);

/// A test that exceeds this timeout is aborted, and its browser is closed.
const LIMIT: Duration = Duration::from_secs(100);

/// The emulated viewport and system preferences.
#[derive(Clone, Copy, Debug)]
struct Screen {
    /// The viewport's width and height.
    size: (u32, u32),
    /// Whether the system prefers a dark theme.
    dark: bool,
    /// Whether the system prefers reduced motion.
    still: bool,
}

impl Screen {
    const WIDE: Self = Self { size: (1440, 900), dark: true, still: false };
    const PHONE: Self = Self { size: (390, 844), dark: true, still: false };

    fn light(self) -> Self {
        Self { dark: false, ..self }
    }

    fn still(self) -> Self {
        Self { still: true, ..self }
    }

    fn is_phone(self) -> bool {
        self.size.0 < 900
    }

    /// The name of these settings in screenshot file names.
    fn name(self) -> String {
        let place = if self.is_phone() { "phone" } else { "wide" };
        format!("{place}-{}", if self.dark { "dark" } else { "light" })
    }
}

/// Runs a test in its own browser. At most one other runs concurrently.
fn browse(screen: Screen, test: impl AsyncFnOnce(&Page, &Server)) {
    run(screen, Server::start, test);
}

/// Runs a test in its own browser, with three native nodes behind the page.
fn browse_live(screen: Screen, test: impl AsyncFnOnce(&Page, &Server)) {
    run(screen, Server::cluster, test);
}

fn run(screen: Screen, serve: fn() -> Server, test: impl AsyncFnOnce(&Page, &Server)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts");
    runtime.block_on(async {
        let _turn = TURNS.acquire().await.expect("the semaphore is never closed");
        let server = serve();
        let page = Page::start(screen).await;
        let outcome = guarded(async {
            page.prepare().await;
            test(&page, &server).await;
            page.seen().await;
        })
        .await;
        let complaints = match &outcome {
            Ok(()) => page.console_errors().await,
            Err(_) => {
                let name = std::thread::current().name().unwrap_or("test").replace("::", "-");
                guarded(page.screenshot(&format!("failed-{name}"))).await.unwrap_or_default();
                Vec::new()
            }
        };
        page.close().await;
        if let Err(panic) = outcome {
            resume_unwind(panic);
        }
        assert!(complaints.is_empty(), "the console says: {complaints:#?}");
    });
}

/// Awaits a future. A panic or a timeout becomes an `Err`, so that the caller can close the browser first.
async fn guarded(future: impl Future<Output = ()>) -> Result<(), Box<dyn std::any::Any + Send>> {
    match tokio::time::timeout(LIMIT, AssertUnwindSafe(future).catch_unwind()).await {
        Ok(outcome) => outcome,
        Err(_) => Err(Box::new(format!("the test did not end within {LIMIT:?}"))),
    }
}
