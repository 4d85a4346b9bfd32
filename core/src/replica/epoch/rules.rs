//! The rules of epoch changes that the laboratory can switch off.

crate::rules::rules! {
    /// Only what the operator has signed changes who votes.
    92 EpochChangeByOperatorOnly = "epoch.change-by-operator-only", Safety;
    /// Nothing is executed behind the change that ends an epoch: what is ordered there is void.
    93 EpochEndsAtChange = "epoch.ends-at-change", Safety;
    /// The next epoch begins with a state and voters that a quorum of the old voters has signed.
    94 EpochLinkOfQuorum = "epoch.link-of-quorum", Safety;
}
