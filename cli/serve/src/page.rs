//! Selects the web assets for `serve`, `analyze` and `watch`.

use std::path::Path;

use quorumscope_relay::Page;

/// The hint to print when no web assets are found.
pub const NO_PAGE_HINT: &str =
    "build it with `cargo xtask page`, or install an executable that contains it with `cargo xtask install`";

/// Returns the page in `dir` if given, otherwise the default page.
pub fn from_dir_or_default(dir: Option<&Path>) -> Page {
    match dir {
        Some(dir) => Page::Directory(dir.into()),
        None => default_page(),
    }
}

/// Returns the output directory of `cargo xtask page`, relative to the repository root.
#[cfg(not(feature = "embed-page"))]
fn default_page() -> Page {
    Page::Directory("dist".into())
}

/// Returns the page embedded in this binary.
#[cfg(feature = "embed-page")]
fn default_page() -> Page {
    use std::time::{Duration, UNIX_EPOCH};

    #[derive(rust_embed::Embed)]
    #[folder = "../../dist"]
    struct Files;

    Page::EmbeddedFiles(quorumscope_relay::EmbeddedFiles(|path| {
        let file = Files::get(path)?;
        Some((file.data, UNIX_EPOCH + Duration::from_secs(file.metadata.last_modified()?)))
    }))
}
