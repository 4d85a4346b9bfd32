//! Tests that a data directory in an unsupported format is rejected and left unchanged.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quorumscope_node::setup::keys::ClusterPlan;

use super::{TestDaemon, generate_single_node, served_plans};
use crate::{NodeError, OLDEST_FORMAT, StoreError};

pub fn fixture_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(name)
}

/// Returns all paths under `dir`, with the content of each file.
fn read_tree(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut contents = BTreeMap::new();
    for entry in dir.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            contents.extend(read_tree(&path));
        }
        contents.insert(path.clone(), fs::read(path).ok());
    }
    contents
}

pub async fn older_data_directory_is_rejected_and_unchanged<D: TestDaemon>() {
    for plan in served_plans::<D>([ClusterPlan::default(), ClusterPlan { shards: Some(2), ..ClusterPlan::default() }]) {
        let store_dir = if plan.shards.is_some() { "global" } else { "" };
        let (config, _dir) = generate_single_node::<D>(plan);
        let data_dir = config.node.data.clone();
        fs::create_dir_all(data_dir.join(store_dir)).unwrap();
        for file in fixture_path("format-1").read_dir().unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), data_dir.join(store_dir).join(file.file_name())).unwrap();
        }

        let contents_before = read_tree(&data_dir);
        let error = D::start(config).await.err();
        let Some(NodeError::Store(error)) = error else { panic!("{error:?}") };
        assert_eq!(error, StoreError::OlderFormat { found: 1, oldest: OLDEST_FORMAT });
        assert!(error.to_string().ends_with("write the data to a new cluster"));
        assert!(read_tree(&data_dir) == contents_before, "the data directory has changed");
    }
}
