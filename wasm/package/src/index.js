// Default entry point. The wasm module is embedded, so bundlers need not copy a file and runtimes need not read one.
import packed from "./packed.js";
import { start } from "./start.js";

export { Simulation } from "./start.js";

async function unpack() {
  const text = atob(packed);
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index);
  // jsdom has no `Blob.stream`.
  const { readable, writable } = new DecompressionStream("gzip");
  const writer = writable.getWriter();
  const [module] = await Promise.all([new Response(readable).arrayBuffer(), writer.write(bytes), writer.close()]);
  return module;
}

export const init = () => start(unpack);
export default init;
