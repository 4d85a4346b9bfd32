//! Tests that the page saves and loads trace files, and rejects a corrupt file with its line number.

use serde_json::json;

use super::cluster::open_at;
use super::page::{Notice, POLL_INTERVAL, Page, TIMEOUT};
use super::process::target;
use super::{Screen, browse, browse_live};

/// Simulates dropping a file with this text on the page.
async fn drop_file(page: &Page, name: &str, content: &str) {
    let script = format!(
        "const files = new DataTransfer(); files.items.add(new File([{}], {}));
        window.dispatchEvent(new DragEvent('drop', {{ dataTransfer: files, cancelable: true }})); return null",
        json!(content),
        json!(name)
    );
    page.read::<Option<bool>>(&script).await;
}

/// Saves the displayed run, and reads the file as the command line does.
async fn save(page: &Page, name: &str) -> String {
    let dir = target().join(format!("tmp/downloads-{}-{name}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    let allow = json!({ "behavior": "allow", "downloadPath": dir });
    page.devtools("Browser.setDownloadBehavior", allow).await;
    page.click("share").await;
    page.click("save-trace").await;
    let ended = |notice: &Notice| notice.bad || notice.text.contains(name);
    let seen = page.until("it is saved", |seen| seen.notices.iter().any(ended)).await;
    assert!(seen.notices.iter().all(|notice| !notice.bad), "{:?}", seen.notices);
    let file = dir.join(name);
    let arrives = async {
        while !file.is_file() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, arrives).await.expect("the browser writes the file");
    let trace = std::fs::read_to_string(&file).unwrap();
    std::fs::remove_dir_all(&dir).unwrap();
    quorumscope_lab::trace::file::read(&trace).expect("the command line reads it too");
    trace
}

/// Waits for a run from this file.
async fn shows(page: &Page, file: &str) {
    page.wait_for(&format!(
        "return document.querySelector('[data-testid=recorded]')?.textContent.includes('{file}') === true"
    ))
    .await;
}

#[test]
fn saved_trace_reopens_and_reruns() {
    browse(Screen::WIDE, async |page, server| {
        // No event occurs near that time, so the click need not be exact to the millisecond.
        open_at(page, server, "leader-lost", 0.7).await;
        let recorded = page.seen().await;
        let trace = save(page, "leader-crash.qs-trace").await;

        page.open(&server.laboratory()).await;
        drop_file(page, "broken.qs-trace", &trace.replacen("\"at\"", "\"when\"", 1)).await;
        let rejected = page.until("it is refused", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        assert!(rejected.notices[0].text.starts_with("broken.qs-trace, line 2: "), "{:?}", rejected.notices);

        drop_file(page, "yesterday.qs-trace", &trace).await;
        shows(page, "yesterday.qs-trace").await;
        page.seek(0.7).await;
        let opened = page.until("the same moment", |seen| seen.nodes == recorded.nodes).await;
        assert_eq!(opened.log, recorded.log);
        page.click_node("n2").await;
        assert!(page.read::<bool>("return document.querySelector('[data-testid=crash]') === null").await);
        page.screenshot("wide-dark-trace").await;

        page.click("run-again").await;
        page.wait_for("return document.querySelector('[data-testid=recorded]') === null").await;
        page.click_node("n2").await;
        page.click("menu-crash").await;
        page.until("the crash", |seen| seen.node("n2").status == "crashed").await;
    });
}

#[test]
fn live_run_is_saved_as_trace() {
    browse_live(Screen::WIDE, async |page, server| {
        page.open(&server.live).await;
        page.until("a leader", |seen| seen.leader().is_some()).await;
        page.press('s').await;
        page.wait_for("return document.querySelector('[data-testid=no-link]') !== null").await;
        page.until("what can be done has the focus", |seen| seen.focus == "save-trace").await;
        page.screenshot("wide-dark-live-share").await;
        page.press(fantoccini::key::Key::Escape.into()).await;
        let name: String = page.read("return document.querySelector('[data-testid=live] b').textContent").await;
        let trace = save(page, &format!("{}.qs-trace", name.replace(' ', "-"))).await;

        page.open(&server.laboratory()).await;
        drop_file(page, "live.qs-trace", &trace).await;
        shows(page, "live.qs-trace").await;
        page.press(fantoccini::key::Key::End.into()).await;
        page.until("the cluster as it was", |seen| seen.nodes.len() == 3 && seen.leader().is_some()).await;
        page.screenshot("wide-dark-live-trace").await;
    });
}

#[test]
fn trace_save_survives_wasm_memory_growth() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.read::<()>(
            "return import('./laboratory/quorumscope_web.js').then(glue => glue.default()).then(({ memory }) => {
                const original = fetch;
                window.fetch = (...request) => (memory.grow(0), original(...request));
            })",
        )
        .await;
        save(page, "leader-election.qs-trace").await;
    });
}

#[test]
fn trace_module_load_retries_and_latest_request_wins() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.devtools("Network.enable", json!({})).await;
        for missing in ["*quorumscope_traces.js*", "*quorumscope_traces_bg.wasm*"] {
            page.devtools("Network.setBlockedURLs", json!({ "urls": [missing] })).await;
            page.click("share").await;
            page.click("save-trace").await;
            let displayed = |text: &str| text.contains("could not be loaded") && text.contains("try again");
            page.until("it says so", |seen| seen.notices.iter().any(|notice| notice.bad && displayed(&notice.text)))
                .await;
            page.click("notice-close").await;
        }
        page.devtools("Network.setBlockedURLs", json!({ "urls": [] })).await;
        // The browser has logged the error too, so drain the console.
        page.console_errors().await;
        let trace = save(page, "leader-election.qs-trace").await;

        // Simulate a file that loads slowly, as a large one does.
        page.read::<()>(
            "const read = Blob.prototype.text;
            Blob.prototype.text = function () {
                if (!this.name?.startsWith('slow')) return read.call(this);
                return new Promise(done => { window.go_on = () => done(read.call(this)); });
            }",
        )
        .await;
        drop_file(page, "slow.qs-trace", &trace).await;
        drop_file(page, "last.qs-trace", &trace).await;
        shows(page, "last.qs-trace").await;
        page.read::<()>("go_on()").await;
        // This file's result arrives after that of the slow file.
        drop_file(page, "broken.qs-trace", "no trace").await;
        page.until("it is refused", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        shows(page, "last.qs-trace").await;

        drop_file(page, "slow.qs-trace", &trace).await;
        page.choose("scenario", "three").await;
        page.wait_for("return document.querySelector('[data-testid=scenario]').dataset.running === 'three'").await;
        page.read::<()>("go_on()").await;
        drop_file(page, "broken.qs-trace", "no trace").await;
        page.until("it is refused", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        page.wait_for("return document.querySelector('[data-testid=recorded]') === null").await;
    });
}
