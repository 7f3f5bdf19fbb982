/** Helpers that build DOM elements. Strings are always inserted as text, never as markup. */

import { refill } from "./refill.ts";

/** A child of an element. */
export type Content = Node | string | undefined;
type Attributes = Readonly<Record<string, string | number>>;

/** Makes an element with attributes and content; undefined content is left out. */
export function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...content: readonly Content[]
): HTMLElementTagNameMap[Tag] {
  return equipped(document.createElement(tag), attributes, content);
}

/** Creates an SVG element. */
export function drawing(
  tag: string,
  attributes: Attributes,
  ...content: readonly Content[]
): SVGElement {
  return equipped(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);
}

function equipped<E extends Element>(
  made: E,
  attributes: Attributes,
  content: readonly Content[],
): E {
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value));
  for (const part of content) if (part !== undefined) made.append(part);
  return made;
}

/** A plain paragraph. */
export function paragraph(...content: readonly Content[]): HTMLElement {
  return element("p", {}, ...content);
}

/** A paragraph in a style of the style sheet, such as `quiet` or `bad`. */
export function note(style: string, ...content: readonly Content[]): HTMLElement {
  return element("p", { class: style }, ...content);
}

/** A paragraph that screen readers announce as an error. */
export function errorNote(text?: string): HTMLElement {
  return element("p", { class: "bad", role: "alert" }, text);
}

/** A paragraph with the command line that does the same as a button. */
export function commandLine(line: string): HTMLElement {
  return paragraph(element("code", {}, line));
}

/** A button that does not submit its form. */
export function button(
  text: string,
  onClick: () => unknown,
  attributes: Attributes = {},
): HTMLButtonElement {
  const made = element("button", { type: "button", ...attributes }, text);
  made.onclick = onClick;
  return made;
}

/** A button that looks like a link, and opens the panel of an address. */
export function link(address: string, open: (address: string) => void): HTMLButtonElement {
  return button(address, () => open(address), { class: "place", "data-key": address });
}

/** A select element with these words as its options. */
export function chooser(words: readonly string[], attributes: Attributes = {}): HTMLSelectElement {
  return element(
    "select",
    attributes,
    ...words.map((value) => element("option", { value }, value)),
  );
}

/** A form control with its label beside it. */
export function labelled(name: string, input: HTMLElement): HTMLElement {
  return element("label", {}, element("span", { class: "quiet" }, name), input);
}

/** The element with this id. Throws if the page has none. */
export function byId<E extends HTMLElement = HTMLElement>(id: string): E {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`the page has no element #${id}`);
  return found as E;
}

/** Gives an element this content. Elements that are already there are updated in place; see {@link refill}. */
export function fill(target: HTMLElement, ...content: readonly Content[]): void {
  refill(target, element("div", {}, ...content));
}

/** Scrolls to a panel or result. In a phone's single column it goes to the top, because it may still grow. */
export function reveal(target: HTMLElement): void {
  target.scrollIntoView({ block: matchMedia("(max-width: 1100px)").matches ? "start" : "nearest" });
}
