// Tests the element in React, Vue and Svelte: setting properties, receiving events, and cleanup on unmount.

import { fileURLToPath } from "node:url";
import { compile } from "svelte/compiler";
import { expect, tool } from "../../../../tests/browser/fixtures.mjs";
import { events, show, test, work } from "./pages.mjs";

const SVELTE = `<script>let nodes = $state(3);</script>
  <quorum-scope {nodes} {captions} autoplay start={0} speed={50} onqs-caption={() => (nodes = 5)}></quorum-scope>`;

/** Each application shows three nodes, and switches to five when it receives the caption event. */
const APPLICATIONS = {
  React: `import React from "react";
    import { createRoot } from "react-dom/client";
    function App() {
      const [nodes, setNodes] = React.useState(3);
      return <quorum-scope {...{ nodes, captions }} autoplay start={0} speed={50} onqs-caption={() => setNodes(5)} />;
    }
    const root = createRoot(target);
    root.render(<App />);
    window.unmount = () => root.unmount();`,
  Vue: `import { createApp, h, ref } from "vue";
    const nodes = ref(3);
    const fixed = { captions, autoplay: "", start: 0, speed: 50, onQsCaption: () => (nodes.value = 5) };
    const app = createApp(() => h("quorum-scope", { nodes: nodes.value, ...fixed }));
    app.mount(target);
    window.unmount = () => app.unmount();`,
  Svelte: `import { mount, unmount } from "svelte";
    ${compile(SVELTE, { name: "App" }).js.code}
    const app = mount(App, { target });
    window.unmount = () => unmount(app);`,
};

test("a figure works in each framework", async ({ page, visit }) => {
  await visit("");
  for (const [name, application] of Object.entries(APPLICATIONS)) {
    await test.step(`a figure works in ${name}`, async () => {
      const contents = `const captions = [{ at: 100, text: "Look." }];\n${application}`;
      const stdin = { contents, loader: "jsx", resolveDir: fileURLToPath(new URL(".", import.meta.url)) };
      const { outputFiles } = await tool("esbuild").build({ stdin, bundle: true, minify: true, write: false });
      await show(page, '<div id="target"></div>');
      await page.addScriptTag({ content: outputFiles[0].text });
      expect((await events(page, "ready", 2)).map(({ nodes }) => nodes.length)).toEqual([3, 5]);
      const figure = await page.$("quorum-scope");
      await page.evaluate(() => unmount());
      expect(await work(page)).toBe(0);
      expect(await figure.evaluate(({ state }) => state)).toBe("idle");
    });
  }
});
