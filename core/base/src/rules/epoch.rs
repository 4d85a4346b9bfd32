//! Epoch change rules that the simulator can disable.

super::rules! {
    /// Only a membership change signed by the operator takes effect.
    92 EpochChangeByOperatorOnly = "epoch.change-by-operator-only", Safety;
    /// Nothing that is ordered after the membership change that ends an epoch is executed in that epoch.
    93 EpochEndsAtChange = "epoch.ends-at-change", Safety;
    /// A quorum of the old voters must sign the initial state and the voters of the next epoch.
    94 EpochLinkOfQuorum = "epoch.link-of-quorum", Safety;
}
