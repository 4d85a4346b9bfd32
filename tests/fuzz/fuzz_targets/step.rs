//! Fuzzes a Raft node with arbitrary inputs. The node may halt, but must not panic or corrupt its log.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    quorumscope_tests::fuzz::fuzz_node(bytes);
});
