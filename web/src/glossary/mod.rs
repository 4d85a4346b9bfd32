//! Tooltips for glossary terms. The definitions are in `quorumscope_figure::glossary`.

pub mod view;
