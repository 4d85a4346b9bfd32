//! Restores the committed backup of an application. `CONTRIBUTING.md` explains `BLESS`.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::machine::user::UserMachine;

use super::{Bank, Deposit};
use crate::ProtocolKind::Raft;
use crate::setup::backup::application::OpenBackup;
use crate::testing::TestCluster;

const FORMAT_CHANGED_HINT: &str = "a stored format has changed; see \"Change a stored format\" in CONTRIBUTING.md";

#[tokio::test]
async fn application_reads_its_backup() {
    let fixture_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
    let backup_path = fixture_dir.join("backup");
    let balances = BTreeMap::from([("ann".to_owned(), 900), ("bob".to_owned(), 5)]);
    let bless_scope = env::var("BLESS").ok();
    if bless_scope.as_ref().is_some_and(|scope| scope != "values") {
        let cluster = TestCluster::start(Raft, 1, Bank::default).await.unwrap();
        for (name, balance) in balances.clone() {
            cluster.node(0).propose(Deposit(name, balance)).await.unwrap();
        }
        fs::create_dir_all(&fixture_dir).unwrap();
        drop(fs::remove_file(&backup_path));
        cluster.node(0).backup(&backup_path).await.unwrap();
    }

    // A restore discards most of the agreement, which a restart on the same snapshot would need.
    let snapshot = OpenBackup::open(&backup_path).expect(FORMAT_CHANGED_HINT).snapshot;
    let mut sessions = Sessions::new(UserMachine::new(Bank::default()));
    sessions.install(&snapshot).expect(FORMAT_CHANGED_HINT);
    let values = format!("{:#?}\n", sessions.machine().agreement());
    if bless_scope.is_some() {
        fs::write(fixture_dir.join("values.txt"), &values).unwrap();
    }
    assert_eq!(values, fs::read_to_string(fixture_dir.join("values.txt")).unwrap(), "{FORMAT_CHANGED_HINT}");

    let cluster = TestCluster::restore(Raft, 1, Bank::default, &backup_path).await.expect(FORMAT_CHANGED_HINT);
    assert_eq!(cluster.node(0).read(|bank| bank.0.lock().unwrap().clone()).await, Ok(balances));
}

#[test]
fn older_backup_names_its_version() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, [&b"QSBACKUP\x07"[..], &[0; 64]].concat()).unwrap();
    let error = crate::Backup::verify(&file).unwrap_err().to_string();
    assert!(error.contains("has version 7"), "{error}");
}
