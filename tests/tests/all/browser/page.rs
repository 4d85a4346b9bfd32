//! Helpers that drive the page and read its state.
//!
//! Tests do not wait for fixed times: [`Page::until`] polls until a timeout, and
//! then reports the last state. Elements may move under the pointer, so clicks
//! are retried for a while.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fantoccini::actions::{InputSource as _, KeyAction, KeyActions, MOUSE_BUTTON_LEFT, MouseActions, PointerAction};
use fantoccini::elements::Element;
use fantoccini::error::CmdError;
use fantoccini::key::Key;
use fantoccini::wd::WebDriverCompatibleCommand;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Screen;
use super::process::{Driver, target};

/// The timeout of each wait.
pub const TIMEOUT: Duration = Duration::from_secs(25);

/// The polling interval.
pub const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// Reads the displayed cluster state and time.
const READ_STATE: &str = r#"
    const all = (selector) => [...document.querySelectorAll(selector)];
    const text = (id) => document.querySelector(`[data-testid="${id}"]`)?.textContent ?? "";
    const slider = document.querySelector('[data-testid="timeline"]');
    return {
        nodes: all('[data-node]').map(({ dataset: node }) => ({ id: node.node, role: node.role, term: +node.term, status: node.status })),
        log: all('[data-testid="log"] .row').map(row => [...row.querySelectorAll('.entry > title')].map(title => title.textContent)),
        operations: all('[data-testid="operation"]').map(line => `${line.className}: ${line.textContent}`),
        messages: all('[data-testid="message"]').length,
        time: text('time'),
        position: text('position'),
        seconds: +(slider?.getAttribute('aria-valuenow') ?? 0),
        end: +(slider?.getAttribute('aria-valuemax') ?? 0),
        playing: document.querySelector('.app.playing') !== null,
        notices: all('[data-testid="notice"]').map(notice => ({ text: notice.textContent, bad: notice.classList.contains('bad') })),
        leak: document.querySelector('.app')?.outerHTML.match(/\[\[(?!(?:step|expect|client)\]\])[^\]]*\]\]/)?.[0] ?? null,
        help: document.querySelector('[data-testid="help"]') !== null,
        theme: document.documentElement.dataset.theme ?? "",
        focus: document.activeElement?.dataset.testid ?? document.activeElement?.id ?? "",
    };
"#;

/// A snapshot of the displayed state.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct PageState {
    pub nodes: Vec<ShownNode>,
    /// One row per node, one string per entry.
    pub log: Vec<Vec<String>>,
    pub operations: Vec<String>,
    pub messages: usize,
    pub time: String,
    pub position: String,
    pub seconds: f64,
    pub end: f64,
    pub playing: bool,
    pub notices: Vec<Notice>,
    /// The first glossary mark that has kept its brackets.
    leak: Option<String>,
    pub help: bool,
    pub theme: String,
    pub focus: String,
}

/// A node on the stage.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct ShownNode {
    pub id: String,
    pub role: String,
    pub term: u64,
    pub status: String,
}

/// A transient notification.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Notice {
    pub text: String,
    pub bad: bool,
}

impl PageState {
    /// The live leader of the highest term.
    pub fn leader(&self) -> Option<&ShownNode> {
        let leads = |node: &&ShownNode| node.role == "leader" && node.status == "up";
        self.nodes.iter().filter(leads).max_by_key(|node| node.term)
    }

    /// The node of this name.
    pub fn node(&self, id: &str) -> &ShownNode {
        self.nodes.iter().find(|node| node.id == id).unwrap_or_else(|| panic!("{id} is not shown: {self:?}"))
    }

    /// The state that depends only on the run's time. Excludes focus, theme and transient elements.
    pub fn moment(&self) -> (&[ShownNode], &[Vec<String>], &[String], &str) {
        (&self.nodes, &self.log, &self.operations, &self.time)
    }

    /// How many logs show a committed entry with this text.
    pub fn committed(&self, text: &str) -> usize {
        let is = |entry: &String| entry.contains(text) && entry.contains("· committed");
        self.log.iter().filter(|row| row.iter().any(is)).count()
    }
}

