//! Reads the files in which native nodes keep their symptoms.

use quorumscope_core::record::{Symptom, SymptomFileHeader, SymptomLog};
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::MAX_MEMBERS;

/// The largest file that is read. A node writes less than a tenth of that.
pub const MAX_FILE_BYTES: u64 = 4 << 20;

/// The contents of the files of one cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterSymptoms {
    /// The cluster's ID. `None` before the first file.
    pub cluster: Option<u64>,
    /// The cluster's name.
    pub name: String,
    /// The protocol's name.
    pub protocol: String,
    /// The voters according to the first file.
    pub voters: Vec<NodeId>,
    /// These voters and the nodes of all files, sorted.
    pub nodes: Vec<NodeId>,
    /// The nodes whose files were read.
    pub reporters: Vec<NodeId>,
    /// The symptoms of all files.
    pub log: SymptomLog,
    /// The number of lines that were skipped, because they were cut off or damaged.
    pub damaged_lines: u64,
}

/// Why a file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SymptomFileError {
    /// The first line is no header.
    #[error("it has no header; use the file `nN.qs-symptoms` from a node's data directory")]
    NoHeader,
    /// The format's version is not supported.
    #[error("it has version {0}, but this program reads version {v}; use the release of the node", v = SymptomFileHeader::VERSION)]
    Version(u32),
    /// An earlier file has another cluster ID.
    #[error("it belongs to another cluster than the other files; open one cluster at a time")]
    OtherCluster,
}

impl ClusterSymptoms {
    /// Adds the contents of one node's file.
    ///
    /// # Errors
    /// Fails if the header is unusable, and then changes nothing.
    pub fn add_file(&mut self, bytes: &[u8]) -> Result<(), SymptomFileError> {
        let mut lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let header: SymptomFileHeader =
            serde_json::from_slice(lines.next().unwrap_or_default()).map_err(|_| SymptomFileError::NoHeader)?;
        if header.quorumscope_symptoms != SymptomFileHeader::VERSION {
            return Err(SymptomFileError::Version(header.quorumscope_symptoms));
        }
        match self.cluster {
            Some(cluster) if cluster != header.cluster => return Err(SymptomFileError::OtherCluster),
            Some(_) => {}
            None => {
                self.cluster = Some(header.cluster);
                self.name = header.name;
                self.protocol = header.protocol;
                self.voters = header.voters.into_iter().take(MAX_MEMBERS).collect();
                self.nodes.clone_from(&self.voters);
            }
        }
        self.reporters.push(header.node);
        self.nodes.push(header.node);
        self.nodes.sort_unstable();
        self.nodes.dedup();
        for line in lines {
            match serde_json::from_slice::<Symptom>(line) {
                Ok(symptom) if symptom.node == header.node => _ = self.log.insert(symptom),
                Ok(_) | Err(_) => self.damaged_lines += 1,
            }
        }
        Ok(())
    }

    /// Says what the files lack, if anything.
    #[must_use]
    pub fn caveats(&self) -> Vec<String> {
        let missing = self.nodes.iter().filter(|node| !self.reporters.contains(node));
        let missing: Vec<String> = missing.map(NodeId::to_string).collect();
        let mut caveats = Vec::new();
        if !missing.is_empty() {
            caveats.push(format!("Without the symptoms of {}, some causes may be missing.", missing.join(", ")));
        }
        if self.damaged_lines > 0 {
            caveats.push(format!("Damaged lines were skipped: {}.", self.damaged_lines));
        }
        caveats
    }
}
