// Builds and updates elements. Strings always become text nodes: nothing in the console parses HTML.

/** @typedef {Node | string | number | null | undefined | false | Children} Child */
/** @typedef {Child[]} Children */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes */

const HANDLERS = ["onclick", "onchange", "oninput", "onsubmit"];

/**
 * An HTML element. Attributes that are functions become event handlers; `null`, `undefined` and `false` are left out.
 * @param {string} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {HTMLElement}
 */
export function html(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/**
 * An SVG element.
 * @param {string} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {SVGElement}
 */
export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Gives `parent` these children. Changes only what differs, so focus, selection and scroll position survive a refresh.
 * @param {Element} parent
 * @param {...Child} children
 */
export function update(parent, ...children) {
  patchChildren(parent, toNodes(children));
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 * @returns {E}
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...toNodes(children));
  return element;
}

/**
 * @param {Child} child
 * @returns {Node[]}
 */
function toNodes(child) {
  if (Array.isArray(child)) return child.flatMap(toNodes);
  if (child == null || child === false) return [];
  return [child instanceof Node ? child : document.createTextNode(String(child))];
}

/**
 * @param {Node} parent
 * @param {Node[]} wanted
 */
function patchChildren(parent, wanted) {
  const present = [...parent.childNodes];
  wanted.forEach((node, i) => (present[i] ? patch(present[i], node) : parent.appendChild(node)));
  present.slice(wanted.length).forEach((node) => node.remove());
}

/**
 * @param {ChildNode} present
 * @param {Node} wanted
 */
function patch(present, wanted) {
  if (present === wanted) return;
  if (present.nodeName !== wanted.nodeName) return present.replaceWith(wanted);
  if (!(present instanceof Element && wanted instanceof Element)) {
    if (present.nodeValue !== wanted.nodeValue) present.nodeValue = wanted.nodeValue;
    return;
  }
  // An element with another key stands for another object: a click that began on the old one must not reach the new one.
  if (present.getAttribute("data-key") !== wanted.getAttribute("data-key")) return present.replaceWith(wanted);
  for (const name of present.getAttributeNames()) if (!wanted.hasAttribute(name)) present.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (present.getAttribute(name) !== value) present.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(present, name, Reflect.get(wanted, name));
  patchChildren(present, [...wanted.childNodes]);
}
