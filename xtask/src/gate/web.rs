//! The steps that build the page, and those that run Playwright or wasm-pack.
//!
//! A step that runs alone builds the page and the package only if they are missing.

use super::native::{self, Scope};
use crate::page::{self, Build, Pages};
use crate::{declarations, package, paths, site, size, tools};
use anyhow::Result;
use std::env;
use std::process::Command;

/// The tag of the browser tests that need an extra (`EXTRAS` in `tests/browser/fixtures.mjs`).
const EXTRAS_TAG: &str = "@extras";

pub fn check_page() -> Result<()> {
    build_within_budgets(Pages::WithoutExtras)
}

pub fn check_extra_pages() -> Result<()> {
    build_within_budgets(Pages::All)?;
    declarations::check_extras()
}

fn build_within_budgets(pages: Pages) -> Result<()> {
    page::build_into(Build::Release, pages, &paths::dist())?;
    size::test(pages)
}

/// Runs `tests/page`. If the environment names a page or an executable, that one is not built.
pub fn test_page() -> Result<()> {
    let mut command = playwright("page", Scope::Gate)?;
    match env::var_os("QUORUMSCOPE_BIN") {
        Some(executable) => {
            command.env("QUORUMSCOPE_BIN", executable);
        }
        None => native::build_executables(Scope::Gate)?,
    }
    if env::var_os("QUORUMSCOPE_PAGE").is_none() {
        build_missing_page(Pages::WithoutExtras)?;
    }
    paths::run(&mut command)
}

pub fn test_element() -> Result<()> {
    test_with_own_packages("element", "wasm/package/element/test")
}

pub fn test_tabs() -> Result<()> {
    test_with_own_packages("tabs", "tests/tabs")
}

fn test_with_own_packages(project: &str, dir: &str) -> Result<()> {
    native::build_executables(Scope::Gate)?;
    build_missing_page(Pages::WithoutExtras)?;
    tools::install_npm_packages_in(dir)?;
    paths::run(&mut playwright(project, Scope::Gate)?)
}

pub fn test_site() -> Result<()> {
    native::build_executables(Scope::Gate)?;
    build_missing_page(Pages::WithoutExtras)?;
    run_site_tests(Scope::Gate)
}

fn run_site_tests(scope: Scope) -> Result<()> {
    build_missing_package()?;
    site::build_into(&paths::dist().join("docs"), &native::executable())?;
    paths::run(&mut playwright("site", scope)?)
}

/// Tests `./run` with the modules and the executable that the other steps have built. It rewrites `dist/`.
pub fn test_run_script() -> Result<()> {
    native::build_executables(Scope::Gate)?;
    run_script_tests(Scope::Gate)
}

fn run_script_tests(scope: Scope) -> Result<()> {
    let pages = if scope == Scope::Gate { Pages::WithoutExtras } else { Pages::All };
    let mut command = playwright("run", scope)?;
    command.env("XTASK", env::current_exe()?).env("QUORUMSCOPE_PAGES", pages.to_string());
    paths::run(command.env("QUORUMSCOPE_MODULES", page::compile(Build::Release, pages)?))
}

/// Runs the extras' own project, and the tagged tests of the others.
pub fn test_extras() -> Result<()> {
    native::build_executables(Scope::Extras)?;
    build_missing_page(Pages::All)?;
    let own_tests = paths::run(tools::playwright("extras")?.env("QUORUMSCOPE_BIN", native::executable()));
    let page_tests = paths::run(&mut playwright("page", Scope::Extras)?);
    let run_tests = run_script_tests(Scope::Extras);
    let site_tests = run_site_tests(Scope::Extras);
    own_tests.and(page_tests).and(run_tests).and(site_tests)
}

/// Selects the tests of a project that need an extra, or those that do not.
fn playwright(project: &str, scope: Scope) -> Result<Command> {
    let mut command = tools::playwright(project)?;
    command.args([if scope == Scope::Gate { "--grep-invert" } else { "--grep" }, EXTRAS_TAG]);
    command.env("QUORUMSCOPE_BIN", native::executable());
    Ok(command)
}

fn build_missing_page(pages: Pages) -> Result<()> {
    let _lock = paths::lock("web-assets")?;
    let has_figures = paths::dist().join("quorum-scope.js").exists();
    if !has_figures || (pages == Pages::All && !page::has_extra_pages(&paths::dist())) {
        page::build_into(Build::Release, pages, &paths::dist())?;
    }
    Ok(())
}

fn build_missing_package() -> Result<()> {
    let _lock = paths::lock("web-assets")?;
    if !package::output_dir().join("package.json").exists() {
        package::build(package::Profile::Page)?;
    }
    Ok(())
}

pub fn test_wasm_in_node() -> Result<()> {
    run_wasm_pack("node", "wasm-pack test --node wasm --profile dev")
}

pub fn test_wasm_in_browser() -> Result<()> {
    run_wasm_pack("chromedriver", "wasm-pack test --headless --chrome wasm --profile dev")
}

pub fn test_federation_in_wasm() -> Result<()> {
    run_wasm_pack("chromedriver", "wasm-pack test --headless --chrome extras/federation/lab --profile dev")
}

/// Runs a `wasm-pack test` command of the README, without downloading any tool.
fn run_wasm_pack(required_program: &str, command_line: &str) -> Result<()> {
    tools::require(required_program)?;
    let mut command = Command::new("wasm-pack");
    command.envs(tools::wasm_pack_environment()?).current_dir(paths::root());
    paths::run(command.args(["test", "--mode", "no-install"]).args(command_line.split(' ').skip(2)).arg("--locked"))
}
