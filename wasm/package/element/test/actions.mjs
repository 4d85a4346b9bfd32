// Exercises a figure, for tests and benchmarks.

/** Runs in the page. Plays `figure` to its end, calls each of its methods, and exports it. */
export async function takeEveryAction(figure) {
  Object.assign(figure, { speed: 1000, pauseAt: "none" });
  const ended = new Promise((resolve, reject) => {
    figure.addEventListener("qs-end", resolve);
    figure.addEventListener("qs-error", ({ detail }) => reject(new Error(detail.message)));
  });
  await figure.play();
  await ended;

  await figure.reset();
  await figure.seek(figure.time + 400);
  const { leader, nodes } = await figure.cluster();
  const [first, ...others] = nodes.map(({ id }) => id);
  if (leader) await figure.propose("ключ", "<value>");
  await figure.partition([first], others);
  await figure.heal();
  const running = nodes.find(({ liveness }) => liveness === "up")?.id;
  if (running) await figure.crash(running).then(() => figure.restart(running));
  for (const format of ["svg", "png", "toml"]) await figure.export(format);
  for (const format of ["lanes", "animation"]) await figure.export(format, { from: figure.time, to: figure.time + 2 });
  await figure.export("svg", { panels: "ring timers round board log lanes" });
  await figure.reset();
}
