//! Checks that scenarios with extreme numbers have their native outcomes. `../extremes/main.rs` describes the cases.

#[path = "../extremes/case.rs"]
mod case;

use wasm_bindgen_test::wasm_bindgen_test;

#[wasm_bindgen_test]
fn extreme_values_match_golden_outcomes() {
    for (case, expected) in case::golden_cases() {
        assert_eq!(case.outcome(), expected, "{case}");
    }
}
