// Builds elements, and updates the document in place. Strings always become text, never markup.

export const byId = (id) => document.getElementById(id);

const present = (children) => children.flat(Infinity).filter(Boolean);

// Sets attributes and appends children, which are nodes, strings or arrays. Skips falsy children.
export function fill(node, attributes, ...children) {
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...present(children));
  return node;
}

export const el = (tag, ...content) => fill(document.createElement(tag), ...content);

// Returns a description list of [name, value] pairs, without those that have no value.
export function facts(...pairs) {
  return el("dl", {}, pairs.filter(([, value]) => value).map(([name, value]) =>
    el("div", { "data-key": name }, el("dt", {}, name), el("dd", {}, value))));
}

// Returns a message whose 'replog ...' commands are marked as code.
export function prose(text) {
  return text.split(/['`](replog [^'`]+)['`]/)
    .map((part, i) => (i % 2 ? el("code", {}, part) : part));
}

const keyOf = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;

function updateNode(node, fresh) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== fresh.data) node.data = fresh.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    if (name !== "open" && !fresh.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  update(node, ...fresh.childNodes);
}

// Makes the content of `parent` equal to `children`. Reuses nodes with the same tag and data-key,
// which preserves the focus, opened details, and the selection of unchanged text.
export function update(parent, ...children) {
  const unused = [...parent.childNodes];
  const nodes = present(children).map((child) => {
    const fresh = child instanceof Node ? child : new Text(child);
    const index = unused.findIndex((node) => keyOf(node) === keyOf(fresh));
    if (index < 0) return fresh;
    const [node] = unused.splice(index, 1);
    updateNode(node, fresh);
    return node;
  });
  for (const node of unused) node.remove();
  nodes.forEach((node, i) => {
    if (parent.childNodes[i] !== node) parent.insertBefore(node, parent.childNodes[i] ?? null);
  });
}