/// A browser session that shows the page.
pub struct Page {
    pub screen: Screen,
    client: Client,
    _driver: Arc<Driver>,
}

impl Page {
    /// Starts a browser with a fresh profile.
    pub async fn start(screen: Screen) -> Self {
        let arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ];
        let mut capabilities = json!({
            "goog:chromeOptions": { "args": arguments },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        // The same engine without the browser UI, which takes seconds to start. Debian's command of that name is a
        // wrapper script: the driver would kill the script and leave the browser running.
        let folders = std::env::var_os("PATH").unwrap_or_default();
        let mut shells = std::env::split_paths(&folders).map(|dir| dir.join("../lib/chromium/chromium-headless-shell"));
        if let Some(shell) = shells.find(|shell| shell.is_file()) {
            capabilities["goog:chromeOptions"]["binary"] = json!(shell);
        }
        let Value::Object(capabilities) = capabilities else { unreachable!("it is written as an object above") };
        let driver = Driver::shared();
        let client = ClientBuilder::new(HttpConnector::new())
            .capabilities(capabilities)
            .connect(&driver.url)
            .await
            .expect("chromedriver starts a Chromium");
        Self { screen, client, _driver: driver }
    }

    /// Applies the window size and the system preferences.
    pub async fn prepare(&self) {
        let (width, height) = self.screen.size;
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": self.screen.is_phone() });
        self.devtools("Emulation.setDeviceMetricsOverride", metrics).await;
        let motion = if self.screen.still { "reduce" } else { "no-preference" };
        let theme = if self.screen.dark { "dark" } else { "light" };
        let features = json!([
            { "name": "prefers-color-scheme", "value": theme },
            { "name": "prefers-reduced-motion", "value": motion },
        ]);
        self.devtools("Emulation.setEmulatedMedia", json!({ "features": features })).await;
    }

    /// Resizes the window, in CSS pixels: zoom at 150 % on a window of 1280×720 leaves 853×480.
    pub async fn resize(&self, (width, height): (u32, u32)) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", metrics).await;
        self.wait_for(&format!("return innerWidth === {width} && innerHeight === {height}")).await;
    }

    /// Closes the browser and discards its profile.
    pub async fn close(self) {
        // A browser that fails to close exits with the driver.
        let _ = self.client.close().await;
    }

    /// Opens an address as a new visit.
    pub async fn open(&self, url: &str) {
        self.visit(url).await;
        self.until("the page with its nodes", |seen| !seen.nodes.is_empty()).await;
    }

    /// Opens an address at which there may be no nodes.
    pub async fn visit(&self, url: &str) {
        // Changing only the fragment would not reload the page.
        self.client.goto("about:blank").await.unwrap();
        self.client.goto(url).await.unwrap();
    }

    /// Reloads the page, as F5 does.
    pub async fn reload(&self) {
        self.client.refresh().await.unwrap();
        self.until("the page with its nodes", |seen| !seen.nodes.is_empty()).await;
    }

    /// Returns the current URL.
    pub async fn address(&self) -> String {
        self.client.current_url().await.unwrap().to_string()
    }

