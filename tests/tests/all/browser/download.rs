//! How `serve` sends the page, and what the page does before the rest of its module has arrived.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use fantoccini::key::Key;
use serde_json::json;

use super::cluster::text;
use super::page::Page;
use super::process::{Server, built_page};
use super::story::other_leader;
use super::{Look, browse};

const STOPPED: &str = "return document.querySelector('#incomplete')?.open === true";

/// Opens the page, and makes its background download of the rest fail.
async fn open_first_part(page: &Page, server: &Server) {
    // The worker gets the address from the page, and so does not reach the rest either.
    const MISDIRECT: &str = "const [get, post] = [fetch, Worker.prototype.postMessage];
        if (!location.hash) {
            window.fetch = url => `${url}`.includes('.rest.') ? Promise.reject(new Error('lost')) : get(url);
            Worker.prototype.postMessage = function (data) {
                post.call(this, data.restUrl && window.cutOff ? { ...data, restUrl: 'missing.wasm' } : data);
            };
        }";
    page.devtools("Page.addScriptToEvaluateOnNewDocument", json!({ "source": MISDIRECT })).await;
    page.open(&server.page).await;
}

async fn cut_off_worker(page: &Page) {
    page.devtools("Page.addScriptToEvaluateOnNewDocument", json!({ "source": "window.cutOff = true" })).await;
}

async fn block(page: &Page, urls: &[&str]) {
    page.devtools("Network.enable", json!({})).await;
    page.devtools("Network.setBlockedURLs", json!({ "urls": urls })).await;
}

async fn choose_pbft(page: &Page) {
    page.choose("scenario", "pbft-silent-primary").await;
}

#[test]
fn the_first_part_runs_a_cluster_and_says_when_it_needs_the_rest() {
    browse(Look::WIDE, async |page, server| {
        cut_off_worker(page).await;
        block(page, &["*.rest.wasm*"]).await;
        open_first_part(page, server).await;
        page.click_node("n1").await;
        page.click("crash").await;
        page.until("the crash", |seen| seen.node("n1").status == "crashed").await;
        page.press(Key::End.into()).await;
        other_leader(page, "n1").await;
        assert!(!page.read::<bool>(STOPPED).await);

        choose_pbft(page).await;
        page.wait_for(STOPPED).await;
        assert!(text(page, "#incomplete").await.contains("could not be loaded"));
        block(page, &[]).await;
        page.click_on("#incomplete button").await;
        page.wait_for("return !document.querySelector('#incomplete') && !!document.querySelector('[data-node]')").await;
    });
}

#[test]
fn a_worker_that_cannot_load_the_rest_says_so() {
    browse(Look::PHONE.light(), async |page, server| {
        cut_off_worker(page).await;
        open_first_part(page, server).await;
        choose_pbft(page).await;
        page.wait_for(STOPPED).await;
        assert!(text(page, "#incomplete").await.contains("status 404"));
        page.screenshot("phone-light-incomplete").await;
        assert!(page.complaints().await.iter().all(|line| line.contains("404")));
    });
}

#[test]
fn code_that_is_missing_is_fetched_when_it_is_called() {
    browse(Look::WIDE, async |page, server| {
        open_first_part(page, server).await;
        choose_pbft(page).await;
        page.until("four replicas", |seen| seen.nodes.len() == 4).await;
    });
}

#[test]
fn a_loaded_page_needs_no_server() {
    browse(Look::WIDE, async |page, _| {
        let server = Server::start();
        page.open(&server.page).await;
        page.wait_for("return performance.getEntriesByName('rest linked').length > 0").await;
        drop(server);
        choose_pbft(page).await;
        page.until("four replicas", |seen| seen.nodes.len() == 4).await;
    });
}

/// The head and the body of the answer to a request with these header lines.
fn get(server: &Server, file: &str, headers: &str) -> (String, Vec<u8>) {
    let host = server.page.trim_start_matches("http://").trim_end_matches('/');
    let mut stream = TcpStream::connect(host).unwrap();
    write!(stream, "GET /{file} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}\r\n\r\n").unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let body = answer.split_off(answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4);
    (String::from_utf8(answer).unwrap(), body)
}

#[test]
fn files_are_sent_compressed_with_their_type_and_only_if_they_changed() {
    let server = Server::start();
    for (file, kind) in [
        ("index.html", "text/html"),
        ("style.css", "text/css"),
        ("quorum-scope.js", "text/javascript"),
        ("quorumscope_web_bg.wasm", "application/wasm"),
    ] {
        for (accepted, encoding, ending) in
            [("gzip, deflate, br, zstd", Some("br"), ".br"), ("gzip", Some("gzip"), ".gz"), ("identity", None, "")]
        {
            let accept = format!("Accept-Encoding: {accepted}");
            let (head, body) = get(&server, file, &accept);
            let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
            assert!(body == std::fs::read(built_page().join(format!("{file}{ending}"))).unwrap(), "{head}");
            assert_eq!((header("content-type"), header("content-encoding")), (Some(kind), encoding));
            assert_eq!((header("cache-control"), header("vary")), (Some("no-cache"), Some("accept-encoding")));
            for (condition, value, status) in [
                ("If-None-Match", header("etag").unwrap(), "304"),
                ("If-Modified-Since", header("last-modified").unwrap(), "304"),
                ("If-None-Match", "\"older\"", "200"),
            ] {
                let (head, _) = get(&server, file, &format!("{accept}\r\n{condition}: {value}"));
                assert_eq!(head.split(' ').nth(1), Some(status), "{file}, {condition}: {head}");
            }
        }
    }
}
