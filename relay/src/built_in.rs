//! A `ServeDir` backend for files embedded in the binary.
//!
//! Content types, compression, range requests and cache revalidation work as they do for a directory on disk.

use std::borrow::Cow;
use std::future::{Ready, ready};
use std::io::{self, Cursor, SeekFrom};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::SystemTime;

use tokio::io::{AsyncRead, AsyncSeek, ReadBuf};
use tower_http::services::fs;

/// A file's contents and modification time.
pub type Content = (Cow<'static, [u8]>, SystemTime);

/// A set of embedded files. The function looks up a file by its relative path, such as `docs/index.html`.
#[derive(Clone, Copy, Debug)]
pub struct EmbeddedFiles(pub fn(&str) -> Option<Content>);

/// An open file.
pub struct File {
    bytes: Cursor<Cow<'static, [u8]>>,
    metadata: Metadata,
}

/// Metadata of an embedded file or directory.
#[derive(Clone, Copy)]
pub struct Metadata {
    is_dir: bool,
    len: u64,
    modified: SystemTime,
}

impl EmbeddedFiles {
    fn open_file(self, path: &Path) -> io::Result<File> {
        let Self(lookup) = self;
        let name = path.strip_prefix(".").unwrap_or(path).to_str();
        let (bytes, modified) = name.and_then(lookup).ok_or(io::ErrorKind::NotFound)?;
        let metadata = Metadata { is_dir: false, len: bytes.len() as u64, modified };
        Ok(File { bytes: Cursor::new(bytes), metadata })
    }

    fn directory_metadata(self, path: &Path) -> io::Result<Metadata> {
        let index = self.open_file(&path.join("index.html"))?;
        Ok(Metadata { is_dir: true, ..index.metadata })
    }
}

impl fs::Backend for EmbeddedFiles {
    type File = File;
    type Metadata = Metadata;
    type OpenFuture = Ready<io::Result<File>>;
    type MetadataFuture = Ready<io::Result<Metadata>>;

    fn open(&self, path: PathBuf) -> Self::OpenFuture {
        ready(self.open_file(&path))
    }

    /// A directory is considered to exist if it contains `index.html`.
    fn metadata(&self, path: PathBuf) -> Self::MetadataFuture {
        ready(match self.open_file(&path) {
            Ok(file) => Ok(file.metadata),
            Err(_) => self.directory_metadata(&path),
        })
    }
}

impl fs::File for File {
    type Metadata = Metadata;
    type MetadataFuture<'a> = Ready<io::Result<Metadata>>;

    fn metadata(&self) -> Self::MetadataFuture<'_> {
        ready(Ok(self.metadata))
    }
}

impl fs::Metadata for Metadata {
    fn is_dir(&self) -> bool {
        self.is_dir
    }

    fn modified(&self) -> io::Result<SystemTime> {
        Ok(self.modified)
    }

    fn len(&self) -> u64 {
        self.len
    }
}

impl AsyncRead for File {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_read(context, out)
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, position: SeekFrom) -> io::Result<()> {
        Pin::new(&mut self.bytes).start_seek(position)
    }

    fn poll_complete(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Pin::new(&mut self.bytes).poll_complete(context)
    }
}
