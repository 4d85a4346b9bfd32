//! *Edit logs*, which changes Raft's logs, terms and votes in place.

pub mod model;
pub mod text;
pub mod view;
