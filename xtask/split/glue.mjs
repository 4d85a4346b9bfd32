// Instantiates wasm-bindgen's glue code repeatedly in one process. As an ES module it could hold only one instance.

/** Instantiates `module` with the glue code `source`. Returns the glue's exports, plus the instance's as `exports`. */
export function instantiate(source, module) {
  const names = [...source.matchAll(/^export (?:class|function) (\w+)/gm)].map((match) => match[1]);
  const script = source.replace(/^(import |export \{).*|^export /gm, "").replaceAll("import.meta", "({})");
  const glue = new Function(`${script}; return { initSync, ${names} }`)();
  return { ...glue, exports: glue.initSync({ module }) };
}
