import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

test.each(["typed-agents.ts", "typed-tree.ts", "typed-members.ts", "typed-operations.ts"])(
  "%s: correct programs compile against the built declarations, and wrong ones do not",
  async (name) => {
    const source = readFileSync(join(ROOT, "test/fixtures", name), "utf8");
    const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
    const flags = "--strict --noEmit --module nodenext".split(" ");
    const ended = await projectWith({ "agents.ts": source }).node(tsc, ...flags, "agents.ts");
    expect(ended).toEqual({ code: 0, stdout: "", stderr: "" });
  },
);
