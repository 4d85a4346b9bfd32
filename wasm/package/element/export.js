// Exports a run as a file. The engine renders SVG; the browser rasterises and encodes it.

import { make } from "./dom.js";
import { listOf, milliseconds } from "./options.js";
import { inSlices, nextTask } from "./slices.js";
import { STRINGS } from "./strings.js";

/** @import { Format } from "./api.js" */
/** @import { ExportSettings, Figure, FrameOptions } from "./types.js" */

/** @typedef {ExportSettings & { at: number, from: number, to: number, style: FrameOptions }} ExportJob */

const PIXEL_RATIO = 2;
const VIDEO_TYPES = ["video/mp4;codecs=avc1", "video/webm;codecs=vp9", "video/webm", "video/mp4"];
const VIDEO_FRAME_MS = 1000 / 30;
/** Two minutes at 30 fps. Limited because the recorder buffers the whole video in memory. */
const VIDEO_FRAMES_MAX = 3600;

/** @param {string} svg */
const svgFile = (svg) => new Blob([svg], { type: "image/svg+xml" });

/** @type {Record<Format, (figure: Figure, job: ExportJob, signal: AbortSignal) => Blob | Promise<Blob | null>>} */
const FORMATS = {
  svg: (figure, { at, style }) => svgFile(figure.frame(at, style)),
  lanes: (figure, { from, to, style }) => svgFile(figure.frame(to, { ...style, panels: "lanes", from, to })),
  async png(figure, { at, style }) {
    const canvas = await paint(figure.frame(at, style));
    return new Promise((resolve) => canvas.toBlob(resolve));
  },
  async animation(figure, { from, to, style }, signal) {
    return svgFile(await inSlices(signal, () => figure.animation(from, to, style)));
  },
  video: recordVideo,
  toml: (figure) => new Blob([figure.toml()], { type: "application/toml" }),
};

/**
 * Resolves to a Blob. api.d.ts describes the formats and the options.
 * @param {Figure} figure
 * @param {Format} format
 * @param {ExportSettings} options
 * @param {AbortSignal} removed
 */
export async function exportFigure(figure, format, options, removed) {
  if (!Object.hasOwn(FORMATS, format)) throw new Error(STRINGS.noFormat(format, Object.keys(FORMATS)));
  const signal = AbortSignal.any([removed, options.signal ?? removed]);
  const { width = 720, height, panels, theme } = options;
  const style = { width, height, panels: listOf(String(panels)).join(" "), theme };
  const { end } = figure.info();
  const [at, from, to] = [options.at, options.from, options.to].map((time) => Math.min(milliseconds(time), end));
  const isRange = ["lanes", "animation", "video"].includes(format);
  if (isRange && from >= to) throw new Error(STRINGS.emptyRange);
  await inSlices(signal, () => figure.prepare(isRange ? to : at));
  return FORMATS[format](figure, { ...options, at, from, to, style }, signal);
}

/**
 * Draws an SVG on `canvas`, or on a new canvas sized to fit it.
 * @param {string} svg
 * @param {HTMLCanvasElement} [canvas]
 */
async function paint(svg, canvas) {
  const image = make("img", { src: `data:image/svg+xml,${encodeURIComponent(svg)}` });
  await image.decode();
  canvas ??= make("canvas", { width: image.width * PIXEL_RATIO, height: image.height * PIXEL_RATIO });
  /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d")).drawImage(image, 0, 0, canvas.width, canvas.height);
  return canvas;
}

/**
 * Records a video. MediaRecorder timestamps frames with the wall clock, so recording happens in real time.
 * @param {Figure} figure
 * @param {ExportJob} job
 * @param {AbortSignal} signal
 */
async function recordVideo(figure, { from, to, style, speed, onProgress }, signal) {
  const mimeType = VIDEO_TYPES.find((type) => globalThis.MediaRecorder?.isTypeSupported(type));
  if (!mimeType) throw new Error(STRINGS.noVideo);
  const times = [from];
  await inSlices(signal, () => {
    times.push(Math.min(figure.advance(/** @type {number} */ (times.at(-1)), VIDEO_FRAME_MS * speed, false), to));
    if (times.length > VIDEO_FRAMES_MAX) throw new Error(STRINGS.longVideo);
    return /** @type {number} */ (times.at(-1)) >= to;
  });
  const canvas = await paint(figure.frame(from, style));
  const recorder = new MediaRecorder(canvas.captureStream(), { mimeType, videoBitsPerSecond: 4e6 });
  /** @type {Promise<Blob>} */
  const recorded = new Promise((resolve) => (recorder.ondataavailable = ({ data }) => resolve(data)));
  /** @param {number} time */
  const show = (time) =>
    Promise.all([paint(figure.frame(time, { ...style, playing: true }), canvas), nextTask(signal, VIDEO_FRAME_MS)]);
  // Hold the last frame for a second, because the encoder drops unfinished frames when it stops.
  times.push(...Array(30).fill(to));
  recorder.start();
  try {
    for (const [index, time] of times.entries()) {
      await show(time);
      onProgress?.((index + 1) / times.length);
    }
  } finally {
    recorder.stop();
    for (const track of recorder.stream.getTracks()) track.stop();
  }
  const video = await recorded;
  if (!video.size) throw new Error(STRINGS.noVideo);
  return video;
}
