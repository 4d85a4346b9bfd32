//! Opens logs, traces, histories and counterexamples of other systems as stories.
