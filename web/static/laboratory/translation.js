// Keeps the page running under a browser's translator.
//
// A translator puts `<font>` elements in the place of text nodes. Yew would go on writing to the detached nodes, and
// would fail to insert a sibling before one. So each text node goes back to its place, empty. Once Yew changes the
// element's content, the translation is outdated: it is removed, and the translator sees new text.

/**
 * The emptied text nodes of each translated element, with their texts.
 *
 * @type {WeakMap<Node, Map<Node, string | null>>}
 */
const originals = new WeakMap();

/** @param {Node} node */
const isTranslation = (node) => node.nodeName === "FONT";

/**
 * Puts back the text nodes that a translator has removed.
 *
 * @param {MutationRecord} record
 */
function keepPlace({ target, removedNodes, nextSibling }) {
  const texts = originals.get(target) ?? new Map();
  originals.set(target, texts);
  for (const node of removedNodes) {
    if (node.nodeType !== Node.TEXT_NODE || node.parentNode) continue;
    if (!texts.has(node)) texts.set(node, node.nodeValue);
    node.nodeValue = "";
    target.insertBefore(node, nextSibling?.parentNode === target ? nextSibling : null);
    observer.observe(node, { characterData: true });
  }
}

/** @param {Node | null} element */
function dropTranslation(element) {
  const texts = element && originals.get(element);
  if (!texts) return;
  originals.delete(element);
  for (const [node, text] of texts) node.nodeValue = text;
  for (const child of [...element.childNodes].filter(isTranslation)) child.remove();
}

const observer = new MutationObserver((records) => {
  const translated = new Set();
  for (const { type, target, addedNodes } of records) {
    if (type === "characterData" && target.parentNode) originals.get(target.parentNode)?.delete(target);
    for (const node of addedNodes) if (isTranslation(node)) translated.add(target);
  }
  // In reverse order, the next sibling of each removed node is in its place again.
  for (const record of records.reverse()) {
    if (translated.has(record.target)) keepPlace(record);
    else dropTranslation(record.type === "characterData" ? record.target.parentNode : record.target);
  }
  // These are the changes that this function has made.
  observer.takeRecords();
});

observer.observe(document.body, { childList: true, subtree: true });
