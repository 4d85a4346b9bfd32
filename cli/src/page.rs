//! Chooses the page that `serve`, `open` and `watch` serve.

use std::path::Path;

use quorumscope_relay::Page;

/// The advice for a binary that finds no page.
pub const GET_A_PAGE: &str =
    "build it with `cargo xtask page`, or install an executable that contains it with `cargo xtask install`";

/// The named folder, or else the default page.
pub fn choose(folder: Option<&Path>) -> Page {
    folder.map_or_else(default, |folder| Page::Folder(folder.into()))
}

/// The folder that `cargo xtask page` builds, seen from the root of the repository.
#[cfg(not(feature = "embed-page"))]
fn default() -> Page {
    Page::Folder("dist".into())
}

/// The page inside this binary.
#[cfg(feature = "embed-page")]
fn default() -> Page {
    use std::time::{Duration, UNIX_EPOCH};

    #[derive(rust_embed::Embed)]
    #[folder = "../dist"]
    struct Files;

    Page::BuiltIn(quorumscope_relay::BuiltIn(|path| {
        let file = Files::get(path)?;
        Some((file.data, UNIX_EPOCH + Duration::from_secs(file.metadata.last_modified()?)))
    }))
}
