//! Detects import cycles and layering violations between top-level modules.
//!
//! The check reads the `crate::` and `super::` paths of production code. It relies on rustfmt's layout to skip items
//! under `#[cfg(test)]`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

/// The modules of `lab` that must not be part of a cycle. In `core`, `core/base` and `core/machine`, this applies to
/// all modules.
const LAB_LAYERS: [&str; 5] = ["check", "presentation", "scenario", "sim", "trace"];

/// The top-level modules of the node. Each may import only those before it.
const NODE_LAYERS: [&str; 6] = ["os", "storage", "setup", "net", "runtime", "node"];

/// For each pair of importer and imported module, one file that shows the import.
type Imports = BTreeMap<(String, String), String>;

/// Returns one message for each import that is part of a cycle or violates the layer order of `node`.
pub fn find_violations(root: &Path) -> io::Result<Vec<String>> {
    let imports_in = |dir: &str| -> io::Result<Imports> {
        let mut imports = Imports::new();
        collect_imports(root, dir, &mut imports)?;
        Ok(imports)
    };
    let base = imports_in("core/base/src")?;
    let machine = imports_in("core/machine/src")?;
    let core = imports_in("core/src")?;
    let mut lab = imports_in("lab/sim/src")?;
    let mut node = imports_in("node/src")?;
    // The crate root is above all layers.
    node.retain(|(from, _), _| from != "lib");
    lab.retain(|(from, _), _| LAB_LAYERS.contains(&from.as_str()));
    Ok([
        cyclic_imports(&base),
        cyclic_imports(&machine),
        cyclic_imports(&core),
        cyclic_imports(&lab),
        layer_violations(&node, &NODE_LAYERS),
    ]
    .concat())
}

fn collect_imports(root: &Path, path: &str, imports: &mut Imports) -> io::Result<()> {
    if root.join(path).is_dir() {
        for entry in fs::read_dir(root.join(path))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let stem = name.trim_end_matches(".rs");
            if !stem.ends_with("tests") && stem != "testing" {
                collect_imports(root, &format!("{path}/{name}"), imports)?;
            }
        }
    } else if let Some(stem) = path.strip_suffix(".rs") {
        let module: Vec<_> =
            stem.split('/').skip_while(|name| *name != "src").skip(1).filter(|name| *name != "mod").collect();
        for to in imported_names(&fs::read_to_string(root.join(path))?, module.len()) {
            imports.insert((module[0].to_owned(), to), path.to_owned());
        }
    }
    Ok(())
}

/// The source without comment lines and test items.
fn production_code(source: &str) -> String {
    let mut code = String::new();
    let mut lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    while let Some(line) = lines.next() {
        if let Some(indent) = line.strip_suffix("#[cfg(test)]") {
            let ends_item = |rest: &str| !rest.starts_with(' ') && rest.ends_with([';', '}', ',']);
            lines.find(|line| line.strip_prefix(indent).is_some_and(ends_item));
        } else {
            code.extend([line, "\n"]);
        }
    }
    code
}

/// Returns the top-level names imported by a module that is `depth` levels below the crate root.
fn imported_names(source: &str, depth: usize) -> BTreeSet<String> {
    let code = production_code(source).replace(&"super::".repeat(depth), "crate::");
    let leading_identifier = |path: &str| {
        path.trim_start().chars().take_while(|character| character.is_alphanumeric() || *character == '_').collect()
    };
    let mut names = BTreeSet::new();
    for path in code.split("crate::").skip(1) {
        names.insert(leading_identifier(path));

        // In `crate::{a::{y, z}, b}`, each name directly inside the outer braces is an import too.
        let mut brace_depth = 0;
        for (offset, character) in path.char_indices() {
            match character {
                '{' => brace_depth += 1,
                '}' => brace_depth -= 1,
                _ => {}
            }
            if brace_depth == 0 {
                break;
            }
            if brace_depth == 1 && matches!(character, '{' | ',') {
                names.insert(leading_identifier(&path[offset + 1..]));
            }
        }
    }
    names.remove("");
    names
}

fn cyclic_imports(imports: &Imports) -> Vec<String> {
    let cyclic = imports.iter().filter(|((from, to), _)| from != to && depends_on(imports, to, from));
    cyclic.map(|((from, to), file)| format!("{file} imports `{to}`, which depends on `{from}`")).collect()
}

/// Reports imports of higher layers. Names outside `layers` count too, because a root re-export could hide any import.
fn layer_violations(imports: &Imports, layers: &[&str]) -> Vec<String> {
    let layer_index = |name: &str| layers.iter().position(|layer| *layer == name);
    let upward =
        imports.iter().filter(|((from, to), _)| layer_index(to).is_none() || layer_index(to) > layer_index(from));
    upward.map(|((from, to), file)| format!("{file} imports `{to}`, which is not in a layer below `{from}`")).collect()
}

fn depends_on(imports: &Imports, start: &str, goal: &str) -> bool {
    let mut visited = BTreeSet::new();
    let mut stack = vec![start];
    while let Some(module) = stack.pop() {
        if visited.insert(module) {
            stack.extend(imports.keys().filter(|(from, _)| from == module).map(|(_, to)| to.as_str()));
        }
    }
    visited.contains(goal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn import_scan_skips_comments_and_tests() {
        let source = "//! crate::x\nuse crate::{a::{y, z}, b};\n#[cfg(test)]\nmod tests {\n    use crate::t;\n}\n\
                      use super::sibling;\nuse super::super::c;\nfn f() { crate::d::g(1, h) }";
        assert_eq!(Vec::from_iter(imported_names(source, 2)), ["a", "b", "c", "d"]);
    }

    #[test]
    fn cycle_check_reports_only_cyclic_imports() {
        let count_violations = |pairs: &[(&str, &str)]| {
            cyclic_imports(&pairs.iter().map(|&(from, to)| ((from.into(), to.into()), String::new())).collect()).len()
        };
        assert_eq!(count_violations(&[("a", "a"), ("a", "b"), ("b", "c"), ("a", "c")]), 0);
        assert_eq!(count_violations(&[("a", "b"), ("b", "c"), ("c", "a"), ("d", "a")]), 3);
    }

    #[test]
    fn layer_check_rejects_upward_imports() {
        let count_violations = |(from, to): (&str, &str)| {
            layer_violations(&[((from.into(), to.into()), String::new())].into(), &["a", "b"]).len()
        };
        assert_eq!(
            [("b", "a"), ("b", "b"), ("a", "b"), ("b", "Root"), ("new", "a")].map(count_violations),
            [0, 0, 1, 1, 1]
        );
    }
}
