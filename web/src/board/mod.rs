//! The board, which shows the votes or blocks that Byzantine replicas hold.

pub mod view;
