//! Agents that survive their machines.
