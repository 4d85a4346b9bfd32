//! Schemas of the usual kinds of command types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{MAX_NAMES, Schema};

#[derive(Serialize, Deserialize)]
struct Job {
    priority: Option<u8>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Pause,
    Resume { delay: u64 },
}

#[derive(Serialize, Deserialize)]
enum Command {
    Clear,
    Push(String, u64, Vec<Job>),
    Set { jobs: BTreeMap<u64, Option<Job>> },
    Admin(Tagged),
    Json(serde_json::Value),
}

#[test]
fn schema_lists_nested_names() {
    let mut names: Vec<_> = Schema::of::<Command>().0.into_values().collect();
    names.sort();
    let expected = "Admin Admin.type Admin.type.Pause Admin.type.Resume Clear Json Push Push.priority Set Set.jobs \
        Set.jobs.priority";
    assert_eq!(names.join(" "), expected);
}

#[test]
fn only_names_in_use_are_unknown() {
    let schema = Schema::of::<Command>();
    let uses = |command: Command, name: &str| {
        let known = schema.0.iter().filter(|(_, text)| *text != name).map(|(path, _)| *path).collect();
        schema.first_unknown(&command, &known) == Some(name)
    };
    let push = |priority| Command::Push("Clear".into(), 0, vec![Job { priority }]);
    assert!(uses(Command::Clear, "Clear"));
    assert!(uses(Command::Admin(Tagged::Pause), "Admin.type.Pause"));
    assert!(uses(push(Some(0)), "Push.priority"));
    assert!(!uses(push(None), "Push.priority"));
    assert!(!uses(push(None), "Clear"));
}

#[test]
fn recursive_type_has_bounded_schema() {
    #[derive(Serialize, Deserialize)]
    enum Filter {
        And(Box<Filter>, Box<Filter>),
        Not(Box<Filter>),
        Any(Vec<Filter>),
        All,
    }
    assert_eq!(Schema::of::<Filter>().0.len(), MAX_NAMES);
}
