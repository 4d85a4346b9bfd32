//! `quorumscope embed`: prepares a built site for its figures.
//!
//! The command works on a generator's output, so it needs no plug-in for any of them. `page` finds the figures in the
//! HTML, `content` checks each, `poster` draws it, `film` records its first seconds, and `files` copies what the
//! browser needs. Nothing is written unless all figures pass their checks.

mod content;
mod files;
mod film;
mod html;
mod options;
mod page;
mod poster;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use quorumscope_cli_system::{self as system, os};
use quorumscope_figure::is_blank;
use serde_json::json;

use crate::failure::Failure;
use crate::input::read_text;
use crate::report::{self, Format, Output};
use content::{Checked, Content};
pub use files::Assets;
use files::{LOADER, Needs, STANDALONE, STYLESHEET, Site, relative_url};
use options::{Kind, Options};
use page::{Embedding, Page, Preparation};

const AFTER_HELP: &str = "Run it on the output of your site generator, after each build.

Examples:
  quorumscope embed site
  quorumscope embed target/doc --standalone
  quorumscope embed docs/assets --scripts-only

Exit codes:
  0  every figure is ready
  1  a figure cannot run, an expectation fails, or a lesson or a challenge fails its check; nothing is written
  2  the directory has no HTML pages
  4  nothing failed, but an expectation is undecided; all figures are ready";

/// Prepare a site's figures: check them, draw their posters, and add the script
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
#[allow(clippy::struct_excessive_bools, reason = "independent flags of the command line")]
pub struct Arguments {
    /// The directory with the built site. Its HTML pages are changed in place
    site: PathBuf,
    /// Add the script to pages without figures too, for a site that navigates without reloading
    #[arg(long)]
    all_pages: bool,
    /// Use one self-contained script, for pages that readers open from disk
    #[arg(long)]
    standalone: bool,
    /// Also copy the app, for lessons, challenges and debuggers that are not in the HTML
    #[arg(long)]
    app: bool,
    /// Only copy the scripts, for a preview server or for figures that are not in the HTML
    #[arg(long, conflicts_with = "all_pages")]
    scripts_only: bool,
    /// Directory of the built page [default: the files that came with this command, or else dist]
    #[arg(long, value_name = "DIR")]
    web_dir: Option<PathBuf>,
    #[command(flatten)]
    format: Format,
}

impl Arguments {
    fn script(&self) -> &'static str {
        if self.standalone { STANDALONE } else { LOADER }
    }
}

/// The state of one run of the command.
struct Embedder<'a> {
    arguments: &'a Arguments,
    site: &'a Site,
    /// The result for each distinct figure. A generator may repeat a page, as mdBook does for printing.
    checked: BTreeMap<Content, Result<Checked, String>>,
    needs: Needs,
    /// The paths in the site from which its pages load our script.
    scripts: BTreeSet<String>,
    /// The new contents of each changed page.
    pages: Vec<(&'a str, String)>,
    problems: Vec<String>,
    /// The expectations that neither held nor failed.
    undecided: Vec<String>,
    /// The figures that could not be checked.
    notes: Vec<String>,
}

/// Runs the command. It copies the element's files from `default_assets`, unless `--web-dir` is given.
pub fn run(arguments: &Arguments, default_assets: &Assets<'_>) -> Result<ExitCode, Failure> {
    if arguments.scripts_only {
        os::create_dir_all(&arguments.site).map_err(|error| Failure::writing(&arguments.site, &error))?;
    }
    let site = Site::open(&arguments.site)?;
    let mut embedder = Embedder {
        arguments,
        site: &site,
        checked: BTreeMap::new(),
        needs: Needs { app: arguments.app, witnesses: arguments.app },
        scripts: BTreeSet::new(),
        pages: Vec::new(),
        problems: Vec::new(),
        undecided: Vec::new(),
        notes: Vec::new(),
    };
    if arguments.scripts_only {
        embedder.scripts.insert(arguments.script().into());
    } else {
        if site.pages().next().is_none() {
            let directory = arguments.site.display();
            return Err(Failure::input(format!(
                "{directory} has no HTML pages; pass the output of your site generator"
            )));
        }
        for name in site.pages() {
            embedder.prepare_page(name)?;
        }
    }
    match &arguments.web_dir {
        Some(dir) => {
            let read = |name: &str| system::read(&dir.join(name)).ok();
            embedder.finish(&Assets { read: &read, remedy: "build it with `cargo xtask page`" })
        }
        None => embedder.finish(default_assets),
    }
}

