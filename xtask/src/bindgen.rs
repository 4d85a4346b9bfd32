//! Runs wasm-bindgen as a library.
//!
//! The library takes longer to compile than the rest of this program, so `cargo test` leaves it out.

use anyhow::Result;
use std::path::Path;

/// The options of wasm-bindgen. The default is an ES module for browsers, without function names or declarations.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(not(feature = "bindgen"), allow(dead_code))]
pub struct Bindgen {
    /// Generates a CommonJS module for Node.
    pub nodejs: bool,
    /// Also writes TypeScript declarations.
    pub typescript: bool,
    /// Adds runtime checks to the bindings, and demangles function names.
    pub debug: bool,
    /// Keeps the section with the function names.
    pub keep_names: bool,
    /// Leaves out the default URL of the module, so that the caller must supply one.
    pub omit_default_module_path: bool,
}

impl Bindgen {
    /// Writes `name.js` and `name_bg.wasm` for `module` into `dir`.
    #[cfg(feature = "bindgen")]
    pub fn generate(self, module: &Path, name: &str, dir: &Path) -> Result<()> {
        let mut bindgen = wasm_bindgen_cli_support::Bindgen::new();
        bindgen.input_path(module).out_name(name);
        if self.nodejs {
            bindgen.nodejs(true)?;
        } else {
            bindgen.web(true)?;
        }
        bindgen.typescript(self.typescript);
        bindgen.debug(self.debug).demangle(self.debug);
        bindgen.remove_name_section(!self.keep_names);
        bindgen.omit_default_module_path(self.omit_default_module_path);
        bindgen.generate(dir)
    }

    /// Fails, because this build of the program has no wasm-bindgen.
    #[cfg(not(feature = "bindgen"))]
    pub fn generate(self, module: &Path, _name: &str, _dir: &Path) -> Result<()> {
        anyhow::bail!("cannot bind {}: build xtask with its feature `bindgen`", module.display())
    }
}
