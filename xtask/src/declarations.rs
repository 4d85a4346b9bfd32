//! Generates the TypeScript declarations of the wasm modules, against which `tsc` checks the scripts.
//!
//! `target/declarations` mirrors the built page and, for the package, the source tree. So a script's import of its
//! bindings resolves to their declarations (`rootDirs` in `web/tsconfig.json`). The gate does not compile the modules of
//! the extras, so their declarations are committed, in `extras/declarations`.

use crate::bindgen::Bindgen;
use crate::{element, package, page, paths};
use anyhow::{Context as _, Result, ensure};
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The binary of each module, and the path under which the scripts import its bindings.
const MODULES: [(&str, &str); 7] = [
    ("quorumscope-web", "laboratory/quorumscope_web"),
    (page::TRACES, "laboratory/quorumscope_traces"),
    ("quorumscope_tab", "tab/quorumscope_tab"),
    ("quorumscope_tab_pbft", "tab/quorumscope_tab_pbft"),
    (element::ENGINE, "engine"),
    (package::SIMULATOR, "wasm/package/src/glue"),
    (package::COMMAND, "wasm/package/command"),
];

const MODULES_OF_EXTRAS: [(&str, &str); 2] =
    [(page::ANALYSIS, "analysis/quorumscope_analysis"), (page::MAP, "map/map_engine")];

/// Compiles the modules if their sources have changed, and updates their declarations.
pub fn update() -> Result<()> {
    let modules = page::compile_only(page::Build::Release, &MODULES.map(|(binary, _)| binary))?;
    for (binary, bindings) in MODULES {
        let module = modules.join(binary).with_extension("wasm");
        let file = path_in("target/declarations", bindings);
        if !file.exists() || fs::metadata(&file)?.modified()? <= fs::metadata(&module)?.modified()? {
            write(&file, &generate(&module)?)?;
        }
    }
    Ok(())
}

/// Fails unless the committed declarations match the modules of the extras. With `BLESS` set, rewrites them.
pub fn check_extras() -> Result<()> {
    let modules = page::compile_only(page::Build::Release, &MODULES_OF_EXTRAS.map(|(binary, _)| binary))?;
    for (binary, bindings) in MODULES_OF_EXTRAS {
        let declarations = without_raw_exports(&generate(&modules.join(binary).with_extension("wasm"))?)?;
        let file = path_in("extras/declarations", bindings);
        if env::var_os("BLESS").is_some() {
            write(&file, &declarations)?;
        }
        ensure!(
            fs::read_to_string(&file).is_ok_and(|committed| committed == declarations),
            "{} is out of date; `BLESS=1 ./test extras-page` rewrites it",
            file.display()
        );
    }
    Ok(())
}

fn path_in(dir: &str, bindings: &str) -> PathBuf {
    paths::root().join(dir).join(bindings).with_extension("d.ts")
}

fn generate(module: &Path) -> Result<String> {
    let dir = tempfile::tempdir()?;
    Bindgen { typescript: true, ..Bindgen::default() }.generate(module, "module", dir.path())?;
    Ok(fs::read_to_string(dir.path().join("module.d.ts"))?)
}

/// Keeps only `memory` of the module's raw exports. The names of the others hold hashes that change with each build.
fn without_raw_exports(declarations: &str) -> Result<String> {
    const OPENING: &str = "export interface InitOutput {\n";
    let (before, rest) = declarations.split_once(OPENING).context("wasm-bindgen no longer declares `InitOutput`")?;
    let (_, after) = rest.split_once("\n}").context("`InitOutput` has no end")?;
    Ok(format!("{before}{OPENING}    readonly memory: WebAssembly.Memory;\n}}{after}"))
}

fn write(file: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(file.parent().context("a declaration file is in a directory")?)?;
    Ok(fs::write(file, text)?)
}
