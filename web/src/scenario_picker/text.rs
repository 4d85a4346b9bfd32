//! Text for the scenario picker.

/// Label of the scenario picker.
pub const SCENARIO: &str = "Scenario";
/// The filter's placeholder.
pub const SEARCH: &str = "Search: figure 7, split brain, watermark …";
/// No scenario matches the filter.
pub const NOT_FOUND: &str = "Nothing matches. Try other words.";

/// Heading of the lessons in the scenario picker.
pub const LESSONS: &str = "Lessons";
/// Heading of the challenges in the scenario picker.
pub const CHALLENGES: &str = "Challenges";
/// Heading of the papers' rules in the scenario picker.
pub const PAPER_RULES: &str = "Rules in the debugger";
/// Heading of the lessons' pages in the scenario picker.
pub const QUESTIONS: &str = "Questions";
/// Heading of the results that match only a part of the query.
pub const CLOSEST_MATCHES: &str = "Closest matches";
/// Heading of the rule switches in the scenario picker.
pub const SWITCHES: &str = "Run without a rule";
/// Heading of the other pages in the scenario picker.
pub const OTHER_PAGES: &str = "Other pages";
/// Each page's URL, title and search keywords.
pub const PAGES: [(&str, &str, &str); 5] = [
    ("./#learn", "Learn: lessons with questions", "learn lessons tutorial course teach"),
    ("./#live", "Live: watch running nodes", "live running real nodes watch"),
    (
        "analysis.html",
        "Your logs: why did the leader change?",
        "your logs analysis etcd consul nomad vault mongodb ovn zookeeper ceph nats rabbitmq jepsen tlc",
    ),
    ("map.html", "Map: agents, zones and shards", "map agents federation zones regions shards migration"),
    ("docs/", "Docs: guides and reference", "docs documentation manual help reference glossary api"),
];
