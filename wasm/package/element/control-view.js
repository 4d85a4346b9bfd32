// The slider or switch of a figure with a control. Both are native inputs, which handle keys, touch and screen readers.

import { make } from "./dom.js";

/** @import { Control } from "./types.js" */

export class ControlView {
  element;
  #control;
  /** The value that the figure shows. */
  #selected;
  #select;
  /** @type {HTMLInputElement[]} */
  #inputs = [];
  /** @type {HTMLElement[]} */
  #ticks = [];
  /**
   * The position that the user chose and the player has not reached yet.
   * @type {number | undefined}
   */
  #wanted;

  /**
   * `select` runs the scenario for a value, and resolves when the figure shows it.
   * @param {Control} control
   * @param {(value: string) => Promise<void>} select
   */
  constructor(control, select) {
    const { kind, label, values } = control;
    this.#control = control;
    this.#selected = control.selected;
    this.#select = select;
    const widget = kind === "slider" ? this.#slider(values) : this.#switch(values);
    this.element = make("div", { id: "control", part: "control" }, make("span", { id: "label" }, label), widget);
    this.show();
  }

  /** Shows the value `selected`, unless the user has already moved on to another. */
  show(selected = this.#selected) {
    const { kind, values } = this.#control;
    this.#selected = selected;
    const position = this.#wanted ?? values.indexOf(selected);
    if (kind === "switch") {
      this.#inputs[position].checked = true;
      return;
    }
    Object.assign(this.#inputs[0], { value: position, ariaValueText: values[position] });
    for (const [index, tick] of this.#ticks.entries()) tick.classList.toggle("selected", index === position);
  }

  /** @param {string[]} values */
  #slider(values) {
    const input = make("input", { type: "range", max: values.length - 1, "aria-labelledby": "label" });
    input.oninput = () => this.#choose(Number(input.value));
    this.#inputs = [input];
    this.#ticks = values.map((value) => make("span", {}, value));
    const scale = make("div", { id: "scale", "aria-hidden": "true" }, ...this.#ticks);
    const widget = make("div", { id: "range" }, scale, input);
    widget.style.setProperty("--count", /** @type {string} */ (/** @type {unknown} */ (values.length)));
    return widget;
  }

  /** @param {string[]} values */
  #switch(values) {
    this.#inputs = values.map((_, position) => {
      const input = make("input", { type: "radio", name: "value" });
      input.onchange = () => this.#choose(position);
      return input;
    });
    const labels = values.map((value, position) => make("label", {}, this.#inputs[position], value));
    return make("div", { id: "switch", role: "radiogroup", "aria-labelledby": "label" }, ...labels);
  }

  /**
   * Runs one value at a time, and skips those that a drag passes meanwhile.
   * @param {number} position
   */
  async #choose(position) {
    const isBusy = this.#wanted !== undefined;
    this.#wanted = position;
    this.show();
    if (isBusy) return;
    let reached;
    while (reached !== this.#wanted) {
      reached = this.#wanted;
      await this.#select(this.#control.values[reached]);
    }
    this.#wanted = undefined;
    this.show();
  }
}
