//! The directory that `./run` serves.
//!
//! ```text
//! builds/ID/        the files of one build; a file keeps its content for as long as it exists
//! *.html, docs/     the pages of the current build, with their scripts and styles pinned to builds/ID/
//! other files       copies from the current build, for other sites that embed a figure
//! run/              the progress display and its status.json
//! unfinished.html   the response to a request for a missing file, until all stages are done
//! ```
//!
//! Scripts load further files relative to their own URL. An open tab therefore stays with the build that it started
//! with, also across restarts of `./run`. Each file is replaced by a rename, so a request never reads a partial file.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fmt, fs, io};

use anyhow::{Context as _, Result};

use crate::page::Build;
use crate::paths::{copy_files, files_in};

/// The relay knows this name too.
pub const UNFINISHED: &str = "unfinished.html";

/// `web/static/shell/shell.js` knows this name too.
const BUILDS: &str = "builds";

/// Marks a build that has all pages.
const COMPLETE: &str = ".complete";

/// The number of builds that are kept for open tabs. An unoptimised build takes tens of megabytes.
const KEPT_BUILDS: usize = 6;

/// These pages run on phones and inside other sites, so they do not show the build's progress.
const WITHOUT_STATUS: [&str; 3] = ["tab.html", "embed.html", "quorum-scope.app/frame.html"];

/// Identifies a build by its sources and its profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuildId {
    sources: u64,
    build: Build,
}

impl BuildId {
    pub fn new(sources: u64, build: Build) -> Self {
        Self { sources, build }
    }
}

impl fmt::Display for BuildId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.sources, if self.build == Build::Dev { "dev" } else { "release" })
    }
}

/// A handle to the directory. Clones share their state.
#[derive(Clone)]
pub struct WebRoot {
    /// `target/run`. It holds the web root, and the documentation before it is pinned to a build.
    dir: PathBuf,
    root: PathBuf,
    current: Rc<RefCell<Option<BuildId>>>,
    has_docs: Rc<Cell<bool>>,
}

impl WebRoot {
    /// Opens the web root in `dir`, and removes all but the earlier builds from it. `web` is the page's source.
    pub fn reset(dir: &Path, web: &Path) -> Result<Self> {
        let web_root = Self { dir: dir.into(), root: dir.join("www"), current: Rc::default(), has_docs: Rc::default() };
        fs::create_dir_all(web_root.root.join(BUILDS))?;
        for entry in fs::read_dir(&web_root.root)? {
            let entry = entry?;
            if entry.file_name() != BUILDS {
                remove(&entry.path())?;
            }
        }
        copy_files(&web.join("static"), &web_root.root, |file| file.starts_with("shell"))?;
        for name in ["status.js", "status.css"] {
            web_root.write(&Path::new("run").join(name), fs::read(web.join("run").join(name))?)?;
        }
        fs::copy(web.join("run").join(UNFINISHED), web_root.root.join(UNFINISHED))?;
        Ok(web_root)
    }

    pub fn path(&self) -> &Path {
        &self.root
    }

    /// The build that a new tab gets.
    pub fn current(&self) -> Option<BuildId> {
        self.current.borrow().clone()
    }

    pub fn is_complete(&self, id: &BuildId) -> bool {
        self.root.join(path_of(id)).join(COMPLETE).exists()
    }

    /// Adds the files in `output` to a build, and removes the oldest builds.
    pub fn add_build(&self, id: &BuildId, output: &Path, is_complete: bool) -> Result<()> {
        for file in files_in(output)? {
            self.write(&path_of(id).join(&file), fs::read(output.join(&file))?)?;
        }
        if is_complete {
            self.write(&path_of(id).join(COMPLETE), "")?;
        }
        let mut builds = Vec::new();
        for entry in fs::read_dir(self.root.join(BUILDS))? {
            let entry = entry?;
            builds.push((entry.metadata()?.modified()?, entry.path()));
        }
        builds.sort();
        for (_, path) in builds.iter().rev().skip(KEPT_BUILDS) {
            remove(path)?;
        }
        Ok(())
    }