impl<'a> Embedder<'a> {
    fn prepare_page(&mut self, name: &'a str) -> Result<(), Failure> {
        let path = self.site.path(name);
        let bytes = system::read(&path).map_err(|error| Failure::reading(&path, &error))?;
        let original = String::from_utf8_lossy(&bytes);
        let page = Page::parse(&original);
        let embeddings = page.embeddings();
        if embeddings.is_empty() && !self.arguments.all_pages && !page.hydrates() {
            return Ok(());
        }
        if original.as_bytes() != bytes {
            self.problems.push(format!("{}: the page is not in UTF-8; convert it", path.display()));
            return Ok(());
        }

        if page.has_base() && !embeddings.is_empty() {
            let remedy = "remove it, or add the script yourself with --scripts-only";
            self.problems.push(format!("{}: the page's <base> breaks relative URLs; {remedy}", path.display()));
            return Ok(());
        }

        let mut figures = Vec::new();
        for (number, embedding) in (1..).zip(embeddings) {
            let location = format!("{}, figure {number}", path.display());
            match self.prepare_figure(name, &page, &embedding, &location) {
                Ok(Some(preparation)) => figures.push((embedding, preparation)),
                Ok(None) => {}
                Err(message) => self.problems.push(format!("{location}: {message}")),
            }
        }

        let mut head = page::stylesheet_tag(&relative_url(name, STYLESHEET));
        match page.script_url() {
            Some(url) => self.scripts.extend(files::join(name, url)),
            None => {
                self.scripts.insert(self.arguments.script().into());
                head += &page::script_tag(&relative_url(name, self.arguments.script()));
            }
        }
        self.pages.push((name, page.render(figures, &head)));
        Ok(())
    }

    /// Checks one figure. Returns `None` if it gets no poster, and an error that has not been reported yet.
    fn prepare_figure(
        &mut self,
        page_name: &str,
        page: &Page,
        embedding: &Embedding,
        location: &str,
    ) -> Result<Option<Preparation>, String> {
        if embedding.is_unclosed {
            return Err("the element hides the text after it; end it with </quorum-scope>".into());
        }
        let options = Options::new(embedding.options.clone(), !embedding.is_block)?;
        let mut attributes = options.0.clone();
        let mut location = location.to_owned();
        let text = embedding.text.as_deref().unwrap_or_default();

        let source = match find_source(&options, embedding)? {
            Source::Text(source) => source.to_owned(),
            Source::Url(_, url) if url.contains("//") => {
                self.needs.app |= options.get("src").is_none();
                self.notes
                    .push(format!("{location}: {url} is not in this site, so it has no poster and was not checked"));
                return Ok(None);
            }
            Source::Url(option, url) => {
                let (file, corrected_url) = self.site.resolve(page_name, url, !page.hydrates())?;
                attributes.extend(corrected_url.map(|url| (option.into(), url)));
                if url.starts_with('/') && !url[1..].starts_with(file) {
                    self.notes.push(format!("{location}: {url} is taken to be {file}, below the site's prefix"));
                }
                let _ = write!(location, " ({file})");
                let source = read_text(&self.site.path(file)).map_err(|failure| failure.to_string())?;
                if is_blank(&source) {
                    return Err(format!("{file} is empty"));
                }
                source
            }
        };
        let captions = if embedding.is_block && source != text { block_captions(text)? } else { Vec::new() };
        if embedding.is_block {
            attributes.entry("scenario".into()).or_insert_with(|| text.into());
        }
        if !captions.is_empty() {
            let list: Vec<_> = captions.iter().map(|(at, text)| json!({ "at": at, "text": text })).collect();
            attributes.insert("data-captions".into(), json!(list).to_string());
        }

        let content = Content { options, source, captions };
        let kind = content.kind();
        if self.arguments.standalone && ![Kind::Figure, Kind::Cluster].contains(&kind) {
            return Err("a lesson, a challenge or the debugger needs a web server; remove it, or --standalone".into());
        }
        self.needs.app |= kind != Kind::Figure && !self.arguments.standalone;
        self.needs.witnesses |= kind == Kind::Debugger;
        let checked = self.checked.entry(content).or_insert_with_key(|content| {
            // A standalone script contains the engine, so there is no wait for a film to fill.
            let checked = content.check(!self.arguments.standalone);
            let problems = checked.as_ref().map_or_else(std::slice::from_ref, |checked| &checked.problems);
            self.problems.extend(problems.iter().map(|problem| format!("{location}: {problem}")));
            let undecided = checked.iter().flat_map(|checked| &checked.undecided);
            self.undecided.extend(undecided.map(|finding| format!("{location}: undecided: {finding}")));
            checked
        });
        let Ok(Checked { poster, .. }) = checked else { return Ok(None) };
        let has_answers = [Kind::Lesson, Kind::Challenge].contains(&kind);
        Ok(Some(Preparation { poster: poster.markup.clone(), attributes, has_answers }))
    }

