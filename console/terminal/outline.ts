/** Draws a tree in the style of the `tree` command. */

/** A tree node: its line of text and its children. */
export interface Branch {
  readonly text: string;
  readonly below: readonly Branch[];
}

/** Renders the tree, one node per line. */
export function outline({ text, below }: Branch, indent = ""): string {
  const children = below.map((branch, index) => {
    const [joint, inner] = index === below.length - 1 ? ["└─ ", "   "] : ["├─ ", "│  "];
    return `\n${indent}${joint}${outline(branch, indent + inner)}`;
  });
  return text + children.join("");
}
