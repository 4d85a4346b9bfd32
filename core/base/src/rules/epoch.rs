//! Epoch change rules that the simulator can disable.

super::rules! {
    "Epochs" {
        /// Only a request that the operator has signed changes the voters.
        92 EpochChangeByOperatorOnly = "epoch.change-by-operator-only", Safety;
        /// Nothing is executed after the change that ends an epoch.
        93 EpochEndsAtChange = "epoch.ends-at-change", Safety;
        /// The next epoch begins with a state and voters that a quorum of the old voters has signed.
        94 EpochLinkOfQuorum = "epoch.link-of-quorum", Safety;
    }
}
