//! Keeps the linker's relocations, which `xtask/split` needs to divide the engine's data.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_FAMILY").is_ok_and(|family| family == "wasm") {
        println!("cargo::rustc-link-arg-bin=quorumscope_engine=--emit-relocs");
    }
}
