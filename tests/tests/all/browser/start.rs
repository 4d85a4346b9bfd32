//! Tests what the page shows before it starts, and if it cannot start.

use serde_json::json;

use super::cluster::text;
use super::{Screen, browse};

/// Whether the message of a page that has not started is visible.
const SAID: &str =
    "return document.querySelector('#not-there')?.checkVisibility({ visibilityProperty: true }) === true";

#[test]
fn wasm_load_failure_shows_themed_error() {
    browse(Screen::WIDE.light(), async |page, server| {
        page.devtools("Network.enable", json!({})).await;
        page.devtools("Network.setBlockedURLs", json!({ "urls": ["*.wasm"] })).await;
        page.visit(&server.page).await;
        page.wait_for(SAID).await;
        let displayed = text(page, "#not-there").await;
        assert!(displayed.contains("has not started") && displayed.contains("Error: "), "{displayed}");
        assert!(displayed.contains("reload the page") && displayed.contains("WebAssembly"), "{displayed}");
        // The background must not be dark before the program chooses the theme.
        assert_eq!(page.seen().await.theme, "light");
        let ground: String = page.read("return getComputedStyle(document.body).backgroundColor").await;
        assert_eq!(ground, "rgb(243, 244, 247)");
        page.screenshot("start-without-wasm").await;

        page.devtools("Network.setBlockedURLs", json!({ "urls": [] })).await;
        page.open(&server.laboratory()).await;
        assert!(!page.read::<bool>(SAID).await, "it is gone once the page runs");
    });
}

#[test]
fn unsupported_browser_shows_instructions() {
    browse(Screen::WIDE, async |page, server| {
        let old = json!({ "source": "delete window.WebAssembly" });
        page.devtools("Page.addScriptToEvaluateOnNewDocument", old).await;
        page.visit(&server.page).await;
        page.wait_for(SAID).await;
        page.devtools("Emulation.setScriptExecutionDisabled", json!({ "value": true })).await;
        page.visit(&server.page).await;
        // Scripts are disabled, so read the accessibility tree.
        let read = page.devtools("Accessibility.getFullAXTree", json!({})).await.to_string();
        assert!(read.contains("JavaScript is enabled"), "{read}");
        page.devtools("Emulation.setScriptExecutionDisabled", json!({ "value": false })).await;
    });
}
