// The rules of a .dockerignore file, without exceptions (`!`) and character classes, which ours do not use.

const WILDCARDS: Readonly<Record<string, string>> = {
  "**/": "(?:.*/)?",
  "*": "[^/]*",
  "?": "[^/]",
  ".": "\\.",
};

/** Where the commands put copies of the agents' states, or where an operator copies them to. */
export const COPIES_OF_STATES: readonly string[] = [
  "backups/2030-01-02T03-04-05.678Z/conflicts.sqlite",
  "2030-01-02T03-04-05.678Z/conflicts.sqlite",
  "copies/2030-01-02T03-04-05.678Z-2/manifest.json",
  "copies/monday/state.mesh",
  "before.mesh",
  "all.jsonl",
  ".mesh-30k/agents.sqlite",
];

/** Whether the file's `text` keeps `path` out of the build context. A pattern is relative to the context's root. */
export function isIgnored(text: string, path: string): boolean {
  return text
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => line.replaceAll(/\*\*\/|[*?.]/g, (wildcard) => WILDCARDS[wildcard]))
    .some((pattern) => new RegExp(`^${pattern}(?:/|$)`).test(path));
}
