//! Which guard of log time can the laboratory switch off?

crate::rules::rules! {
    /// Log time moves only as far as the wall clocks of a majority confirm.
    108 MajorityConfirmsTime = "clock.majority-confirms", Safety;
}
