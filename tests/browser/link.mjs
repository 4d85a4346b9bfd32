// Reads share links of version 1. `lab/sim/src/scenario/share.rs` defines the format: deflated postcard data.

import { inflateRawSync } from "node:zlib";

/** Returns the `scenario` as TOML, the cursor in `seconds` and its `position` in records. Other URLs give `{}`. */
export function decodeLink(url) {
  const [, encoded] = /#v1\.([\w-]+)/.exec(url) ?? [];
  if (!encoded) return {};
  const bytes = inflateRawSync(Buffer.from(encoded, "base64url"));
  let offset = 0;
  const integer = () => {
    const byte = bytes[offset++];
    return byte >= 128 ? byte - 128 + 128 * integer() : byte;
  };
  const optional = () => (integer() === 1 ? integer() : undefined);
  const string = () => {
    const length = integer();
    offset += length;
    return bytes.toString("utf8", offset - length, offset);
  };
  return {
    scenario: string(),
    engine: string(),
    seconds: integer() / 1e6,
    layout: string(),
    branch: integer(),
    digest: optional(),
    checksum: integer(),
    position: optional(),
  };
}
