//! Tests how `serve` delivers the page, and that the page needs no server afterwards.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use fantoccini::key::Key;

use super::analysis::other_leader;
use super::process::{Server, built_page};
use super::{Screen, browse};

#[test]
fn loaded_page_works_without_server() {
    browse(Screen::WIDE, async |page, _| {
        let server = Server::start();
        page.open(&server.laboratory()).await;
        drop(server);
        page.click_node("n1").await;
        page.click("menu-crash").await;
        page.until("the crash", |seen| seen.node("n1").status == "crashed").await;
        page.press(Key::End.into()).await;
        other_leader(page, "n1").await;

        page.choose("scenario", "pbft-silent-primary").await;
        page.until("four replicas", |seen| seen.nodes.len() == 4).await;
    });
}

/// Returns the head and body of the response to a request with these header lines.
fn get(server: &Server, file: &str, headers: &str) -> (String, Vec<u8>) {
    let host = server.page.trim_start_matches("http://").trim_end_matches('/');
    let mut stream = TcpStream::connect(host).unwrap();
    write!(stream, "GET /{file} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{headers}\r\n\r\n").unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let body = answer.split_off(answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4);
    (String::from_utf8(answer).unwrap(), body)
}

/// Each file has its content type, and is sent again only if it changed.
#[test]
fn static_files_are_compressed_and_cached() {
    let server = Server::start();
    for (file, kind) in [
        ("index.html", "text/html"),
        ("shell/style.css", "text/css"),
        ("quorum-scope.js", "text/javascript"),
        ("laboratory/quorumscope_web_bg.wasm", "application/wasm"),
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
