/** Draws a tree in the style of the `tree` command. */

/** A tree node: its line of text and its children. */
export interface Branch {
  readonly text: string;
  readonly below: readonly Branch[];
}

/** Renders the tree, one node per line. */
export function outline(root: Branch): string {
  const lines = [root.text];
  draw(root.below, "", lines);
  return lines.join("\n");
}

function draw(branches: readonly Branch[], indent: string, lines: string[]): void {
  branches.forEach((branch, index) => {
    const last = index === branches.length - 1;
    lines.push(`${indent}${last ? "└─ " : "├─ "}${branch.text}`);
    draw(branch.below, `${indent}${last ? "   " : "│  "}`, lines);
  });
}
