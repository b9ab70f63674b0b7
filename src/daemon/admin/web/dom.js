// Builds elements. Strings always become text nodes, so a job's name cannot turn into markup.

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`the page has no #${id}`);
  return found;
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string} className
 * @param {...(Node | string)} children
 */
export function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className !== "") made.className = className;
  made.append(...children);
  return made;
}

/**
 * Replaces the children only if they differ, so that a refresh keeps the focus and the selected text.
 * @param {Element} parent
 * @param {...(Node | string)} children
 */
export function fill(parent, ...children) {
  const nodes = children.filter(child => child !== "").map(child => typeof child === "string" ? new Text(child) : child);
  const old = parent.childNodes;
  if (old.length !== nodes.length || nodes.some((node, i) => !node.isEqualNode(old[i]))) parent.replaceChildren(...nodes);
}

/**
 * Runs `change`, which may replace or move the link that has the keyboard's focus, and gives the focus back to that link.
 * @param {() => void} change
 */
export function keepFocus(change) {
  const link = document.activeElement;
  const list = link instanceof HTMLAnchorElement ? link.closest("[id]") : null;
  change();
  const again = [...list?.querySelectorAll("a") ?? []].find(one => one.getAttribute("href") === link?.getAttribute("href"));
  again?.focus({ preventScroll: true });
}

/**
 * Spells out control characters and those that change the direction of text.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * A name from outside. A long one wraps, because names often differ only at their ends.
 * @param {string} text
 * @param {string} [href]
 */
export function name(text, href) {
  const made = element(href === undefined ? "span" : "a", "name", visible(text));
  if (href !== undefined) made.setAttribute("href", href);
  return made;
}

/**
 * Leaves out a missing producer, by the rule of key_name_shown().
 * @param {string} text a key's name
 */
export function shownKind(text) {
  return text.replace(/^-\/(?!-?$)(?!.*(%[\dA-Fa-f]{2}|\/s\d+$))/s, "");
}

/**
 * @param {string} key
 * @param {string} text its name
 */
export function kindName(key, text) {
  return key === "-" ? element("i", "muted", "unnamed jobs") : name(shownKind(text));
}

/**
 * One of the daemon's sentences, in which `backticks` enclose commands and options. Those inside a word belong to a name, and stay.
 * @param {string} text
 */
export function prose(text) {
  return visible(text).split(/(?<![^\s(])`([^`]+)`(?![^\s.,;:)])/).map((part, i) => i % 2 === 1 ? element("code", "", part) : part);
}
