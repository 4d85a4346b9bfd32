//! The rule that protects log time, which the laboratory can switch off.

super::rules! {
    "Clocks" {
        /// Log time advances only as far as the wall clocks of a majority confirm.
        108 MajorityConfirmsTime = "clock.majority-confirms", Safety;
    }
}