    /// Gives a build, if it exists, the files in `output` that it lacks. `output` must come from the same sources.
    ///
    /// A tab that opened the first laboratory can then load what came later, such as the module that saves its trace.
    pub fn fill_gaps(&self, id: &BuildId, output: &Path) -> Result<()> {
        if !self.root.join(path_of(id)).exists() {
            return Ok(());
        }
        for file in files_in(output)? {
            // The server would send a compressed copy in place of the build's own file.
            let is_compressed = file.extension().is_some_and(|extension| extension == "br" || extension == "gz");
            let copy = path_of(id).join(&file);
            if !is_compressed && !self.root.join(&copy).exists() {
                self.write(&copy, fs::read(output.join(&file))?)?;
            }
        }
        Ok(())
    }

    /// Makes a build the current one.
    pub fn publish(&self, id: &BuildId) -> Result<()> {
        let build = self.root.join(path_of(id));
        for file in files_in(&build)? {
            let name = file.to_string_lossy();
            if name.ends_with(".html") {
                self.publish_page(&build.join(&file), &file, id)?;
            } else if !name.contains(".html.") && name != COMPLETE {
                // The compressed copies of the pages are left out, because they are not pinned.
                self.write(&file, fs::read(build.join(&file))?)?;
            }
        }
        self.current.replace(Some(id.clone()));
        self.publish_docs()
    }

    /// Uses the documentation of an earlier run if it has this fingerprint. Returns whether it does.
    pub fn restore_docs(&self, fingerprint: u64) -> bool {
        let stamp = fs::read_to_string(self.dir.join("docs.stamp"));
        self.has_docs.set(stamp.is_ok_and(|stamp| stamp == fingerprint.to_string()));
        self.has_docs.get()
    }

    /// Moves the documentation from `output`, and publishes it.
    pub fn add_docs(&self, output: &Path, fingerprint: u64) -> Result<()> {
        let stamp = self.dir.join("docs.stamp");
        remove(&stamp)?;
        remove(&self.dir.join("docs"))?;
        fs::rename(output, self.dir.join("docs"))?;
        fs::write(stamp, fingerprint.to_string())?;
        self.has_docs.set(true);
        self.publish_docs()
    }

    /// From now on, the response to a request for a missing file has status 404.
    pub fn mark_finished(&self) -> Result<()> {
        Ok(remove(&self.root.join(UNFINISHED))?)
    }

    pub fn write_status(&self, json: &str) -> Result<()> {
        self.write(Path::new("run/status.json"), json)
    }

    fn publish_docs(&self) -> Result<()> {
        let Some(id) = self.current() else { return Ok(()) };
        if !self.has_docs.get() {
            return Ok(());
        }
        let docs = self.dir.join("docs");
        let is_page = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "html");
        let (pages, assets): (Vec<_>, Vec<_>) = files_in(&docs)?.into_iter().partition(is_page);
        // The assets come first, so that no page is served without them.
        for file in assets {
            self.write(&Path::new("docs").join(&file), fs::read(docs.join(&file))?)?;
        }
        for file in pages {
            self.publish_page(&docs.join(&file), &Path::new("docs").join(&file), &id)?;
        }
        Ok(())
    }

    fn publish_page(&self, source: &Path, page: &Path, id: &BuildId) -> Result<()> {
        let html = fs::read_to_string(source)?;
        let (head, body) =
            html.split_once("</head>").with_context(|| format!("{} has no <head> element", source.display()))?;
        let mut head = self.pin(head, page.components().count() - 1, id);
        if !WITHOUT_STATUS.iter().any(|name| page == Path::new(name)) {
            head += &format!("<script type=\"module\" src=\"/run/status.js?build={id}\"></script>");
        }
        self.write(page, format!("{head}</head>{body}"))
    }

    /// Rewrites the `src` and `href` attributes that refer to a file of the build. The page is `depth` directories
    /// below the root. Our pages put these attributes in double quotes.
    fn pin(&self, head: &str, depth: usize, id: &BuildId) -> String {
        let build = path_of(id);
        let path_to_root = "../".repeat(depth);
        let mut parts: Vec<String> = head.split('"').map(String::from).collect();
        for index in 1..parts.len() {
            let is_url = parts[index - 1].ends_with(" src=") || parts[index - 1].ends_with(" href=");
            if !is_url {
                continue;
            }
            let Some(name) = parts[index].trim_start_matches("./").strip_prefix(&path_to_root) else { continue };
            let file = build.join(name);
            if self.root.join(&file).is_file() {
                parts[index] = format!("/{}", file.display());
            }
        }
        parts.join("\"")
    }

    /// Replaces a file below the root atomically.
    fn write(&self, file: &Path, content: impl AsRef<[u8]>) -> Result<()> {
        let path = self.root.join(file);
        let draft = self.dir.join("draft");
        let write = || {
            fs::create_dir_all(path.parent().unwrap_or(&self.root))?;
            fs::write(&draft, content)?;
            fs::rename(&draft, &path)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }
}

