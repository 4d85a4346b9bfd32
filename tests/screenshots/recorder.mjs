// Records a page as an animated GIF. The page's clock stands still between frames, so a slow machine loses none.
//
// GitHub gives a GIF a pause button, and does not start it for a reader who prefers reduced motion.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "../browser/fixtures.mjs";

/** Five animation frames of Playwright's clock. A GIF counts time in steps of 10 ms. */
const FRAME_MS = 80;
/** The longest time on the page's clock that a scene may take. */
const MAX_SCENE_MS = 20_000;
/** One palette serves all frames. Without dithering, a frame stores only the pixels that have changed. */
const FILTERS = "split[all][each];[all]palettegen=max_colors=128[palette];[each][palette]paletteuse=dither=none";

export class Recorder {
  #page;
  #dir;
  #frameCount = 0;

  /** Stops the clock of later visits. The frames are kept in the directory `dir`. */
  static async create(page, dir) {
    if (spawnSync("ffmpeg", ["-version"]).status !== 0) throw new Error("install ffmpeg to encode the animation");
    mkdirSync(dir, { recursive: true });
    await page.clock.pauseAt(0);
    return new Recorder(page, dir);
  }

  constructor(page, dir) {
    this.#page = page;
    this.#dir = dir;
  }

  /** Waits for the page to show `locator`. Its timers run meanwhile, but hardly any time passes. */
  async waitFor(locator) {
    await expect(async () => {
      await this.#page.clock.runFor(1);
      expect(await locator.count()).toBeGreaterThan(0);
    }).toPass();
  }

  /** Records the page until `locator` matches an element. */
  async recordUntil(locator) {
    for (let elapsedMs = 0; elapsedMs < MAX_SCENE_MS; elapsedMs += FRAME_MS) {
      if (await locator.count()) return;
      await this.record(FRAME_MS);
    }
    throw new Error(`${locator} does not appear within ${MAX_SCENE_MS} ms of playback`);
  }

  /** Records the page while it plays for `durationMs`. */
  async record(durationMs) {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += FRAME_MS) {
      await this.#page.clock.runFor(FRAME_MS);
      await this.hold(FRAME_MS);
    }
  }

  /** Shows the present picture for `durationMs`, so that there is time to read it. */
  async hold(durationMs) {
    const picture = await this.#page.screenshot({ animations: "disabled" });
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += FRAME_MS) {
      writeFileSync(join(this.#dir, `${this.#frameCount++}.png`), picture);
    }
  }

  /** Writes the recording to `path`. It repeats for ever. */
  save(path) {
    const input = ["-framerate", String(1000 / FRAME_MS), "-i", join(this.#dir, "%d.png")];
    execFileSync("ffmpeg", ["-loglevel", "error", "-y", ...input, "-filter_complex", FILTERS, path]);
  }
}
