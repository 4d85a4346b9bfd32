//! The rule that protects log time, which the laboratory can switch off.

super::rules! {
    /// Log time moves only as far as the wall clocks of a majority confirm.
    108 MajorityConfirmsTime = "clock.majority-confirms", Safety;
}
