// Drags an agent to another node with a mouse, a finger or a pen.

/** @import { Picture } from "./picture.js" */
/** @typedef {"pointermove" | "pointerup" | "lostpointercapture"} PointerEventName */

/**
 * Starts a drag if the `pointerdown` event `down` is on an agent. Calls `onDrop` with the agent's and the node's name.
 *
 * @param {Targeted<PointerEvent>} down
 * @param {Picture} picture
 * @param {(agent: string, node: string) => void} onDrop
 */
export function dragAgent(down, picture, onDrop) {
  /** @type {HTMLElement | null} */
  const chip = down.target.closest('#picture [data-role="holder"]');
  if (!chip || down.button !== 0) return;
  const ended = new AbortController();
  /** @type {(type: PointerEventName, listener: (event: PointerEvent) => void) => void} */
  const listen = (type, listener) => chip.addEventListener(type, listener, { signal: ended.signal });
  /** @type {number | undefined} */
  let target;
  /** @param {number | undefined} node */
  const aim = (node) => {
    // Without a target the index is `NaN`, which selects no element.
    picture.sites[/** @type {number} */ (target) - 1]?.classList.remove("aimed");
    target = node === Number(chip.dataset.node) ? undefined : node;
    picture.sites[/** @type {number} */ (target) - 1]?.classList.add("aimed");
  };
  chip.setPointerCapture(down.pointerId);
  listen("pointermove", ({ clientX, clientY }) => {
    const [dx, dy] = [clientX - down.clientX, clientY - down.clientY];
    if (Math.hypot(dx, dy) < 6 && !chip.classList.contains("dragged")) return;
    chip.classList.add("dragged");
    chip.style.transform = `translate(${dx}px, ${dy}px)`;
    aim(picture.nodeAt(clientX, clientY));
  });
  listen("pointerup", () => {
    if (target) onDrop(/** @type {string} */ (chip.dataset.pick), `n${target}`);
  });
  listen("lostpointercapture", () => {
    chip.classList.remove("dragged");
    chip.style.transform = "";
    aim(undefined);
    ended.abort();
  });
}
