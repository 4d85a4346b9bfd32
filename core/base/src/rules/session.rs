//! The client session rules that the laboratory can switch off.

super::rules! {
    "Client sessions" {
        /// A retried command is applied once.
        13 ExactlyOnce = "session.exactly-once", Safety, "Raft §8; thesis §6.3";
        /// A session detects a retry by its exact sequence number, because pipelined commands arrive in any order.
        44 EachNumberByItself = "session.each-number-by-itself", Safety, "thesis §6.3";
        /// A command identifies the request that opened its session, so a late duplicate of that request changes
        /// nothing.
        45 NamedByItsOpening = "session.named-by-its-opening", Safety, "thesis §6.3";
    }
}
