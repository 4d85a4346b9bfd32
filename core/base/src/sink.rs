//! Serializes values piece by piece, for snapshots and digests.

use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// A callback that consumes bytes in chunks.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8]);

/// Serializes `value` to `out`.
pub fn put(out: Sink<'_>, value: &impl Serialize) {
    postcard::serialize_with_flavor(value, SinkFlavor(out)).expect("all sequences in a state have a known length");
}

/// A postcard output that passes all bytes to a sink.
struct SinkFlavor<'a>(Sink<'a>);

impl Flavor for SinkFlavor<'_> {
    type Output = ();

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        (self.0)(bytes);
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
