/** Helpers that build DOM elements. Strings are always inserted as text, never as markup. */

/** A child of an element. */
export type Content = Node | string | undefined;

/** Makes an element with attributes and content; undefined content is left out. */
export function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Readonly<Record<string, string>> = {},
  ...content: readonly Content[]
): HTMLElementTagNameMap[Tag] {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  for (const part of content) if (part !== undefined) made.append(part);
  return made;
}

/** Creates an SVG element. */
export function drawing(
  tag: string,
  attributes: Readonly<Record<string, string | number>>,
  ...content: readonly Content[]
): SVGElement {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value));
  for (const part of content) if (part !== undefined) made.append(part);
  return made;
}

/** The element with this id. Throws if the page has none. */
export function byId<E extends HTMLElement = HTMLElement>(id: string): E {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`the page has no element #${id}`);
  return found as E;
}

/** Replaces an element's content, unless it is unchanged, which preserves focus and selection. */
export function fill(target: HTMLElement, ...content: readonly Content[]): void {
  const made = element("div", {}, ...content);
  if (made.innerHTML === target.innerHTML) return;
  target.replaceChildren(...made.childNodes);
}
