//! The page's allocator, which counts the bytes in use.

/// The default allocator, which takes the smallest hole that fits. With `talc`, which the other modules use, the memory of
/// a live view grew to three times its contents.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: cap::Cap<std::alloc::System> = cap::Cap::new(std::alloc::System, usize::MAX);

/// The number of bytes that are allocated now. Native builds do not count them, and return 0.
#[must_use]
pub fn allocated_bytes() -> usize {
    #[cfg(target_family = "wasm")]
    return ALLOCATOR.allocated();
    #[cfg(not(target_family = "wasm"))]
    0
}
