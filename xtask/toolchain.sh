# Sourced by ./run and ./test. Calls rustup only if a part of the toolchain in rust-toolchain.toml is missing, so that
# both scripts work offline.

has_toolchain() (
    export RUSTUP_AUTO_INSTALL=0
    channel=$(sed -n 's/^channel = "\(.*\)"$/\1/p' rust-toolchain.toml)
    rustc --version | grep -qF "rustc $channel " &&
        [ -d "$(rustc --print target-libdir --target wasm32-unknown-unknown)" ] &&
        cargo fmt --version &&
        cargo clippy --version
)

if ! has_toolchain >/dev/null 2>&1; then
    command -v rustup >/dev/null || {
        echo "error: rustup is missing; install Rust from https://rustup.rs and run this again" >&2
        exit 3
    }
    echo "Installing the Rust toolchain" >&2
    rustup toolchain install --no-self-update
fi