    /// Writes the pages and the files that they need. Returns the names of the latter.
    fn write(&self, assets: &Assets<'_>) -> Result<Vec<String>, Failure> {
        let mut files = Vec::new();
        for script in &self.scripts {
            files.extend(files::read_assets(assets, script, self.needs)?);
        }
        if !self.pages.is_empty() {
            files.push((STYLESHEET.into(), poster::css().into_bytes()));
        }
        let films: BTreeMap<_, _> = self.checked.values().flatten().flat_map(|checked| &checked.poster.films).collect();
        files.extend(films.into_iter().map(|(name, contents)| (name.clone(), contents.clone().into_bytes())));
        for (name, contents) in &files {
            self.site.write(name, contents)?;
        }
        for (name, html) in &self.pages {
            self.site.write(name, html.as_bytes())?;
        }
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    /// Changes the site if it has no problem, and reports.
    fn finish(self, assets: &Assets<'_>) -> Result<ExitCode, Failure> {
        let is_ready = self.problems.is_empty();
        let files = if is_ready { self.write(assets)? } else { Vec::new() };
        let pages = if is_ready { self.pages.iter().map(|(name, _)| name).collect() } else { Vec::new() };
        let figure_count = if is_ready { self.checked.len() } else { 0 };
        let mut text = String::new();
        // Writing to a string cannot fail.
        for line in self.notes.iter().chain(&self.undecided).chain(&self.problems) {
            let _ = writeln!(text, "{}", line.replace('\n', " "));
        }
        text += &if is_ready {
            format!(
                "figures with posters: {figure_count}; pages changed: {}; files added: {}",
                pages.len(),
                files.len()
            )
        } else {
            format!("problems: {}; nothing was written", self.problems.len())
        };
        let json = json!({
            "figures": figure_count,
            "pages": pages,
            "files": files,
            "problems": self.problems,
            "undecided": self.undecided,
            "notes": self.notes,
        });
        self.arguments.format.print(Output::new(json, text))?;
        Ok(report::exit_code(!is_ready, !self.undecided.is_empty()))
    }
}

/// The origin of a figure's scenario, lesson or challenge.
enum Source<'a> {
    /// TOML or a built-in name.
    Text(&'a str),
    /// The name of an option, and the URL that is its value.
    Url(&'static str, &'a str),
}

/// Chooses among the options as `sourceOf` in `wasm/package/element/content.js` does.
fn find_source<'a>(options: &'a Options, embedding: &'a Embedding) -> Result<Source<'a>, String> {
    let text = embedding.text.as_deref();
    let non_empty = |name: &'static str| options.get(name).filter(|value| !value.is_empty()).map(|value| (name, value));
    let exercise = non_empty("lesson").or(non_empty("challenge"));
    let has_scenario = options.get("scenario").is_some() || (embedding.is_block && !is_blank(text.unwrap_or_default()));
    if exercise.is_some() && (options.get("src").is_some() || has_scenario) {
        return Err("a lesson or a challenge brings its own scenario; remove src, scenario or the block's TOML".into());
    }
    match exercise.or(non_empty("src")).or(non_empty("scenario")) {
        None => Ok(Source::Text(text.unwrap_or_default())),
        Some((_, value)) if page::element_id(value).is_some() => {
            text.map(Source::Text).ok_or_else(|| format!("no element has the id in \"{value}\""))
        }
        Some(("src", url)) => Ok(Source::Url("src", url)),
        // Names have no dot, and a file's text has several lines.
        Some((name, url)) if name != "scenario" && url.contains('.') && !url.contains('\n') => {
            Ok(Source::Url(name, url))
        }
        Some((_, value)) => Ok(Source::Text(value)),
    }
}

/// Returns the time and the text of each caption in a code block that takes its scenario from elsewhere.
fn block_captions(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut captions = Vec::new();
    for line in text.trim().lines().skip(1).filter(|line| !line.trim().is_empty()) {
        match line.strip_prefix("#:").and_then(|directive| directive.trim().split_once(' ')) {
            Some((at, text)) if at.starts_with(|character: char| character.is_ascii_digit()) => {
                captions.push((at.into(), text.trim().into()));
            }
            Some(_) | None => {
                return Err(format!("this block can add only captions to its scenario; move \"{line}\" into that"));
            }
        }
    }
    Ok(captions)
}
