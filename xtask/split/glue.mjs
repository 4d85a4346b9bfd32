// Runs wasm-bindgen's glue any number of times in one process. As an ES module it could hold only one instance.

/**
 * Instantiates `module` with the glue whose text is `source`, and with `scope` as its global object.
 * Returns the glue's classes and functions, and the instance's `exports`.
 */
export function instantiate(source, module, scope = {}) {
  const names = [...source.matchAll(/^export (?:class|function) (\w+)/gm)].map(match => match[1]);
  const script = source.replace(/^(import |export \{).*|^export /gm, "").replaceAll("import.meta", "({})");
  // The language's own objects, such as Uint8Array, stay those of this process.
  const isHosted = name => name in scope && (!(name in globalThis) || /Event|Date|setTimeout/.test(name));
  const hosted = [...new Set(script.match(/\b[A-Z]\w+|setTimeout/g))].filter(isHosted);
  const body = `${script}; return { initSync, ${names} }`;
  const run = new Function("globalThis", "self", "window", "global", ...hosted, body);
  const glue = run(scope, scope, scope, scope, ...hosted.map(name => scope[name]));
  return { ...glue, exports: glue.initSync({ module }) };
}
