#!/bin/sh
# cbor4ii 1.2.5, minicbor-serde 0.7.2 and rmp-serde 1.3.1 (crates): a
# self-describing format does not always read back what it wrote.
#
# Expected: a value that survives serde_json also survives CBOR and MessagePack,
# whose data models include JSON's.
#
# Seen: both CBOR crates turn the `null` in a `serde_json::Value` into `[]`,
# without an error. `Value::Null` serializes as `()`, which they write as an empty
# array. And all three write an `IpAddr` inside a `#[serde(tag)]` enum, but cannot
# read it: they choose its compact form, while serde's buffer for such enums always
# expects the human-readable one. The write succeeds, so stored data is lost.
#
# rmp-serde's human-readable mode keeps the address. It still turns `Some(None)` into
# `None`, as serde_json does, and the two have the same bytes.
#
# Encodes and decodes these values. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'TOML'
[package]
name = "codecs"
version = "0.0.0"
edition = "2021"

[dependencies]
cbor4ii = { version = "=1.2.5", features = ["serde1"] }
minicbor-serde = { version = "=0.7.2", features = ["std"] }
rmp-serde = "=1.3.1"
serde = { version = "1", features = ["derive"] }
serde_json = "1"

[profile.dev]
debug = false
TOML
cat >"$dir/src/main.rs" <<'RUST'
use serde::{de::DeserializeOwned, Deserialize, Serialize};
use serde_json::json;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Event {
    Login { from: std::net::IpAddr },
}

/// Every crate must encode the value. `None` means that it cannot decode its own bytes.
fn round_trips<T: Serialize + DeserializeOwned>(value: &T) -> [Option<T>; 4] {
    [
        serde_json::from_slice(&serde_json::to_vec(value).unwrap()).ok(),
        cbor4ii::serde::from_slice(&cbor4ii::serde::to_vec(Vec::new(), value).unwrap()).ok(),
        minicbor_serde::from_slice(&minicbor_serde::to_vec(value).unwrap()).ok(),
        rmp_serde::from_slice(&rmp_serde::to_vec_named(value).unwrap()).ok(),
    ]
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Id {
    Short(u32),
    Long(u64),
}

fn readable_rmp<T: Serialize + DeserializeOwned>(value: &T) -> (T, Vec<u8>) {
    let mut bytes = Vec::new();
    value.serialize(&mut rmp_serde::Serializer::new(&mut bytes).with_struct_map().with_human_readable()).unwrap();
    let decoded = T::deserialize(&mut rmp_serde::Deserializer::new(&bytes[..]).with_human_readable()).unwrap();
    (decoded, bytes)
}

fn main() {
    println!("serde_json, cbor4ii, minicbor-serde and rmp-serde return:");
    let owners = round_trips(&json!({ "owner": null })).map(|job| job.unwrap()["owner"].to_string());
    println!("{owners:?}");
    assert_eq!(owners, ["null", "[]", "[]", "null"], "the behaviour has changed");

    let login = Event::Login { from: [10, 0, 0, 1].into() };
    let logins = round_trips(&login);
    println!("{logins:?}");
    assert_eq!(readable_rmp(&login).0, login);
    assert_eq!(logins, [Some(login), None, None, None], "the behaviour has changed");

    assert_eq!(readable_rmp(&Some(None::<u8>)), readable_rmp(&None));
    assert_eq!(readable_rmp(&Some(json!(null))), readable_rmp(&None));
    assert_eq!(readable_rmp(&Some(())), readable_rmp(&None));
    assert_eq!(readable_rmp(&Id::Long(5)), readable_rmp(&Id::Short(5)));
    assert_eq!(readable_rmp(&vec![200_u8; 1_000]).1.len(), 2_003);
}
RUST
cargo run --quiet --manifest-path "$dir/Cargo.toml"
