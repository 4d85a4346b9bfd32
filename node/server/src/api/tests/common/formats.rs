//! Tests that a data directory in an unsupported format is rejected and left unchanged.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_server::{NodeError, OLDEST_FORMAT, StoreError};

use super::{TestDaemon, generate, served};

pub fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../node/server/fixtures").join(name)
}

/// Returns all paths under `dir`, with the content of each file.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in dir.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        found.insert(path.clone(), fs::read(path).ok());
    }
    found
}

#[tokio::test]
async fn older_data_directory_is_rejected_and_unchanged() {
    for plan in served([ClusterPlan::default(), ClusterPlan { shards: Some(2), ..ClusterPlan::default() }]) {
        let store = if plan.shards.is_some() { "global" } else { "" };
        let (config, _dir) = generate(plan);
        let data = config.node.data.clone();
        fs::create_dir_all(data.join(store)).unwrap();
        for file in fixture("format-1").read_dir().unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), data.join(store).join(file.file_name())).unwrap();
        }
        let before = tree(&data);
        let error = TestDaemon::start(config).await.err();
        let Some(NodeError::Store(error)) = error else { panic!("{error:?}") };
        assert_eq!(error, StoreError::OlderFormat { found: 1, oldest: OLDEST_FORMAT });
        assert!(error.to_string().ends_with("write the data to a new cluster"));
        assert!(tree(&data) == before, "the data directory has changed");
    }
}