    /// Polls until the URL meets a condition.
    pub async fn until_address(&self, what: &str, holds: impl Fn(&str) -> bool) {
        let begun = Instant::now();
        while !holds(&self.address().await) {
            assert!(begun.elapsed() < TIMEOUT, "{what}: not so within {TIMEOUT:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the displayed state. No glossary mark may show its brackets, in a text or in an attribute.
    pub async fn seen(&self) -> PageState {
        let seen: PageState = self.read(READ_STATE).await;
        assert_eq!(seen.leak, None, "a glossary mark is shown");
        seen
    }

    /// Runs a script in the page and returns its result.
    pub async fn read<T: DeserializeOwned + Debug>(&self, script: &str) -> T {
        let value = self.client.execute(script, Vec::new()).await.unwrap();
        serde_json::from_value(value).expect("the script returns what is asked for")
    }

    /// Polls until the displayed state meets a condition.
    pub async fn until(&self, what: &str, holds: impl Fn(&PageState) -> bool) -> PageState {
        let begun = Instant::now();
        loop {
            let seen = self.seen().await;
            if holds(&seen) {
                return seen;
            }
            assert!(begun.elapsed() < TIMEOUT, "{what}: not seen within {TIMEOUT:?}, but {seen:#?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls until a script returns true.
    pub async fn wait_for(&self, script: &str) {
        let begun = Instant::now();
        while !self.read::<bool>(script).await {
            assert!(begun.elapsed() < TIMEOUT, "not so within {TIMEOUT:?}: {script}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Clicks the control of this name.
    pub async fn click(&self, name: &str) {
        let selector = format!("[data-testid=\"{name}\"]");
        // The panels of a live cluster change their height all the time, so a pointer can miss. A key cannot.
        if self.read("return document.querySelector('[data-testid=live]:not(.gone)') !== null").await {
            return self.with_retry(&selector, async |element| element.send_keys(&Key::Enter).await).await;
        }
        self.click_on(&selector).await;
    }

    /// Clicks "crash" or "restart" for the selected node: in the inspector on a phone, and else in the node's menu.
    pub async fn click_node_action(&self, name: &str) {
        let prefix = if self.screen.is_phone() { "" } else { "menu-" };
        self.click(&format!("{prefix}{name}")).await;
    }

    /// Copies a link to the current view through the share dialog.
    pub async fn share(&self) {
        self.click("share").await;
        self.click("copy-link").await;
    }

    /// Clicks a node on the stage. On a phone, waits until the panel has slid in, because a click on a moving panel
    /// would miss.
    pub async fn click_node(&self, id: &str) {
        // Click the node's name: its number has its own explanation, and messages pass over that.
        self.click_on(&format!("[data-testid=\"node-{id}\"] .name")).await;
        const MOVES: &str = "document.querySelector('.panel.inspect.open')?.getAnimations().length";
        self.wait_for(&format!("return !({MOVES} > 0)")).await;
    }

    /// Clicks the first element that matches the selector, as soon as nothing covers it.
    pub async fn click_on(&self, selector: &str) {
        self.with_retry(selector, async |element| element.click().await).await;
    }

    /// Acts on the first element that matches the selector. Retries while it is moving, covered or missing.
    async fn with_retry(&self, selector: &str, act: impl AsyncFn(Element) -> Result<(), CmdError>) {
        let begun = Instant::now();
        loop {
            let done = match self.client.find(Locator::Css(selector)).await {
                Ok(element) => act(element).await,
                Err(error) => Err(error),
            };
            let Err(error) = done else { return };
            assert!(begun.elapsed() < TIMEOUT, "{selector} cannot be used: {error}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Presses and releases a key, with nothing else held.
    pub async fn press(&self, key: char) {
        self.press_with(None, key).await;
    }

    /// Presses a key while another is held.
    pub async fn press_with(&self, held: Option<char>, key: char) {
        let mut keys = KeyActions::new("keyboard".into());
        keys = held.into_iter().fold(keys, |keys, value| keys.then(KeyAction::Down { value }));
        keys = keys.then(KeyAction::Down { value: key }).then(KeyAction::Up { value: key });
        keys = held.into_iter().fold(keys, |keys, value| keys.then(KeyAction::Up { value }));
        self.client.perform_actions(keys).await.unwrap();
    }

    /// Seeks to a time by clicking the timeline. Reads the ruler and clicks in one step, because the ruler moves while
    /// more of the run arrives.
    pub async fn seek(&self, seconds: f64) {
        /// Pixels that the timeline leaves free at both ends.
        const MARGIN: f64 = 12.0;
        let script = format!(
            "const strip = document.querySelector('[data-testid=timeline]');
            const [from, to] = ['min', 'max'].map(end => +strip.getAttribute(`aria-value${{end}}`));
            const {{ x, y, width, height }} = strip.getBoundingClientRect();
            const part = Math.min(Math.max(({seconds} - from) / (to - from), 0), 1);
            const place = {{ clientX: x + {MARGIN} + (width - 2 * {MARGIN}) * part, clientY: y + height / 2 }};
            for (const kind of ['pointerdown', 'pointerup']) {{
                strip.dispatchEvent(new PointerEvent(kind, {{ bubbles: true, isPrimary: true, buttons: 1, ...place }}));
            }}
            return null"
        );
        self.read::<Option<bool>>(&script).await;
    }

    /// Moves the pointer to a position, with no button pressed.
    pub async fn point(&self, (x, y): (f64, f64)) {
        let go = PointerAction::MoveTo { duration: None, x: x.round(), y: y.round() };
        self.client.perform_actions(MouseActions::new("pointer".into()).then(go)).await.unwrap();
    }

    /// Drags the pointer from the first position through the others, then releases it.
    pub async fn drag(&self, places: impl Iterator<Item = (f64, f64)>) {
        let go = |(x, y): (f64, f64)| PointerAction::MoveTo { duration: None, x: x.round(), y: y.round() };
        let mut pointer = MouseActions::new("pointer".into());
        for (number, place) in places.enumerate() {
            pointer = pointer.then(go(place));
            if number == 0 {
                pointer = pointer.then(PointerAction::Down { button: MOUSE_BUTTON_LEFT });
            }
        }
        let pointer = pointer.then(PointerAction::Up { button: MOUSE_BUTTON_LEFT });
        self.client.perform_actions(pointer).await.unwrap();
    }

    /// Selects an option by its value. The scenario list is first opened by a click on its field.
    pub async fn choose(&self, name: &str, value: &str) {
        if name == "scenario" {
            self.click(name).await;
            self.click_on(&format!("#scenario-{value}")).await;
            return;
        }
        // WebDriver clicks an option without the `mousedown` that precedes other clicks.
        let press = "dispatchEvent(new MouseEvent('mousedown', { bubbles: true }))";
        self.read::<bool>(&format!("return document.querySelector('[data-testid=\"{name}\"]').{press}")).await;
        let list = self.client.find(Locator::Css(&format!("[data-testid=\"{name}\"]"))).await.unwrap();
        list.select_by_value(value).await.unwrap();
    }

    /// Replaces the text of a field.
    pub async fn write(&self, name: &str, text: &str) {
        let selector = format!("[data-testid=\"{name}\"]");
        self.with_retry(&selector, async |field| {
            field.clear().await?;
            field.send_keys(text).await
        })
        .await;
    }

    /// Saves a screenshot. If playback is paused, first waits for colour transitions to end.
    pub async fn screenshot(&self, name: &str) {
        if !self.seen().await.playing {
            self.wait_for("return document.getAnimations().length === 0").await;
        }
        let dir = target().join("screenshots");
        std::fs::create_dir_all(&dir).unwrap();
        let picture = self.client.screenshot().await.unwrap();
        std::fs::write(dir.join(format!("{name}.png")), picture).unwrap();
    }

    /// Errors and warnings on the console since the last call.
    pub async fn console_errors(&self) -> Vec<String> {
        let entries = self.driver("se/log", json!({ "type": "browser" })).await;
        let entries = entries.as_array().cloned().unwrap_or_default();
        let bad = |entry: &Value| matches!(entry["level"].as_str(), Some("SEVERE" | "WARNING"));
        entries.iter().filter(|entry| bad(entry)).map(|entry| entry["message"].to_string()).collect()
    }

    pub async fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.driver("goog/cdp/execute", json!({ "cmd": command, "params": parameters })).await
    }

    async fn driver(&self, path: &'static str, body: Value) -> Value {
        self.client.issue_cmd(Extension { path, body }).await.unwrap()
    }
}

/// A non-standard chromedriver command.
#[derive(Debug)]
struct Extension {
    path: &'static str,
    body: Value,
}

impl WebDriverCompatibleCommand for Extension {
    fn endpoint(&self, base: &url::Url, session: Option<&str>) -> Result<url::Url, url::ParseError> {
        base.join(&format!("session/{}/{}", session.unwrap_or_default(), self.path))
    }

    fn method_and_body(&self, _: &url::Url) -> (http::Method, Option<String>) {
        (http::Method::POST, Some(self.body.to_string()))
    }
}
