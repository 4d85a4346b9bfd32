//! Qualifies general reasons with the facts of the run at hand.
//!
//! The inspector's principles and the debugger's reasons are fixed texts. They hold for any cluster size, but assume
//! that all rules are on and that at most f replicas are Byzantine. [`qualify`] says so if a run breaks either premise.

use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::rules::Rule;

use crate::View;
use crate::text::text;
use crate::view_model::byzantine_voters;

/// Returns `reason` as it applies to `view`, in a run without `rules_off`. See [`qualify_by_rules`] for `reason_rules`.
#[must_use]
pub fn qualify(reason: &str, reason_rules: &[&str], view: &View, rules_off: &[Rule]) -> String {
    let mut qualified = qualify_by_rules(reason, reason_rules, rules_off);
    if !reason.is_empty() && byzantine_voters(view).is_some_and(|byzantine| byzantine.too_many) {
        let max_faulty = ByzantineQuorum::new(&view.voters, false).max_faulty();
        qualified +=
            &text!(" In this run, more than f = {max_faulty} replicas lie, so no guarantee holds.", max_faulty);
    }
    qualified
}

/// Returns `reason` as it applies to a run without `rules_off`. `reason_rules` names the rules that the reason is
/// about. Any other rule can break it too: a node that forgets its vote in a crash votes twice.
#[must_use]
pub fn qualify_by_rules(reason: &str, reason_rules: &[&str], rules_off: &[Rule]) -> String {
    if reason.is_empty() || rules_off.is_empty() {
        return reason.into();
    }
    match rules_off.iter().find(|rule| reason_rules.contains(&rule.name())) {
        Some(rule) => text!("This run has {rule} off. With all rules on: {reason}", rule = rule.name(), reason),
        None => text!("With all rules on: {reason}", reason),
    }
}
