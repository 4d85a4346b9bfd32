//! Grows the wasm memory in a few large steps during long runs.
//!
//! The allocator grows the memory page by page, and Node may run a full garbage collection each time. Allocating a
//! large block and freeing it immediately leaves that memory with the allocator.

use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The size of the memory after the last reservation. Short runs stay below the first value and reserve nothing.
static RESERVED_BYTES: AtomicUsize = AtomicUsize::new(4 << 20);

/// The maximum size of one reservation, which limits unused memory.
const STEP_BYTES_MAX: usize = 128 << 20;

/// Reserves another 50 % of the current memory size once the last reservation is used up.
pub fn reserve() {
    if memory_size_bytes() <= RESERVED_BYTES.load(Ordering::Relaxed) {
        return;
    }
    let mut block = Vec::<u8>::new();
    // If the allocation fails, the memory continues to grow page by page.
    let _rejected = block.try_reserve_exact((memory_size_bytes() / 2).min(STEP_BYTES_MAX));
    drop(black_box(block));
    RESERVED_BYTES.store(memory_size_bytes(), Ordering::Relaxed);
}

#[cfg(target_arch = "wasm32")]
fn memory_size_bytes() -> usize {
    const PAGE_BYTES: usize = 1 << 16;
    core::arch::wasm32::memory_size(0).saturating_mul(PAGE_BYTES)
}

#[cfg(not(target_arch = "wasm32"))]
fn memory_size_bytes() -> usize {
    0
}
