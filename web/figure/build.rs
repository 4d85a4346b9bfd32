//! Generates the table of lesson pages and their scenarios for `named`, so that the engine does not embed the lesson
//! texts.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use quorumscope_lesson::Lesson;

/// The directories of the built-in scenarios. A scenario's id is its file stem.
const SCENARIO_DIRECTORIES: [&str; 2] = ["scenarios", "../../scenarios"];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=lessons");

    let mut files = Vec::new();
    for entry in fs::read_dir("lessons")? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            files.push(path);
        }
    }
    files.sort();

    let mut rows = String::new();
    for file in &files {
        rows += &page_rows(file).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let output = PathBuf::from(env::var("OUT_DIR")?).join("pages.rs");
    fs::write(output, format!("&[{rows}]"))?;
    Ok(())
}

fn read_scenario(id: &str) -> Result<String, String> {
    let mut candidates = SCENARIO_DIRECTORIES.iter().map(|dir| format!("{dir}/{id}.toml"));
    let Some(file) = candidates.find(|file| Path::new(file).exists()) else {
        return Err(format!("unknown scenario {id}"));
    };
    println!("cargo::rerun-if-changed={file}");
    fs::read_to_string(file).map_err(|error| error.to_string())
}

/// Returns a `NamedRun` expression for each page of the lesson in `file`.
fn page_rows(file: &Path) -> Result<String, Box<dyn Error>> {
    let id = file.file_stem().unwrap_or_default().to_string_lossy();
    let lesson = Lesson::read(&fs::read_to_string(file)?)?;
    let mut rows = String::new();
    for (number, page) in (1..).zip(&lesson.pages) {
        let mut toml = lesson.script(page, &read_scenario)?.text;
        for event in page.events.iter().filter(|event| !event.statement.is_empty()) {
            let time = event.at.as_ref().map_or("", |at| &at.text);
            writeln!(toml, "#: {time} {}", event.statement)?;
        }

        let show: Vec<_> = page.show.iter().map(|name| &name.text).collect();
        let start = &page.at.text;
        let end = page.until.as_ref().map_or("", |until| &until.text);
        writeln!(
            rows,
            "NamedRun {{ id: {id:?}, page: {number}, toml: {toml:?}, at_ms: 0, time_range: [{start:?}, {end:?}], show: &{show:?} }},"
        )?;
    }
    Ok(rows)
}
