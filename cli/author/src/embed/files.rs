//! Copies the element's files into a site, and finds the files that its figures refer to.

use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use quorumscope_cli_system::{self as system, FileType, os};

use crate::failure::Failure;

pub const LOADER: &str = "quorum-scope.js";
pub const STANDALONE: &str = "quorum-scope.standalone.js";
pub const STYLESHEET: &str = "quorum-scope.css";
pub const FILMS: &str = "quorum-scope.films";
const APP: &str = "quorum-scope.app";

/// The built files of the element.
pub struct Assets<'a> {
    /// Returns the contents of the file with this relative path, if it exists.
    pub read: &'a dyn Fn(&str) -> Option<Vec<u8>>,
    /// What the user should do if a file is missing.
    pub remedy: &'a str,
}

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
        if os::target_type(root) != Some(FileType::Directory) {
            return Err(Failure::input(format!("{} is not a directory; build the site first", root.display())));
        }
        let mut site = Self { root: root.into(), files: Vec::new() };
        site.add_files(root, "")?;
        Ok(site)
    }

    /// Adds the files below `dir`, whose path in the site is `prefix`. It follows no link to a directory.
    fn add_files(&mut self, dir: &Path, prefix: &str) -> Result<(), Failure> {
        let mut names = os::list(dir).map_err(|error| Failure::environment(format!("{}: {error}", dir.display())))?;
        names.sort();
        for name in names {
            let path = dir.join(&name);
            let name = name.to_string_lossy();
            if name.starts_with('.') || ["node_modules", APP, FILMS].contains(&name.as_ref()) {
                continue;
            }
            if os::entry_type(&path) == Some(FileType::Directory) {
                self.add_files(&path, &format!("{prefix}{name}/"))?;
            } else if os::target_type(&path) == Some(FileType::File) {
                self.files.push(format!("{prefix}{name}"));
            }
        }
        Ok(())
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

    /// Writes `contents`, unless the file already has them. If that fails, the old file stays: a page may be its own source.
    pub fn write(&self, file: &str, contents: &[u8]) -> Result<(), Failure> {
        let path = self.path(file);
        if system::read(&path).is_ok_and(|old| old == contents) {
            return Ok(());
        }
        let written = os::create_dir_all(path.parent().unwrap_or(&self.root))
            .and_then(|()| system::replace(&path, |partial_path| system::write(partial_path, contents)));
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
pub fn read_assets(assets: &Assets<'_>, script: &str, needs: Needs) -> Result<Vec<(String, Vec<u8>)>, Failure> {
    let read = |name: &str| {
        let missing = || Failure::environment(format!("the page has no {name}: {}, or pass --web-dir", assets.remedy));
        (assets.read)(name).ok_or_else(missing)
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
