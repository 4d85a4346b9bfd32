#!/bin/sh
# turmoil 0.7.2 (crate, tokio's simulator of networks): its TCP never sends again
# what was lost.
#
# Expected: a TCP connection outlives a short network failure. What was written
# meanwhile arrives when the network is back, or the connection ends with an
# error; that is what TCP is for.
#
# Seen: what is written between `partition` and `repair` never arrives, and
# neither does anything written later on that connection, though `write` says Ok
# and neither side gets an error. A protocol that relies on TCP hangs in the test as it
# never would outside, and one looks for the error in one's own code. Use `hold`
# and `release`, or time limits and new connections.
#
# Simulates 20 s in a moment. Takes a minute or two to compile. Fails if
# this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "lost"
version = "0.0.0"
edition = "2021"

[dependencies]
turmoil = "=0.7.2"
tokio = { version = "1", features = ["io-util", "time"] }
TOML
cat >"$dir/src/main.rs" <<'RUST'
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;
use turmoil::net::{TcpListener, TcpStream};

/// What the server got of three words; the network fails while the second is written.
fn received(fail: fn(), heal: fn()) -> String {
    let received = Arc::new(Mutex::new(String::new()));
    let mut simulation = turmoil::Builder::new().simulation_duration(Duration::from_secs(60)).build();
    let log = received.clone();
    simulation.host("server", move || {
        let log = log.clone();
        async move {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:80").await?.accept().await?;
            let mut buffer = [0; 100];
            loop {
                let size = stream.read(&mut buffer).await?;
                if size == 0 {
                    return Ok(());
                }
                log.lock().unwrap().push_str(std::str::from_utf8(&buffer[..size])?);
            }
        }
    });
    simulation.client("client", async move {
        let mut stream = TcpStream::connect("server:80").await?;
        stream.write_all(b"one ").await?;
        sleep(Duration::from_secs(1)).await;
        fail();
        stream.write_all(b"two ").await?;
        sleep(Duration::from_secs(1)).await;
        heal();
        stream.write_all(b"three ").await?;
        sleep(Duration::from_secs(20)).await;
        Ok(())
    });
    simulation.run().expect("no error at either end");
    let received = received.lock().unwrap();
    received.clone()
}

fn main() {
    let lost = received(|| turmoil::partition("client", "server"), || turmoil::repair("client", "server"));
    let held = received(|| turmoil::hold("client", "server"), || turmoil::release("client", "server"));
    println!("received 20 s after a second without network: {lost}");
    println!("the same with hold and release: {held}");
    assert_eq!((&lost[..], &held[..]), ("one ", "one two three "), "the behaviour has changed");
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml"
