//! The operating system as Node presents it. The items are those of `native.rs`. A few errors are worded
//! differently, because their texts come from libuv.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use js_sys::Object;
use wasm_bindgen::prelude::*;

use crate::FileType;

#[wasm_bindgen(module = "node:fs")]
extern "C" {
    type Stats;
    #[wasm_bindgen(method, js_name = isFile)]
    fn is_file(this: &Stats) -> bool;
    #[wasm_bindgen(method, js_name = isDirectory)]
    fn is_directory(this: &Stats) -> bool;
    #[wasm_bindgen(method, getter)]
    fn mode(this: &Stats) -> u32;

    #[wasm_bindgen(catch, js_name = statSync)]
    fn stat(path: &str) -> Result<Stats, SystemError>;
    #[wasm_bindgen(catch, js_name = lstatSync)]
    fn lstat(path: &str) -> Result<Stats, SystemError>;
    #[wasm_bindgen(catch, js_name = readdirSync)]
    fn readdir(path: &str) -> Result<Vec<String>, SystemError>;
    #[wasm_bindgen(catch, js_name = mkdirSync)]
    fn mkdir(path: &str, options: &MkdirOptions) -> Result<(), SystemError>;
    #[wasm_bindgen(catch, js_name = chmodSync)]
    fn chmod(path: &str, mode: u32) -> Result<(), SystemError>;
    #[wasm_bindgen(catch, js_name = renameSync)]
    fn rename_path(from: &str, to: &str) -> Result<(), SystemError>;
    #[wasm_bindgen(catch, js_name = unlinkSync)]
    fn unlink(path: &str) -> Result<(), SystemError>;
    #[wasm_bindgen(catch, js_name = openSync)]
    fn open(path: &str, flags: &str) -> Result<i32, SystemError>;
    #[wasm_bindgen(catch, js_name = closeSync)]
    fn close(descriptor: i32) -> Result<(), SystemError>;
    #[wasm_bindgen(catch, js_name = readSync)]
    fn read(
        descriptor: i32,
        buffer: &mut [u8],
        offset: usize,
        length: usize,
        position: Option<f64>,
    ) -> Result<usize, SystemError>;
    #[wasm_bindgen(catch, js_name = writeSync)]
    fn write(descriptor: i32, bytes: &[u8]) -> Result<usize, SystemError>;
}

#[wasm_bindgen(module = "node:os")]
extern "C" {
    fn tmpdir() -> String;
}

#[wasm_bindgen(module = "node:util")]
extern "C" {
    #[wasm_bindgen(js_name = getSystemErrorMessage)]
    fn system_error_message(errno: i32) -> String;
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(extends = js_sys::Error)]
    type SystemError;
    #[wasm_bindgen(method, getter)]
    fn code(this: &SystemError) -> Option<String>;
    #[wasm_bindgen(method, getter)]
    fn errno(this: &SystemError) -> Option<i32>;

    type MkdirOptions;
    #[wasm_bindgen(method, setter)]
    fn set_recursive(this: &MkdirOptions, recursive: bool);

    #[wasm_bindgen(thread_local_v2, js_namespace = process, js_name = argv)]
    static ARGV: Vec<String>;
    #[wasm_bindgen(thread_local_v2, js_namespace = process, js_name = pid)]
    static PID: u32;
    // The streams may queue their argument, so it must not be a view of the module's memory.
    #[wasm_bindgen(js_namespace = ["process", "stdout"], js_name = write)]
    fn stdout_write(bytes: Vec<u8>);
    #[wasm_bindgen(js_namespace = ["process", "stderr"], js_name = write)]
    fn stderr_write(text: &str);
}

impl From<SystemError> for io::Error {
    fn from(error: SystemError) -> Self {
        let kind = match error.code().as_deref() {
            Some("ENOENT") => ErrorKind::NotFound,
            Some("EISDIR") => ErrorKind::IsADirectory,
            Some("EINTR") => ErrorKind::Interrupted,
            _ => ErrorKind::Other,
        };
        let Some(errno) = error.errno() else { return Self::new(kind, String::from(error.message())) };
        // Node's own message repeats the path, which the commands add.
        let mut message = system_error_message(errno);
        if let Some(initial) = message.get_mut(..1) {
            initial.make_ascii_uppercase();
        }
        Self::new(kind, format!("{message} (os error {})", -errno))
    }
}

