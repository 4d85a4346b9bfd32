//! Summarises a cluster's state for the page that embeds it. `wasm/package/element/api.d.ts` declares the format.

use quorumscope_view::View;

/// Returns the state of the cluster in `view` as JSON.
#[must_use]
pub fn cluster_json(view: &View) -> String {
    let mut nodes = Vec::new();
    for (id, node) in &view.nodes {
        let zone = view.names.zone_index(*id).and_then(|index| view.names.zones()[index].name.as_deref());
        nodes.push(format!(
            r#"{{"id":"{id}","name":{},"zone":{},"liveness":"{}","role":"{}","term":{},"lastIndex":{},"commitIndex":{}}}"#,
            json_string(&view.names.node(*id)),
            zone.map_or_else(|| "null".into(), json_string),
            <&str>::from(node.liveness),
            <&str>::from(node.last_role()),
            node.current_term().unwrap_or_default().within_instance().0,
            node.last_index().0,
            node.known_commit().0,
        ));
    }
    let leader = view.leader().map_or_else(|| "null".into(), |id| format!("\"{id}\""));
    format!(
        r#"{{"protocol":"{}","leader":{leader},"violations":{},"nodes":[{}]}}"#,
        view.protocol_name().name(),
        view.violations.len(),
        nodes.join(","),
    )
}

/// Quotes untrusted text. A figure's engine has no JSON library, to keep it small.
fn json_string(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        if matches!(character, '"' | '\\' | '\0'..' ') {
            quoted.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            quoted.push(character);
        }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};

    use super::*;

    #[test]
    fn crashed_leader_keeps_its_role_and_term() {
        let text = r#"
            protocol = "raft"
            nodes = ['a"\b', "etcd-2", "etcd-3"]
            zones = { "Zürich" = ["n1"] }
            until = "200ms"
            step = [{ at = "1ms", timeout = "n1" }, { at = "150ms", crash = "leader" }]
        "#;
        let mut run = Run::new(&Scenario::from_toml(text).unwrap()).unwrap();
        run.run_to_end();
        let mut view = View::default();
        for record in run.take_records() {
            view.fold(&record);
        }

        let json = cluster_json(&view);
        let leader = r#""name":"a\u0022\u005cb","zone":"Zürich","liveness":"crashed","role":"leader","term":1,"#;
        assert!(json.contains(leader) && json.contains(r#""name":"etcd-2","zone":null,"#), "{json}");
        assert_eq!(cluster_json(&View::of(run.simulation())), json);
    }

    #[test]
    fn term_restarts_in_each_phase_of_hybrid() {
        let text = "protocol = 'hybrid'\nnodes = 7\nsigner = 'cheap'\nuntil = '8s'
            step = [{ at = '1s', crash = ['n1', 'n2'] }, { at = '1s', propose = { command = 'set x = 1' } }]";
        let mut run = Run::new(&Scenario::from_toml(text).unwrap()).unwrap();
        run.run_to_end();
        let json = cluster_json(&View::of(run.simulation()));
        assert!(json.contains(r#""liveness":"up","role":"leader","term":2,"#), "{json}");
    }
}
