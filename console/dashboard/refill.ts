/** Updates the children of an element in place, so that a refresh keeps the focus, the selection and scroll positions. */

/**
 * Makes the children of `target` like those of `made`, which is used up. A child with `data-key` stands for one thing,
 * such as a conflict, and is never reused for another: the focus must not pass to another row's button.
 */
export function refill(target: Element, made: Element): void {
  const focused = document.activeElement;
  updateChildren(target, made);
  // A row that has changed its place was out of the page for a moment.
  if (focused instanceof HTMLElement && focused.isConnected && focused !== document.activeElement)
    focused.focus({ preventScroll: true });
}

function updateChildren(target: Element, made: Element): void {
  const unused = new Map<string, ChildNode[]>();
  for (const child of [...target.childNodes].reverse()) {
    const alike = unused.get(identityOf(child)) ?? [];
    alike.push(child);
    unused.set(identityOf(child), alike);
  }
  const children = [...made.childNodes].map((wanted) => {
    const present = unused.get(identityOf(wanted))?.pop();
    if (present !== undefined) update(present, wanted);
    return present ?? wanted;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  let next = target.firstChild;
  for (const child of children) {
    if (child === next) next = child.nextSibling;
    else target.insertBefore(child, next);
  }
}

function identityOf(node: Node): string {
  return node instanceof Element ? `${node.tagName} ${node.getAttribute("data-key")}` : "text";
}

function update(present: Node, wanted: Node): void {
  if (!(present instanceof Element && wanted instanceof Element)) {
    if (present.nodeValue !== wanted.nodeValue) present.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of present.getAttributeNames())
    if (!wanted.hasAttribute(name)) present.removeAttribute(name);
  for (const { name, value } of wanted.attributes) {
    if (present.getAttribute(name) === value) continue;
    // The page's security policy forbids the attribute, but not the property.
    if (name === "style") (present as HTMLElement).style.cssText = value;
    else present.setAttribute(name, value);
  }
  (present as HTMLElement).onclick = (wanted as HTMLElement).onclick;
  updateChildren(present, wanted);
}
