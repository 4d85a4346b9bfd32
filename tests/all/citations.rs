//! Checks that every section which the repository cites exists in its paper.
//!
//! A citation belongs to the source that was last named before it. If that name is on an earlier line, the citation
//! may also belong to the paper of the protocol in the file's path. Only a reader can check what a section says.

use std::fs;
use std::path::Path;

/// The files that can contain citations.
const EXTENSIONS: [&str; 5] = ["rs", "md", "toml", "js", "mjs"];

/// The directories of generated files and of other projects' files. Hidden directories are skipped too.
const SKIPPED_DIRECTORIES: [&str; 4] = ["target", "dist", "node_modules", "pkg"];

/// The files whose sections are examples and search queries.
const SKIPPED_FILES: [&str; 2] = ["tests/all/citations.rs", "web/src/scenario_picker/search.rs"];

/// A cited document.
struct Source {
    /// The words that name the document. The first one is used in reports.
    names: &'static [&'static str],
    /// The word in a file's path that makes this document the default.
    path_word: Option<&'static str>,
    /// The sections without subsections, separated by spaces. `None` if citations of this document are not checked.
    sections: Option<&'static str>,
}

static SOURCES: [Source; 7] = [
    // Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version.
    Source {
        names: &["Raft"],
        path_word: Some("raft"),
        sections: Some("1 2 3 4 5.1 5.2 5.3 5.4.1 5.4.2 5.4.3 5.5 5.6 6 7 8 9.1 9.2 9.3 10 11 12"),
    },
    // Ongaro, "Consensus: Bridging Theory and Practice".
    Source {
        names: &["thesis", "Thesis"],
        path_word: None,
        sections: Some(
            "1 2.1 2.2 2.3 3.1 3.2 3.3 3.4 3.5 3.6.1 3.6.2 3.6.3 3.7 3.8 3.9 3.10 3.11 4.1 4.2.1 4.2.2 4.2.3 4.2.4 \
             4.3 4.4 4.5 5.1.1 5.1.2 5.1.3 5.2 5.3.1 5.3.2 5.3.3 5.4.1 5.4.2 5.5 6.1 6.2 6.3 6.4.1 6.5 7.1 7.2.1 \
             7.2.2 7.2.3 7.2.4 7.2.5 7.2.6 7.3.1 7.3.2 7.3.3 7.3.4 7.3.5 7.4.1 7.4.2 7.5 7.6 8.1 8.2 8.3 8.4 9.1 9.2 \
             9.3 9.4 9.5 9.6 9.7 10.1.1 10.2.1 10.2.2 10.3 10.4 11.1.1 11.1.2 11.2.1 11.2.2 11.3 11.4.1 11.4.2 11.4.3 \
             11.5 11.6 11.7.1 11.7.2 11.7.3 11.8 11.9 12.1.1 12.1.2 12.1.3 12.2",
        ),
    },
    // Castro and Liskov, "Practical Byzantine Fault Tolerance", OSDI '99, without the sections from its file system on.
    Source {
        names: &["PBFT"],
        path_word: Some("pbft"),
        sections: Some("1 2 3 4.1 4.2 4.3 4.4 4.5.1 4.5.2 4.6 5.1 5.2"),
    },
    // Lamport, "Paxos Made Simple".
    Source { names: &["Paxos"], path_word: Some("paxos"), sections: Some("1 2.1 2.2 2.3 2.4 2.5 3") },
    // Van Renesse, "Paxos Made Moderately Complex", 2011.
    Source { names: &["Moderately"], path_word: None, sections: Some("1 2 3 4.1 4.2 4.3 4.4 5 6") },
    // Yin and others, "HotStuff: BFT Consensus in the Lens of Blockchain", up to its implementation.
    Source { names: &["HotStuff"], path_word: Some("hotstuff"), sections: Some("1 2 3 4.1 4.2 4.3 4.4 5 6") },
    // Standards, and works whose tables of contents are not listed here.
    Source { names: &["RFC", "Castro's", "Knuth", "Noise", "Schneider"], path_word: None, sections: None },
];

