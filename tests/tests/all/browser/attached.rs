//! Tests that the page shows and controls native nodes behind the relay.

use super::analysis::{on_panel, other_leader, propose};
use super::cluster::text;
use super::page::{Page, PageState};
use super::process::Server;
use super::{Screen, browse_live, shape};

fn logs_agree(seen: &PageState) -> bool {
    seen.log.windows(2).all(|pair| pair[0] == pair[1])
}

async fn attach(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-live-{stage}", page.screen.name());
        async move { page.screenshot(&name).await }
    };
    page.open(&server.live).await;
    let attached = page.until("a leader", |seen| seen.leader().is_some()).await;
    assert_eq!(attached.nodes.len(), 3);
    let old = attached.leader().expect("it was just seen").clone();
    shape::fits(page).await;

    propose(page, "city", "Delft").await;
    page.until("the entry is committed on all", |seen| {
        seen.committed("city = Delft") == 3 && seen.operations.iter().any(|line| line.starts_with("ok"))
    })
    .await;
    picture("1-committed").await;

    page.click_node(&old.id).await;
    on_panel(page, async || page.click_node_action("crash").await).await;
    page.until("the kill", |seen| seen.node(&old.id).status == "crashed").await;
    picture("2-killed").await;
    let replaced = other_leader(page, &old.id).await;
    let new = replaced.leader().expect("it was just seen").clone();
    assert!(new.term > old.term, "{new:?} follows {old:?}");
    let why = text(page, "[data-testid=why]").await;
    let cause = format!("Why did the leader change?{} crashed; {} heard nothing for ", old.id, new.id);
    assert!(why.starts_with(&cause), "{why}");
    propose(page, "city", "Gent").await;
    page.until("the entry is committed on both", |seen| seen.committed("city = Gent") >= 2).await;
    picture("3-another-leader").await;

    on_panel(page, async || page.click_node_action("restart").await).await;
    let back = page.until("the old leader is back with the same log", |seen| {
        let node = seen.node(&old.id);
        node.status == "up" && node.role == "follower" && seen.committed("city = Gent") == 3 && logs_agree(seen)
    });
    let back = back.await;
    assert_eq!(back.node(&old.id).term, back.leader().expect("somebody leads").term);
    picture("4-rejoined").await;
}

/// The page shows native nodes, sends them requests, and kills and restarts them.
#[test]
fn live_page_controls_native_nodes() {
    browse_live(Screen::WIDE, attach);
}

#[test]
fn live_page_works_on_phone() {
    browse_live(Screen::PHONE.light(), attach);
}

#[test]
fn live_leader_with_hung_disk_is_replaced() {
    browse_live(Screen::WIDE, async |page, server| {
        page.open(&server.live).await;
        let old = page.until("a leader", |seen| seen.leader().is_some()).await.leader().expect("it was seen").clone();
        page.click_node(&old.id).await;
        page.click("disk-faults").await;
        page.click("disk-hang").await;
        propose(page, "city", "Delft").await;
        other_leader(page, &old.id).await;
        page.screenshot("wide-dark-live-disk-hangs").await;
        page.click("disk-normal").await;
        page.until("the entry is committed on all", |seen| seen.committed("city = Delft") >= 3).await;
    });
}

#[test]
fn live_page_validates_and_remembers_token() {
    browse_live(Screen::WIDE, async |page, server| {
        let (address, _) = server.live.split_once("&token=").expect("the printed address holds a token");
        page.visit(&format!("{}#live", server.page)).await;
        page.write("live-link", &format!("{address}&token=wrong")).await;
        page.screenshot("wide-dark-live-door").await;
        page.click("join").await;
        let rejected = page.until("the refusal", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        assert_eq!(rejected.notices.len(), 1, "{:?}", rejected.notices);
        assert!(rejected.notices[0].text.contains("token"), "{:?}", rejected.notices);
        page.screenshot("wide-dark-live-refused").await;

        page.write("live-link", &format!("live cluster  {}", server.live)).await;
        page.click("join").await;
        page.until_address("the token leaves the address", |address| address.ends_with("#live")).await;
        page.click_on("shell-header a[href$='#laboratory']").await;
        page.wait_for("return document.querySelector('[data-testid=scenario]') !== null").await;
        page.click_on("shell-header a[href$='#live']").await;
        page.wait_for("return document.querySelector('[data-testid=live]') !== null").await;
        page.until("a leader", |seen| seen.leader().is_some()).await;
    });
}

#[test]
fn stopped_cluster_shows_offline_without_actions() {
    browse_live(Screen::WIDE, async |page, _| {
        let server = Server::cluster();
        page.open(&server.live).await;
        page.until("a leader", |seen| seen.leader().is_some()).await;
        page.press('1').await;
        page.wait_for("return document.querySelector('[data-testid=crash]') !== null").await;
        drop(server);
        page.wait_for("return document.querySelector('[data-testid=live]').textContent.includes('offline')").await;
        let controls = "return ['crash', 'pause-node', 'partition', 'propose-set']
            .filter(name => document.querySelector(`[data-testid=${name}]`) !== null)";
        assert_eq!(page.read::<Vec<String>>(controls).await, Vec::<String>::new());
        assert!(text(page, "[data-testid=hint]").await.trim().starts_with("The connection ended at "));
        page.screenshot("wide-dark-live-offline").await;
    });
}
