// `node build.mjs PAGE OUT` writes OUT/quorum-scope.app, the app that `<quorum-scope>` runs in a frame. PAGE is a
// directory with the built laboratory. Called by `cargo xtask page` and `cargo xtask package`.

import { cpSync, readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join, sep } from "node:path";

/** A frame has no placeholder, live view, trace files or scenario editor. */
const UNUSED = /(presenter\.\w+|opening\.js|film\.js|quorumscope_traces[\w.]+|codemirror\.js|editor\.js|theme\.js)$/;

const own = (name) => new URL(name, import.meta.url);
const [page, out] = process.argv.slice(2);
const app = join(out, "quorum-scope.app");

const links = readFileSync(join(page, "index.html"), "utf8").matchAll(/<link rel="stylesheet" href="(.+?)">/g);
const sheets = [...links].map(([, path]) => join(page, path));
const filter = (path) => !UNUSED.test(path) && !sheets.includes(path);
for (const dir of ["shell", "laboratory"]) cpSync(join(page, dir), join(app, dir), { recursive: true, filter });
for (const name of ["frame.html", "frame.js"]) cpSync(own(name), join(app, name));
writeFileSync(
  join(app, "frame.css"),
  [...sheets, own("frame.css")].map((path) => readFileSync(path, "utf8")).join("\n"),
);

// `quorumscope embed` reads this list, because it cannot list the files inside its executable.
const files = readdirSync(app, { recursive: true }).filter((name) => statSync(join(app, name)).isFile());
writeFileSync(join(app, "files.txt"), files.sort().join("\n").replaceAll(sep, "/"));
