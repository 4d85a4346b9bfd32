//! Parses a configuration file with environment overrides, and locates errors.
//!
//! An override replaces a value in the parsed table before serde sees it, so both sources pass the same checks. Its
//! span lies beyond the end of the text, which makes errors report the variable instead of a line.

use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer};

use super::ConfigError;

/// The sections that support environment overrides.
const SECTIONS: [&str; 8] =
    ["cluster", "node", "consensus", "credentials", "federation.tls", "federation.security", "telemetry", "relay"];

/// The keys whose overrides are TOML values. All other overrides are plain text.
const NON_TEXT_KEYS: [&str; 13] = [
    "allow_faults",
    "api",
    "manual_activation",
    "max_format",
    "member",
    "restored_us",
    "sample_one_in",
    "segment_bytes",
    "shards",
    "signed_writes_only",
    "signers",
    "snapshot_bytes",
    "snapshot_threshold",
];

/// A file and its overrides.
pub(super) struct Source<'a> {
    path: &'a Path,
    text: String,
    overrides: Vec<Override>,
}

struct Override {
    variable: String,
    section: &'static str,
    key: String,
    value: String,
}

pub(super) fn read_text(path: &Path) -> Result<String, ConfigError> {
    std::fs::read_to_string(path).map_err(|error| ConfigError {
        location: path.display().to_string(),
        problem: match error.kind() {
            io::ErrorKind::NotFound => "there is no such file; `quorumscope config generate` writes one".into(),
            io::ErrorKind::IsADirectory => "this is a directory; specify a file in it".into(),
            _ => error.to_string(),
        },
    })
}

/// The process's environment variables.
pub(super) fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().map(|(name, value)| (name.to_string_lossy().into(), value.to_string_lossy().into()))
}

pub(super) fn missing_key(name: &str) -> String {
    format!("the key `{name}` is missing; add it to this section")
}

impl<'a> Source<'a> {
    pub(super) fn read(
        path: &'a Path,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let mut overrides = Vec::new();
        for (variable, value) in environment {
            if let Some((section, key)) = overridden_setting(&variable) {
                overrides.push(Override { variable, section, key, value });
            }
        }
        Ok(Self { path, text: read_text(path)?, overrides })
    }

    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, ConfigError> {
        T::deserialize(Deserializer::from(self.merged_table()?)).map_err(|error| self.convert_error(&error))
    }

    /// Whether the file itself, without overrides, has this top-level section.
    pub(super) fn has_section(&self, name: &str) -> bool {
        DeTable::parse(&self.text).is_ok_and(|table| table.get_ref().get(name).is_some())
    }

    /// Whether the file or an override sets this top-level section.
    pub(super) fn is_set(&self, section: &str) -> bool {
        self.merged_table().is_ok_and(|table| table.get_ref().get(section).is_some())
    }

    /// Resolves relative paths against the file's directory.
    pub(super) fn resolve_paths<'p>(&self, paths: impl Iterator<Item = &'p mut PathBuf>) {
        let dir = self.path.parent().unwrap_or(Path::new(""));
        for path in paths {
            *path = dir.join(&path);
        }
    }

    /// Builds an error located at a key such as `cluster.member.2.id` or, if the key is absent, at its nearest parent.
    pub(super) fn error_at_key(&self, key: &str, problem: String) -> ConfigError {
        let Ok(table) = self.merged_table() else { return self.error_at_offset(None, problem) };
        let mut parts = key.split('.');
        let Some(mut value) = parts.next().and_then(|section| table.get_ref().get(section)) else {
            return self.error_at_offset(None, problem);
        };
        for part in parts {
            let child = match part.parse::<usize>() {
                Ok(index) => value.get_ref().get(index),
                Err(_) => value.get_ref().get(part),
            };
            if let Some(child) = child {
                value = child;
            }
        }
        self.error_at_offset(Some(value.span().start), problem)
    }

    /// Parses the file and applies the overrides.
    fn merged_table(&self) -> Result<Spanned<DeTable<'_>>, ConfigError> {
        let mut table = DeTable::parse(&self.text).map_err(|error| self.convert_error(&error))?;
        for (override_index, env_override) in self.overrides.iter().enumerate() {
            let offset = self.text.len() + 1 + override_index;
            let mut value = DeValue::String(env_override.value.as_str().into());
            if NON_TEXT_KEYS.contains(&env_override.key.as_str()) {
                let parsed = DeValue::parse(&env_override.value).map(Spanned::into_inner).ok();
                let scalar = parsed.filter(|value| value.is_bool() || value.is_integer());
                let problem = "expected true, false or a whole number; lists can only be set in the file";
                value = scalar.ok_or_else(|| self.error_at_offset(Some(offset), problem.into()))?;
            }
            insert_override(table.get_mut(), env_override, value, offset);
        }
        Ok(table)
    }

    fn convert_error(&self, error: &toml::de::Error) -> ConfigError {
        let message = error.message().trim().replace('\n', "; ");
        let problem = match message.strip_prefix("missing field ") {
            Some(key) => missing_key(key.trim_matches('`')),
            None => message.replace("unknown field", "unknown key").replace("unknown variant", "unknown value"),
        };
        self.error_at_offset(error.span().map(|span| span.start), problem)
    }

    fn error_at_offset(&self, offset: Option<usize>, problem: String) -> ConfigError {
        let Some(offset) = offset else { return ConfigError { location: self.path.display().to_string(), problem } };
        let location = if let Some(override_index) = offset.checked_sub(self.text.len() + 1)
            && let Some(env_override) = self.overrides.get(override_index)
        {
            env_override.variable.clone()
        } else {
            let line = 1 + self.text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
            format!("{}:{line}", self.path.display())
        };
        ConfigError { location, problem }
    }
}

/// The section and the key that an environment variable overrides, if any.
fn overridden_setting(variable: &str) -> Option<(&'static str, String)> {
    for section in SECTIONS {
        let prefix = format!("QUORUMSCOPE_{}_", section.to_uppercase().replace('.', "_"));
        if let Some(key) = variable.strip_prefix(&prefix) {
            return Some((section, key.to_lowercase()));
        }
    }
    None
}

fn insert_override<'a>(mut table: &mut DeTable<'a>, env_override: &'a Override, value: DeValue<'a>, offset: usize) {
    let span = offset..offset;
    for part in env_override.section.split('.') {
        let empty = Spanned::new(span.clone(), DeValue::Table(DeTable::new()));
        // If the file has a value in place of the section, serde reports that.
        let DeValue::Table(inner) = table.entry(Spanned::new(span.clone(), part.into())).or_insert(empty).get_mut()
        else {
            return;
        };
        table = inner;
    }
    table.insert(Spanned::new(span.clone(), env_override.key.as_str().into()), Spanned::new(span, value));
}