fn path_of(id: &BuildId) -> PathBuf {
    Path::new(BUILDS).join(id.to_string())
}

/// Removes a file or a directory if it exists.
fn remove(path: &Path) -> io::Result<()> {
    let outcome = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paths;

    fn open(dir: &Path) -> WebRoot {
        WebRoot::reset(dir, &paths::root().join("web")).unwrap()
    }

    fn output(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        dir
    }

    fn publish(root: &WebRoot, id: &BuildId) {
        let index = r#"<head><script src="app.js"></script></head><a href="app.js">"#;
        let files = [("index.html", index), ("index.html.br", ""), ("style.css", ""), ("app.js", &id.to_string())];
        root.add_build(id, output(&files).path(), true).unwrap();
        root.publish(id).unwrap();
    }

    fn read(root: &WebRoot, file: &str) -> String {
        fs::read_to_string(root.path().join(file)).unwrap()
    }

    #[test]
    fn old_builds_survive_restart_but_are_not_current() {
        let dir = tempfile::tempdir().unwrap();
        let [old, new] = [1, 2].map(|sources| BuildId::new(sources, Build::Release));
        publish(&open(dir.path()), &old);

        let root = open(dir.path());
        assert!(root.is_complete(&old) && !root.is_complete(&new));
        assert!(!root.path().join("index.html").exists());
        publish(&root, &new);
        assert_eq!(read(&root, &format!("builds/{old}/app.js")), old.to_string());
        let index = read(&root, "index.html");
        assert!(index.contains(&format!(r#"src="/builds/{new}/app.js""#)) && index.ends_with(r#"<a href="app.js">"#));
        assert!(!root.path().join("index.html.br").exists());
    }

    #[test]
    fn docs_use_current_build_and_own_assets() {
        let dir = tempfile::tempdir().unwrap();
        let root = open(dir.path());
        let [dev, release] = [Build::Dev, Build::Release].map(|build| BuildId::new(1, build));
        publish(&root, &dev);
        let page = r#"<head><link href="../style.css"><script src="../../app.js"></script></head>"#;
        root.add_docs(output(&[("a/page.html", page), ("style.css", "")]).path(), 7).unwrap();
        assert!(read(&root, "docs/a/page.html").contains(&format!("/builds/{dev}/app.js")));

        publish(&root, &release);
        let page = read(&root, "docs/a/page.html");
        assert!(page.contains(&format!("/builds/{release}/app.js")) && page.contains(r#"href="../style.css""#));
        assert!(root.restore_docs(7) && !root.restore_docs(8));
    }

    #[test]
    fn filling_gaps_replaces_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let root = open(dir.path());
        let [dev, other] = [1, 2].map(|sources| BuildId::new(sources, Build::Dev));
        root.add_build(&dev, output(&[("app.js", "dev")]).path(), false).unwrap();
        let optimised = output(&[("app.js", "release"), ("app.js.br", "release"), ("traces.js", "release")]);
        for id in [&dev, &other] {
            root.fill_gaps(id, optimised.path()).unwrap();
        }
        assert_eq!(read(&root, &format!("builds/{dev}/app.js")), "dev");
        assert_eq!(read(&root, &format!("builds/{dev}/traces.js")), "release");
        assert_eq!(files_in(&root.path().join(BUILDS)).unwrap().len(), 2);
    }

    #[test]
    fn retained_builds_are_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let root = open(dir.path());
        for sources in 0..10 {
            publish(&root, &BuildId::new(sources, Build::Dev));
        }
        assert_eq!(fs::read_dir(root.path().join(BUILDS)).unwrap().count(), KEPT_BUILDS);
        assert!(root.is_complete(&BuildId::new(9, Build::Dev)));
    }
}
