//! Generates the TypeScript declarations of the wasm modules, against which `tsc` checks the scripts.
//!
//! `target/declarations` mirrors the built page and, for the package, the source tree. So a script's import of its
//! bindings resolves to their declarations (`rootDirs` in `web/tsconfig.json`).

use crate::bindgen::Bindgen;
use crate::{package, page, paths};
use anyhow::Result;
use std::fs;
use std::path::Path;

/// The file name of each module of the page, and the path under which the scripts import its bindings.
const PAGE_MODULES: [(&str, &str); 7] = [
    ("quorumscope-web", "laboratory/quorumscope_web"),
    ("quorumscope_traces", "laboratory/quorumscope_traces"),
    ("quorumscope_analysis", "analysis/quorumscope_analysis"),
    ("map_engine", "map/map_engine"),
    ("quorumscope_tab", "tab/quorumscope_tab"),
    ("quorumscope_tab_pbft", "tab/quorumscope_tab_pbft"),
    ("quorumscope_engine", "engine"),
];

/// Compiles the shipped modules if their sources have changed, and updates their declarations.
pub fn update() -> Result<()> {
    let modules = page::compile(page::Build::Release)?;
    for (name, bindings) in PAGE_MODULES {
        update_module(&modules.join(name).with_extension("wasm"), bindings)?;
    }
    update_module(&package::compile()?, "wasm/package/src/glue")
}

fn update_module(module: &Path, bindings: &str) -> Result<()> {
    let dir = paths::root().join("target/declarations");
    let declarations = dir.join(bindings).with_extension("d.ts");
    if declarations.exists() && fs::metadata(&declarations)?.modified()? > fs::metadata(module)?.modified()? {
        return Ok(());
    }
    let generated = tempfile::tempdir()?;
    let bindgen = Bindgen { typescript: true, ..Bindgen::default() };
    bindgen.generate(module, "module", generated.path())?;
    fs::create_dir_all(declarations.parent().unwrap_or(&dir))?;
    fs::copy(generated.path().join("module.d.ts"), declarations)?;
    Ok(())
}
