//! Fuzzes the decoders: arbitrary bytes must yield a frame, a message, a configuration or an error.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorumscope_tests::fuzz::fuzz_decoders(bytes));
