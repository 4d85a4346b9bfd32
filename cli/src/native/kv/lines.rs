//! Output formatting for `kv get`, `kv list` and `kv watch`.
//!
//! Keys and values come from other clients, so they are escaped to prevent forged lines and terminal escape injection.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorumscope_server::api::client::{Entry, WatchEvent, WatchEventKind};
use serde_json::{Value, json};

use crate::report::Output;

pub(super) fn format_entry(Entry { key, revision, value, ttl }: &Entry) -> Output {
    let ttl_ms = ttl.map(|ttl| ttl.as_millis() as u64);
    let json = with_value(json!({ "key": key, "revision": revision, "ttl_ms": ttl_ms }), value);
    Output::new(json, format!("{}\t{revision}\t{}", escape(key.as_bytes()), escape(value)))
}

pub(super) fn format_change(WatchEvent { key, revision, kind }: &WatchEvent) -> Output {
    let (kind, value) = match kind {
        WatchEventKind::Set(value) => ("set", Some(value)),
        WatchEventKind::Delete => ("delete", None),
        WatchEventKind::Expire => ("expire", None),
    };
    let json = json!({ "type": kind, "key": key, "revision": revision });
    let line = format!("{kind}\t{}\t{revision}", escape(key.as_bytes()));
    match value {
        Some(value) => Output::new(with_value(json, value), format!("{line}\t{}", escape(value))),
        None => Output::new(json, line),
    }
}

/// Adds the field `value`, or `value_base64` if the bytes are not UTF-8, as the REST API does.
fn with_value(mut json: Value, value: &[u8]) -> Value {
    match str::from_utf8(value) {
        Ok(text) => json["value"] = text.into(),
        Err(_) => json["value_base64"] = BASE64.encode(value).into(),
    }
    json
}

/// Escapes control characters, backslashes and invalid UTF-8. Bash's `printf %b` reverses the escaping.
fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || character == '\\' {
                text.extend(character.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii().map(char::from));
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

#[cfg(test)]
#[test]
fn escape_handles_control_characters_and_invalid_utf8() {
    assert_eq!(escape(b"\"\xc3\xbc\"\t\n\\\x1b\xff\xc2\x9b"), r#""ü"\t\n\\\x1b\xff\xc2\x9b"#);
}

#[cfg(test)]
#[test]
fn json_encodes_binary_values_as_base64() {
    assert_eq!(with_value(json!({}), b"a\n"), json!({ "value": "a\n" }));
    assert_eq!(with_value(json!({}), b"\xff"), json!({ "value_base64": "/w==" }));
}
