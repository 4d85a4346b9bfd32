//! Tests that the whole cluster is visible for each window size, browser zoom and scenario.

use fantoccini::key::Key;

use super::cluster::open_at;
use super::page::Page;
use super::process::Server;
use super::shape::scrolls_nowhere;
use super::{Screen, browse};

/// Finds the parts of the cluster that the stage clips or another element covers.
pub const HIDDEN: &str = r#"
    const box = (element) => element.getBoundingClientRect();
    const shown = (element) => box(element).width > 0 && box(element).height > 0 && getComputedStyle(element).visibility !== 'hidden';
    const all = (selector) => [...document.querySelectorAll(selector)].filter(shown);
    const name = (element) => `${element.className.baseVal ?? element.className} ${element.textContent.slice(0, 20)}`;
    const stage = box(document.querySelector('.picture'));
    const above = all('.legend li, .tools button, .segments, .panel.open, .hint, .notice, .from-link, .top, .time, .log, .board');
    const apart = (a, b) => a.right <= b.left + 1 || b.right <= a.left + 1 || a.bottom <= b.top + 1 || b.bottom <= a.top + 1;
    return all('.node .body, .node .disk, .node .name, .node .role, .client').flatMap(element => {
        const own = box(element);
        const cut = own.left < stage.left - 1 || own.top < stage.top - 1 || own.right > stage.right + 1 || own.bottom > stage.bottom + 1;
        const under = above.filter(other => !apart(own, box(other))).map(other => `${name(element)} under ${name(other)}`);
        return cut ? [`${name(element)} is cut off`, ...under] : under;
    });
"#;

/// Asserts that the whole cluster is visible and large enough to use.
pub async fn assert_all_visible(page: &Page, what: &str) {
    page.wait_for("return document.getAnimations().length === 0").await;
    assert_eq!(page.read::<Vec<String>>(HIDDEN).await, Vec::<String>::new(), "{what}");
    let radius: f64 = page.read("return document.querySelector('.node .body').getBoundingClientRect().width / 2").await;
    assert!(radius > 14.0, "{what}: a node has a radius of {radius} pixels");
    scrolls_nowhere(page).await;
}

/// A laptop at 150 %, at 125 % and without zoom, a common laptop, two monitors, and a phone in landscape.
const WINDOWS: [(u32, u32); 7] =
    [(853, 480), (1024, 576), (1280, 720), (1366, 633), (1440, 900), (1920, 1080), (740, 360)];

async fn check_windows(page: &Page, server: &Server) {
    let theme = if page.screen.dark { "dark" } else { "light" };
    for (scenario, seconds) in [("leader-lost", 0.8), ("three", 0.7), ("pbft-members", 1.9)] {
        page.resize((1440, 900)).await;
        open_at(page, server, scenario, seconds).await;
        for (width, height) in WINDOWS {
            page.resize((width, height)).await;
            assert_all_visible(page, &format!("{scenario} in {width}×{height}")).await;
            page.screenshot(&format!("room-{width}x{height}-{theme}-{scenario}")).await;
        }
    }
}

#[test]
fn cluster_fits_every_viewport_and_zoom() {
    browse(Screen::WIDE, check_windows);
}

#[test]
fn cluster_and_client_stay_visible_on_phone() {
    browse(Screen::PHONE, async |page, server| {
        for (scenario, seconds) in
            [("leader-lost", 0.8), ("three", 0.7), ("cut-off-leader", 1.2), ("pbft-members", 1.9)]
        {
            open_at(page, server, scenario, seconds).await;
            assert_all_visible(page, scenario).await;
            page.screenshot(&format!("room-phone-{scenario}")).await;
            page.click_node("n3").await;
            assert_all_visible(page, &format!("{scenario} above the inspector")).await;
            page.screenshot(&format!("room-phone-{scenario}-inspector")).await;
        }
    });
}

#[test]
fn page_is_usable_at_150_percent_zoom() {
    browse(Screen { size: (853, 480), ..Screen::WIDE }, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press(Key::End.into()).await;
        let seen = page.until("a leader", |seen| seen.leader().is_some()).await;
        let leader = seen.leader().expect("it was just seen").id.clone();
        for node in &seen.nodes {
            page.click_node(&node.id).await;
            assert_all_visible(page, &format!("{} beside the inspector", node.id)).await;
        }
        page.click_node(&leader).await;
        page.screenshot("zoom-150-inspector").await;
        page.click("menu-crash").await;
        page.until("the crash", |seen| seen.node(&leader).status == "crashed").await;
        page.click_on(".panel.open .sheet-close").await;
        page.click("views-log").await;
        page.wait_for("return document.querySelector('.log-only .log') !== null").await;
        page.screenshot("zoom-150-log").await;
        page.click("views-lanes").await;
        page.wait_for("return document.querySelector('[data-testid=lanes]') !== null").await;
        page.screenshot("zoom-150-lanes").await;
        scrolls_nowhere(page).await;
    });
}

/// The picture's size in its own pixels. `web/src/scene/geometry_tests.rs` measures pictures of the minimum sizes.
async fn is_at_least(page: &Page, (width, height): (f64, f64), what: &str) {
    let size =
        "const { clientWidth, clientHeight } = document.querySelector('.picture'); return [clientWidth, clientHeight]";
    let size: (f64, f64) = page.read(size).await;
    assert!(size.0 >= width && size.1 >= height, "{what}: {size:?}");
}

/// Also checks that the views are as large as the geometry tests assume.
#[test]
fn node_menu_partitions_and_crashes_node() {
    browse(Screen::WIDE.still(), async |page, server| {
        open_at(page, server, "pbft-two-liars", 0.7).await;
        is_at_least(page, (860.0, 400.0), "a laptop").await;
        page.click_node("n3").await;
        page.click("menu-partition").await;
        let sides =
            "return [...document.querySelectorAll('[data-testid=quorum]')].map(side => side.textContent).join()";
        page.wait_for(&format!("{sides} === '3 of 4: a quorum,1 of 4: no quorum'")).await;
        page.click("menu-crash").await;
        page.until("the crash", |seen| seen.node("n3").status == "crashed").await;
        assert_all_visible(page, "a partition").await;
        page.resize((390, 844)).await;
        page.wait_for("return document.querySelector('.app.phone') !== null").await;
        is_at_least(page, (390.0, 260.0), "a phone").await;
        page.screenshot("room-phone-partition").await;
        page.resize((1280, 720)).await;
        page.click("lecture").await;
        page.wait_for("return document.querySelector('.app.lecture') !== null").await;
        is_at_least(page, (800.0, 280.0), "a lecture").await;
    });
}
