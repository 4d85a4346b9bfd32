//! The rules of epoch changes that the laboratory can switch off.

crate::rules::rules! {
    /// Only a change that the operator has signed alters the voters.
    92 EpochChangeByOperatorOnly = "epoch.change-by-operator-only", Safety;
    /// Nothing is executed after the change that ends an epoch: later entries of that epoch are void.
    93 EpochEndsAtChange = "epoch.ends-at-change", Safety;
    /// The next epoch begins with a state and voters that a quorum of the old voters has signed.
    94 EpochLinkOfQuorum = "epoch.link-of-quorum", Safety;
}
