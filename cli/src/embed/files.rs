//! Copies the element's files into a site, and finds the files that its figures refer to.

use std::fs;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use quorumscope_relay::Page as Assets;
use walkdir::{DirEntry, WalkDir};

use crate::failure::Failure;
use crate::page::NO_PAGE_HINT;

pub const LOADER: &str = "quorum-scope.js";
pub const STANDALONE: &str = "quorum-scope.standalone.js";
pub const STYLESHEET: &str = "quorum-scope.css";
const APP: &str = "quorum-scope.app";

/// The files that the figures of a site need.
#[derive(Clone, Copy, Default)]
pub struct Needs {
    /// Whether the site has a lesson, a challenge, the debugger or the default cluster.
    pub app: bool,
    /// Whether it has the debugger, in which a reader can switch off a rule and see that rule's witness.
    pub witnesses: bool,
}

/// A directory with a built site. Paths in it are relative, with `/` between their parts.
pub struct Site {
    root: PathBuf,
    /// All files, sorted, apart from hidden ones, packages and our own.
    files: Vec<String>,
}

impl Site {
    pub fn open(root: &Path) -> Result<Self, Failure> {
        if !root.is_dir() {
            return Err(Failure::input(format!("{} is not a directory; build the site first", root.display())));
        }
        let is_foreign = |entry: &DirEntry| {
            let name = entry.file_name().to_string_lossy();
            entry.depth() > 0 && (name.starts_with('.') || name == "node_modules" || name == APP)
        };
        let mut files = Vec::new();
        for entry in WalkDir::new(root).sort_by_file_name().into_iter().filter_entry(|entry| !is_foreign(entry)) {
            let entry = entry.map_err(|error| Failure::environment(error.to_string()))?;
            if entry.path().is_file() {
                let parts = entry.path().iter().skip(root.iter().count());
                files.push(parts.map(|part| part.to_string_lossy()).collect::<Vec<_>>().join("/"));
            }
        }
        Ok(Self { root: root.into(), files })
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.root.join(file)
    }

    pub fn pages(&self) -> impl Iterator<Item = &str> {
        let is_html =
            |file: &&str| Path::new(file).extension().is_some_and(|suffix| suffix == "html" || suffix == "htm");
        self.files.iter().map(String::as_str).filter(is_html)
    }

    /// Returns the file that `url` names on `page`, and a corrected URL if it needs one.
    ///
    /// Generators publish a page at another depth than its source, or twice, which breaks its relative URLs. Such a
    /// URL stands for the only file whose path ends with it.
    pub fn resolve(&self, page: &str, url: &str, can_correct: bool) -> Result<(&str, Option<String>), String> {
        let path = percent_decode_str(url.split(['?', '#']).next().unwrap_or_default()).decode_utf8_lossy();
        if path.starts_with('/') {
            // The site may be served below a prefix.
            let named = self.files.iter().filter(|file| path.ends_with(&format!("/{file}")));
            let file = named.max_by_key(|file| file.len()).ok_or_else(|| format!("the site has no file {url}"))?;
            return Ok((file, None));
        }

        let exact = join(page, &path);
        if let Some(file) = self.files.iter().find(|file| Some(*file) == exact.as_ref()) {
            return Ok((file, None));
        }

        let named_parts: Vec<&str> = path.split('/').filter(|part| ![".", ".."].contains(part)).collect();
        let ending = format!("/{}", named_parts.join("/"));
        let candidates: Vec<&String> = self.files.iter().filter(|file| format!("/{file}").ends_with(&ending)).collect();
        match candidates[..] {
            [] => Err(format!("the site has no file {url}; put it beside the page's source, and build again")),
            [file] if can_correct => Ok((file, Some(relative_url(page, file)))),
            [file] => Err(format!("{url} does not lead from this page to {file}; write /{file}")),
            [first, second, ..] => Err(format!("{url} may be {first} or {second}; give these files different names")),
        }
    }

    /// Writes `contents`, unless the file already has them.
    pub fn write(&self, file: &str, contents: &[u8]) -> Result<(), Failure> {
        let path = self.path(file);
        if fs::read(&path).is_ok_and(|old| old == contents) {
            return Ok(());
        }
        let written = fs::create_dir_all(path.parent().unwrap_or(&self.root)).and_then(|()| fs::write(&path, contents));
        written.map_err(|error| Failure::writing(&path, &error))
    }
}

/// Returns the path in the site of `url` on `page`, or `None` if it leads out of the site.
pub fn join(page: &str, url: &str) -> Option<String> {
    if url.contains("//") {
        return None;
    }
    let mut parts: Vec<&str> = if url.starts_with('/') { Vec::new() } else { page.split('/').collect() };
    parts.pop();
    for part in url.split('/').filter(|part| !["", "."].contains(part)) {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

/// The URL of the site's `file` from `page`.
pub fn relative_url(page: &str, file: &str) -> String {
    let encoded = file.replace('%', "%25").replace('#', "%23").replace('?', "%3F");
    "../".repeat(page.matches('/').count()) + &encoded
}

/// Reads the files for the loader or the standalone script at the path `script`. Returns each with its path.
pub fn read_assets(assets: &Assets, script: &str, needs: Needs) -> Result<Vec<(String, Vec<u8>)>, Failure> {
    let read = |name: &str| {
        let missing = || Failure::environment(format!("the page has no {name}: {NO_PAGE_HINT}, or pass --web-dir"));
        assets.bytes(name).ok_or_else(missing)
    };
    let scripts: &[&str] = if script.ends_with(STANDALONE) {
        &[STANDALONE]
    } else {
        &[LOADER, "quorum-scope.figure.js", "quorum-scope.wasm"]
    };
    let mut names: Vec<String> = scripts.iter().copied().map(String::from).collect();
    if needs.app {
        let list = read(&format!("{APP}/files.txt"))?;
        for name in String::from_utf8_lossy(&list).lines() {
            if needs.witnesses || !name.starts_with("laboratory/witness/") {
                names.push(format!("{APP}/{name}"));
            }
        }
    }
    let directory = script.trim_end_matches(|character| character != '/');
    names.iter().map(|name| Ok((format!("{directory}{name}"), read(name)?))).collect()
}
