//! The files that an operator handles: configuration, keys, certificates, tokens and backups.

pub mod advice;
pub mod backup;
pub mod config;
pub mod credential;
mod error;
pub mod keys;
pub mod kind;
pub mod secret;
pub mod tls;
pub mod token;
