//! The client session rules that the laboratory can switch off.

super::rules! {
    /// A retried command is applied once (§8; thesis §6.3).
    13 ExactlyOnce = "session.exactly-once", Safety;
    /// A session knows a retry by its number alone, not by higher numbers that came before it (thesis §6.3): pipelined
    /// commands arrive in any order.
    44 EachNumberByItself = "session.each-number-by-itself", Safety;
    /// A command is of the session whose opening it names (thesis §6.3): a copy of that opening, come late, opens
    /// another.
    45 NamedByItsOpening = "session.named-by-its-opening", Safety;
}
