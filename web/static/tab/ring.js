// Draws the cluster as this tab knows it: the voters in the projector's order, and the tab among them or, if it does not
// vote, in their middle. A tab does not know which of the others are running.

/** The radii of the ring, and of another node, in the units of the drawing. */
const [WIDE, HIGH, NODE] = [132, 88, 24];
/** Longer names are cut off, in characters. */
const NAME = 11;

let drawn;

function shape(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

const shortened = ([...letters]) => (letters.length > NAME ? [...letters.slice(0, NAME - 1), "…"] : letters).join("");

export function showRing({ node, voters = [], leader = null, names = [], cut = [], firstTab = 0 }) {
  const inputs = JSON.stringify([node, voters, leader, names, cut]);
  if (inputs === drawn) return;
  drawn = inputs;

  const position = (id) => {
    const angle = (2 * Math.PI * voters.indexOf(id)) / voters.length;
    return voters.includes(id) ? [WIDE * Math.sin(angle), -HIGH * Math.cos(angle)] : [0, 0];
  };
  const nameOf = (id) => names.find(([named]) => named === id)?.[1] ?? (id < firstTab ? "native" : "tab");
  const cutLink = (id) => {
    const [from, to] = [position(node), position(id)];
    const middle = from.map((start, axis) => start + 0.55 * (to[axis] - start));
    return shape("g", {}, shape("path", { class: "link cut", d: `M${from}L${to}` }), shape("path", { class: "cross", d: `M${middle}m-5-5l10 10m0-10l-10 10` }));
  };
  const peer = (id) => {
    const body = shape("circle", { r: NODE });
    const crown = id === leader ? [shape("path", { d: "M-6-8l-1-7 4 3 3-5 3 5 4-3-1 7z" })] : [];
    const name = shape("text", { class: "name", y: position(id)[1] < -1 ? -NODE - 6 : NODE + 16 }, shortened(nameOf(id)));
    return shape("g", { class: id === leader ? "peer leads" : "peer", transform: `translate(${position(id)})` }, body, ...crown, shape("text", { y: 7 }, `n${id}`), name);
  };
  const others = voters.filter((id) => id !== node);
  document.getElementById("peers").replaceChildren(...others.filter((id) => cut.includes(id)).map(cutLink), ...others.map(peer));
  document.getElementById("you").setAttribute("transform", `translate(${position(node)}) scale(${voters.length > 0 ? 0.74 : 1.5})`);
  document.getElementById("ring").setAttribute("aria-label", ["The cluster: you", ...others.map((id) => `n${id} (${nameOf(id)})`)].join(", "));
}