impl Source {
    fn has_section(&self, number: &str) -> bool {
        let Some(sections) = self.sections else { return true };
        let subsection_prefix = format!("{number}.");
        sections.split(' ').any(|section| section == number || section.starts_with(&subsection_prefix))
    }
}

/// Splits `line` into words. A section sign, an apostrophe and an inner full stop are part of a word.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|character: char| !character.is_alphanumeric() && !"§.'".contains(character))
        .map(|word| word.trim_matches(['.', '\'']))
        .filter(|word| !word.is_empty())
}

/// Returns the citations in `text` whose sections do not exist, as `path:line: §number`.
fn missing_sections(path: &str, text: &str) -> Vec<String> {
    let default_source = SOURCES.iter().find(|source| source.path_word.is_some_and(|word| path.contains(word)));
    let mut named_source: Option<&Source> = None;
    let mut previous_word = "";
    let mut missing = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let mut is_named_on_line = false;
        for word in words(line) {
            // "Castro's thesis" is not Ongaro's.
            if previous_word != "Castro's"
                && let Some(source) = SOURCES.iter().find(|source| source.names.contains(&word))
            {
                named_source = Some(source);
                is_named_on_line = true;
            }
            previous_word = word;

            let Some(number) = word.strip_prefix('§') else { continue };
            if !number.starts_with(|character: char| character.is_ascii_digit()) {
                continue;
            }
            let fallback = if is_named_on_line { None } else { default_source };
            if ![named_source, fallback].into_iter().flatten().any(|source| source.has_section(number)) {
                missing.push(format!("{path}:{}: §{number}", index + 1));
            }
        }
    }
    missing
}

/// Appends the path of each file under `directory` that can contain citations. Paths are relative to `root`.
fn collect_files(root: &Path, directory: &str, paths: &mut Vec<String>) {
    for entry in fs::read_dir(root.join(directory)).expect("the directory exists") {
        let entry = entry.expect("the directory can be listed");
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || SKIPPED_DIRECTORIES.contains(&name.as_str()) {
            continue;
        }
        let path = format!("{directory}{name}");
        let file_type = entry.file_type().expect("the entry has a type");
        if file_type.is_dir() {
            collect_files(root, &format!("{path}/"), paths);
        } else if file_type.is_file()
            && name.rsplit_once('.').is_some_and(|(_, extension)| EXTENSIONS.contains(&extension))
        {
            paths.push(path);
        }
    }
}

#[test]
fn cited_sections_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = Vec::new();
    collect_files(&root, "", &mut paths);
    assert!(paths.iter().any(|path| path == "docs/explanation/raft.md"), "the search misses the documentation");

    let mut missing = Vec::new();
    for path in paths.iter().filter(|path| !SKIPPED_FILES.contains(&path.as_str())) {
        let text = fs::read_to_string(root.join(path)).expect(path);
        if text.contains('§') {
            missing.extend(missing_sections(path, &text));
        }
    }
    assert!(missing.is_empty(), "correct these sections, or name their source before them:\n{}", missing.join("\n"));
}

#[test]
fn citation_is_checked_against_its_own_source() {
    for (path, text, missing_count) in [
        ("notes.md", "PBFT §4.3, §5.3.2.", 1),
        ("notes.md", "PBFT paper, §4.2–§4.5; thesis §5.3.2", 0),
        ("notes.md", "Ongaro's thesis §5.6, Castro's thesis §5.6", 1),
        ("notes.md", "No source is named (§2).", 1),
        ("raft.rs", "Raft §5.4, and PBFT §5.4", 1),
        ("raft.rs", "Unlike PBFT,\nit has no views (§5.4).", 0),
        ("pbft.rs", "State transfer (§5.3).", 1),
    ] {
        assert_eq!(missing_sections(path, text).len(), missing_count, "{path}: {text}");
    }
}
