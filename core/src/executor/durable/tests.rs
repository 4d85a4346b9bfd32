//! Does the durable executor keep its contract?