/// An open file, like [`std::fs::File`].
#[derive(Debug)]
pub struct File {
    descriptor: i32,
    /// The position of the next read, after a seek. Node cannot move a descriptor's own position.
    read_position: Option<u64>,
}

impl File {
    /// Opens a file for reading.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::with_flags(path, "r")
    }

    /// Creates or truncates a file for writing.
    pub fn create(path: &Path) -> io::Result<Self> {
        Self::with_flags(path, "w")
    }

    fn with_flags(path: &Path, flags: &str) -> io::Result<Self> {
        Ok(Self { descriptor: open(&path.to_string_lossy(), flags)?, read_position: None })
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len();
        let count = read(self.descriptor, buffer, 0, length, self.read_position.map(|position| position as f64))?;
        if let Some(position) = &mut self.read_position {
            *position += count as u64;
        }
        Ok(count)
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(write(self.descriptor, bytes)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Only [`SeekFrom::Start`] is supported, and it affects only reads.
impl Seek for File {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let SeekFrom::Start(position) = target else { return Err(ErrorKind::Unsupported.into()) };
        self.read_position = Some(position);
        Ok(position)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // The standard library ignores this error too.
        let _ = close(self.descriptor);
    }
}

/// Returns the program's name and its arguments.
pub fn arguments() -> Vec<OsString> {
    // The first two are the paths of Node and of the script.
    ARGV.with(|argv| ["quorumscope".into()].into_iter().chain(argv.iter().skip(2).map(Into::into)).collect())
}

/// Returns the type of the file that `path` leads to, or `None` if it cannot be reached.
pub fn target_type(path: &Path) -> Option<FileType> {
    stat(&path.to_string_lossy()).ok().as_ref().map(type_of)
}

/// Like [`target_type`], but does not follow a symbolic link.
pub fn entry_type(path: &Path) -> Option<FileType> {
    lstat(&path.to_string_lossy()).ok().as_ref().map(type_of)
}

/// Returns the names of the entries of `dir`, in no particular order.
pub fn list(dir: &Path) -> io::Result<Vec<OsString>> {
    Ok(readdir(&dir.to_string_lossy())?.into_iter().map(Into::into).collect())
}

/// Creates a directory and its missing parents.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    let options: MkdirOptions = Object::new().unchecked_into();
    options.set_recursive(true);
    Ok(mkdir(&path.to_string_lossy(), &options)?)
}

/// Renames a file, and replaces `to`.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    Ok(rename_path(&from.to_string_lossy(), &to.to_string_lossy())?)
}

/// Removes a file.
pub fn remove_file(path: &Path) -> io::Result<()> {
    Ok(unlink(&path.to_string_lossy())?)
}

/// Gives `to` the permissions of `from`.
pub fn copy_permissions(from: &Path, to: &Path) -> io::Result<()> {
    const PERMISSION_BITS: u32 = 0o7777;
    let mode = stat(&from.to_string_lossy())?.mode();
    Ok(chmod(&to.to_string_lossy(), mode & PERMISSION_BITS)?)
}

/// Creates a file in `dir` for writing and reading, which disappears when it is closed.
pub fn unnamed_file(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!(".quorumscope-{}-{}", process_id(), js_sys::Math::random()));
    let file = File::with_flags(&path, "wx+")?;
    remove_file(&path)?;
    Ok(file)
}

/// Returns the system's directory for temporary files.
pub fn temp_dir() -> PathBuf {
    tmpdir().into()
}

/// Returns the ID of this process.
pub fn process_id() -> u32 {
    PID.with(|id| *id)
}

/// Writes to standard output. Node reports an error later, to `wasm/package/cli.js`.
pub fn write_stdout(bytes: &[u8]) -> io::Result<()> {
    stdout_write(bytes.to_vec());
    Ok(())
}

/// Writes a line to standard error.
pub fn print_error(line: &str) {
    stderr_write(&format!("{line}\n"));
}

/// Prints the help or the version that clap has returned as an error.
pub fn print_help(help: &clap::Error) {
    let text = help.to_string();
    if help.use_stderr() { stderr_write(&text) } else { stdout_write(text.into_bytes()) }
}

fn type_of(stats: &Stats) -> FileType {
    if stats.is_file() {
        FileType::File
    } else if stats.is_directory() {
        FileType::Directory
    } else {
        FileType::Other
    }
}
