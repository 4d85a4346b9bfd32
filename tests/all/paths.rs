//! Checks that every repository path which a Markdown file names exists.
//!
//! A relative link must resolve from its file's directory. A path in backticks may omit leading directories, as
//! `sim/world.rs` does, so it must be the end of an existing path. Code blocks are not checked: they show the reader's
//! own files, and `docs/site/test/examples.test.js` runs them.

use std::fs;
use std::path::{Path, PathBuf};

/// The directories of generated files and of other projects' files. No path through them is checked.
const SKIPPED_DIRECTORIES: [&str; 4] = ["target", "dist", "node_modules", "pkg"];

/// The repository's top-level directories. A listing of the root would include those that the tutorials create.
const TOP_DIRECTORIES: &str =
    ".cargo .ci .config .github cli core docs extras lab node relay scenarios template tests wasm web xtask";

/// The endings of a directory and of our source files. Other files, such as `demo/n1/node.toml`, may be the reader's.
const SOURCE_ENDINGS: [&str; 5] = ["/", ".rs", ".js", ".mjs", ".md"];

/// The words that only look like repository paths.
const FOREIGN_PATHS: [&str; 5] = [
    "node/n1",               // a key of the state machine "cluster"
    "tests/raft_scenarios",  // in CCF's repository
    ".vitepress/config.mjs", // in the reader's site
    "quorum-scope.app/",     // written by the build
    "quorum-scope.films/",   // written by the build
];

/// The files and directories of the repository.
struct Repository {
    root: PathBuf,
    /// Paths relative to `root`, without hidden entries and `SKIPPED_DIRECTORIES`.
    paths: Vec<String>,
}

impl Repository {
    fn read() -> Self {
        let mut repository = Self { root: Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), paths: Vec::new() };
        repository.add_entries("");
        repository
    }

    fn add_entries(&mut self, directory: &str) {
        for entry in fs::read_dir(self.root.join(directory)).expect("the directory exists") {
            let entry = entry.expect("the directory can be listed");
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || SKIPPED_DIRECTORIES.contains(&name.as_str()) {
                continue;
            }
            let path = format!("{directory}{name}");
            if entry.file_type().expect("the entry has a type").is_dir() {
                self.add_entries(&format!("{path}/"));
            }
            self.paths.push(path);
        }
    }

    /// Whether some path ends with the components of `suffix`. A placeholder, such as `<name>`, matches any component.
    fn has_path_ending_with(&self, suffix: &str) -> bool {
        let ends_with_suffix = |path: &String| {
            let mut components = path.rsplit('/');
            let mut patterns = suffix.trim_end_matches('/').rsplit('/');
            patterns.all(|pattern| components.next().is_some_and(|name| name == pattern || pattern.contains('<')))
        };
        self.root.join(suffix).exists() || self.paths.iter().any(ends_with_suffix)
    }

    /// Returns the paths in the Markdown `text` that do not exist, as `document:line: path`.
    fn missing_paths(&self, document: &str, text: &str) -> Vec<String> {
        let directory = self.root.join(document).with_file_name("");
        let mut missing = Vec::new();
        for (line_number, line) in prose_lines(text) {
            for (index, part) in line.split('`').enumerate() {
                let is_code = index % 2 == 1;
                let paths: Vec<&str> = if is_code {
                    part.split(' ')
                        .filter(|word| is_repository_path(word) && !self.has_path_ending_with(word))
                        .collect()
                } else {
                    relative_links(part).filter(|link| !directory.join(link).exists()).collect()
                };
                missing.extend(paths.iter().map(|path| format!("{document}:{line_number}: {path}")));
            }
        }
        missing
    }
}

/// Returns the lines outside fenced code blocks, with their numbers.
fn prose_lines(text: &str) -> Vec<(usize, &str)> {
    let mut opening_fence_length = None;
    let mut lines = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let fence_length = line.trim_start().bytes().take_while(|&byte| byte == b'`').count();
        match opening_fence_length {
            None if fence_length >= 3 => opening_fence_length = Some(fence_length),
            None => lines.push((index + 1, line)),
            Some(length) if fence_length >= length => opening_fence_length = None,
            Some(_) => {}
        }
    }
    lines
}

/// Returns the targets of the relative links and images in `text`, without their anchors and titles.
fn relative_links(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#', ' ']).next());
    targets.filter(|target| !target.is_empty() && !target.contains(':'))
}

/// Whether a `word` in backticks names a file or a directory of the repository.
fn is_repository_path(word: &str) -> bool {
    let has_path_syntax = word.chars().all(|character| character.is_alphanumeric() || "/._-<>".contains(character));
    let is_generated = word.split('/').any(|component| SKIPPED_DIRECTORIES.contains(&component));
    if !has_path_syntax || is_generated || FOREIGN_PATHS.contains(&word) {
        return false;
    }
    match word.split_once('/') {
        // Other bare names, such as `node.toml` and `slides.md`, are often the reader's files.
        None => word.ends_with(".rs"),
        // An absolute path, or that of a URL.
        Some(("", _)) => false,
        Some((first, _)) => {
            TOP_DIRECTORIES.split(' ').any(|directory| directory == first)
                || SOURCE_ENDINGS.iter().any(|ending| word.ends_with(ending))
        }
    }
}

#[test]
fn documented_paths_exist() {
    let repository = Repository::read();
    // A symbolic link's target is checked in its own directory.
    let is_document = |path: &&String| path.ends_with(".md") && !repository.root.join(path).is_symlink();
    let documents: Vec<_> = repository.paths.iter().filter(is_document).collect();
    assert!(documents.iter().any(|path| *path == "docs/explanation/raft.md"), "the search misses the documentation");

    let mut missing = Vec::new();
    for document in documents {
        let text = fs::read_to_string(repository.root.join(document)).expect(document);
        missing.extend(repository.missing_paths(document, &text));
    }
    assert!(missing.is_empty(), "correct these paths, or list foreign ones in FOREIGN_PATHS:\n{}", missing.join("\n"));
}

#[test]
fn only_missing_repository_paths_are_reported() {
    let repository = Repository::read();
    for (text, missing_count) in [
        ("`tests/all/paths.rs`, `all/paths.rs`, `paths.rs`, `all/`, `tests/<name>/paths.rs`, `.ci/run`", 0),
        ("`tests/all/gone.rs`, `all/gone.rs`, `gone.rs`, `gone/`, `tests/<name>/gone.rs`, `.ci/gone`", 6),
        ("`ll/paths.rs`, `docs/paths.rs`, `node tests/gone.mjs --flag`", 3),
        ("`target/gone.rs`, `demo/n1/node.toml`, `application/json`, `/docs/`, all/gone.rs", 0),
        ("[a](index.md#reference), [b](../README.md \"title\"), [c](#anchor), [d](https://example.com/gone)", 0),
        ("[a](README.md), ![b](images/gone.png), [`c`](gone.md#anchor)", 3),
        ("````md\n```\n[a](gone.md)\n```\n`gone.rs`\n````\n`gone.rs`", 1),
    ] {
        assert_eq!(repository.missing_paths("docs/index.md", text).len(), missing_count, "{text}");
    }
}
