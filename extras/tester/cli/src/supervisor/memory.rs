//! Reads and writes the memory of a stopped thread. A bad address gives an error, as it would in the kernel.

use std::io::{IoSlice, IoSliceMut};

use nix::errno::Errno;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

/// The address space of a thread.
#[derive(Clone, Copy)]
pub struct Memory(pub Pid);

const NS_PER_SECOND: u64 = 1_000_000_000;

impl Memory {
    pub fn read<const N: usize>(self, address: u64) -> nix::Result<[u8; N]> {
        let mut bytes = [0; N];
        let remote = [RemoteIoVec { base: address as usize, len: N }];
        let length = process_vm_readv(self.0, &mut [IoSliceMut::new(&mut bytes)], &remote)?;
        if length == N { Ok(bytes) } else { Err(Errno::EFAULT) }
    }

    pub fn write(self, address: u64, bytes: &[u8]) -> nix::Result<()> {
        let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
        process_vm_writev(self.0, &[IoSlice::new(bytes)], &remote).map(drop)
    }

    pub fn read_word(self, address: u64) -> nix::Result<u64> {
        self.read(address).map(u64::from_ne_bytes)
    }

    /// Reads a `timespec` or a `timeval` as nanoseconds. `unit_ns` is the unit of its second field.
    pub fn read_time_ns(self, address: u64, unit_ns: u64) -> nix::Result<u64> {
        let seconds = self.read_word(address)?;
        let fraction = self.read_word(address.wrapping_add(8))?;
        Ok(seconds.saturating_mul(NS_PER_SECOND).saturating_add(fraction.saturating_mul(unit_ns)))
    }

    /// Writes a `timespec` or a `timeval`.
    pub fn write_time(self, address: u64, time_ns: u64, unit_ns: u64) -> nix::Result<()> {
        let fields = [time_ns / NS_PER_SECOND, time_ns % NS_PER_SECOND / unit_ns];
        self.write(address, fields.map(u64::to_ne_bytes).as_flattened())
    }
}
