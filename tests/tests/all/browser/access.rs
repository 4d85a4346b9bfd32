//! Accessibility tests for low vision, colour blindness and screen readers.
//!
//! The checks are those of axe-core, which npm installs with the build tools
//! (`xtask/package.json`), and no copy of it is shipped.

use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use fantoccini::key::Key;

use super::cluster::open_at;
use super::page::Page;
use super::process::Server;
use super::{Screen, browse};

/// Returns the axe-core script, and installs it on first use if it is missing.
fn axe() -> &'static str {
    static AXE: OnceLock<String> = OnceLock::new();
    AXE.get_or_init(|| {
        let tools = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("xtask");
        let script = tools.join("node_modules/axe-core/axe.min.js");
        if !script.is_file() {
            let install = Command::new("npm").args(["ci", "--no-audit", "--no-fund", "--prefix"]).arg(&tools).status();
            assert!(
                install.is_ok_and(|status| status.success()),
                "`npm ci --prefix xtask` brings axe-core, and failed"
            );
        }
        std::fs::read_to_string(&script).expect("npm has installed it")
    })
}

/// Runs axe-core and collects the serious violations, each with its rule and location.
const LOOK: &str = r#"
    window.found = undefined;
    axe.run(document, { resultTypes: ['violations'] }).then(result => {
        window.found = result.violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')
            .flatMap(({ id, nodes }) => nodes.map(node => `${id}: ${node.html.slice(0, 160)} ${node.failureSummary ?? ''}`));
    });
    return null;
"#;

async fn is_usable(page: &Page, what: &str) {
    page.wait_for("return document.getAnimations().length === 0").await;
    if !page.read::<bool>("return 'axe' in window").await {
        page.read::<Option<bool>>(&format!("{}\nreturn null", axe())).await;
    }
    page.read::<Option<bool>>(LOOK).await;
    page.wait_for("return window.found !== undefined").await;
    let found: Vec<String> = page.read("return window.found").await;
    assert!(found.is_empty(), "{what}: {found:#?}");
}

async fn audit_views(page: &Page, server: &Server) {
    open_at(page, server, "leader-lost", 0.8).await;
    is_usable(page, "ring and log").await;
    page.click_node("n2").await;
    is_usable(page, "with a node in the inspector").await;
    for views in ["views-lanes", "views-log"] {
        page.click(views).await;
        is_usable(page, views).await;
    }
    page.press('?').await;
    page.until("the help", |seen| seen.help).await;
    is_usable(page, "the help").await;
    page.press(Key::Escape.into()).await;
    page.click("share").await;
    is_usable(page, "the dialog of a link").await;
    page.press(Key::Escape.into()).await;

    page.press('l').await;
    page.wait_for("return document.querySelector('.app.lecture') !== null").await;
    for view in ['1', '2', '3'] {
        page.press(view).await;
        is_usable(page, &format!("lecture mode, view {view}")).await;
    }

    open_at(page, server, "pbft-members", 1.9).await;
    is_usable(page, "grids").await;
}

#[test]
fn axe_passes_in_dark_theme() {
    browse(Screen::WIDE, audit_views);
}

#[test]
fn axe_passes_in_light_theme() {
    browse(Screen::WIDE.light(), audit_views);
}

#[test]
fn axe_passes_on_phone() {
    browse(Screen::PHONE.light(), async |page, server| {
        open_at(page, server, "leader-lost", 0.8).await;
        is_usable(page, "the stage").await;
        page.click("open-inspector").await;
        is_usable(page, "the inspector").await;
    });
}
