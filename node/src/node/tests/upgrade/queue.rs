//! The two releases of `docs/how-to/upgrade-a-state-machine.md`. A test in the workspace checks that they agree.

use serde::{Deserialize, Serialize};

use crate::{Context, Previous, StateMachine};

pub mod v1 {
    use super::{Context, Deserialize, Serialize, StateMachine};

    #[derive(Default, Serialize, Deserialize)]
    pub struct Queue {
        pub jobs: Vec<String>,
    }

    #[derive(Serialize, Deserialize)]
    pub enum Command {
        Push { job: String },
    }

    impl StateMachine for Queue {
        type Command = Command;
        type Output = bool;

        fn apply(&mut self, Command::Push { job }: Command, _: &Context) -> bool {
            self.jobs.push(job);
            true
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Queue {
    pub jobs: Vec<String>,
    #[serde(default)]
    pub urgent: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Push {
        job: String,
        #[serde(default)]
        urgent: bool,
    },
    Cancel(String),
}

impl StateMachine for Queue {
    type Command = Command;
    type Output = bool;

    const VERSION: u32 = 2;

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::of::<v1::Queue>())
    }

    fn apply(&mut self, command: Command, context: &Context) -> bool {
        match command {
            Command::Push { job, .. } if context.version >= 2 && job.len() > 20 => return false,
            Command::Push { job, urgent: true } => self.urgent.push(job),
            Command::Push { job, urgent: false } => self.jobs.push(job),
            Command::Cancel(job) => self.jobs.retain(|other| *other != job),
        }
        true
    }
}
