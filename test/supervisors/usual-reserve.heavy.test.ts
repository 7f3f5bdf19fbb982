// The default growth reserve of a mesh started without specifying one, as users start it.
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeEach, test } from "vitest";
import { Program } from "../support/program.ts";

const SIZE = "--sectors 6 --clusters 5 --agents 2";
const START = `start ${SIZE} --workers 1 --heartbeat 50ms --agent agent.mjs --json`.split(" ");
const COUNT = "ask sector-6/cluster-5/agent-2 hello";

let cwd: string;
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-reserve-"));
  const build = new URL("../../dist/index.js", import.meta.url);
  writeFileSync(
    join(cwd, "agent.mjs"),
    `import { defineAgent, ready } from "${build}";
    export default defineAgent({
      durable: true,
      init: () => ({ count: 0 }),
      receive: (state) => ready(++state.count),
      snapshot: ({ count }) => count,
      restore: (count) => ({ count }),
    });`,
  );
});

/** Runs lines on a mesh in this directory; returns the output of each. */
async function run(flags: string, ...lines: string[]): Promise<Record<string, unknown>[]> {
  const words = [...START, ...flags.split(" ").filter(Boolean)];
  const program = new Program(cwd, [...words, ...lines.flatMap((line) => ["--run", line])], "");
  const { code, out, talk } = await program.ended;
  assert.equal(code, 0, talk + out);
  return out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
}

/** The result of the command that `undo` ran to revert something. */
function gaveBack({ by }: Record<string, unknown>): object {
  return (by as readonly { readonly data: object }[])[0].data;
}

test("a mesh started with defaults grows by a thirtieth and shrinks, and undo reverts either", async () => {
  const told = await run(
    "",
    "status",
    "scale add 2",
    "status",
    "undo",
    "scale remove 2",
    "undo",
    "status",
  );
  const [before, grown, more, undone, shrunk, back, after] = told;
  assert.deepInclude(before.agents, { total: 60, active: 60 });
  assert.deepInclude(grown, { started: 2, admitted: 2, complete: true });
  assert.deepInclude(more.agents, { total: 62, active: 62 });
  assert.deepInclude(gaveBack(undone), { action: "remove", removed: 2, complete: true });
  assert.deepInclude(shrunk, { removed: 2, complete: true });
  assert.deepInclude(gaveBack(back), { action: "add", admitted: 2, complete: true });
  assert.deepInclude(after.agents, { total: 60, active: 60 });
});

test("a data directory without a reserve stays without one until the mesh starts from scratch", async () => {
  const [one] = await run("--growth 0", COUNT);
  assert.deepInclude(one, { value: 1 });
  const [two, without] = await run("", COUNT, "scale");
  assert.deepInclude(two, { value: 2 });
  assert.deepInclude(without, { places: 60, vacant: 0 });
  const [three] = await run("", COUNT);
  assert.deepInclude(three, { value: 3 });
  const [first, fresh] = await run("--fresh", COUNT, "scale");
  assert.deepInclude(first, { value: 1 });
  assert.deepInclude(fresh, { places: 72, vacant: 12 });
});

test("keys created between two starts cover the slots that the mesh has", async () => {
  await run("", COUNT);
  const keys = new Program(cwd, ["keys", "init", ...SIZE.split(" ")], "");
  assert.equal((await keys.ended).code, 0, keys.talk);
  const [two, scale, status] = await run("", COUNT, "scale", "status");
  assert.deepInclude(two, { value: 2 });
  assert.deepInclude(scale, { places: 72, vacant: 12 });
  assert.deepInclude(status.trust, { kept: true });
});

test("a mesh starts with keys created beforehand for its agents only", async () => {
  const keys = new Program(cwd, ["keys", "init", ...SIZE.split(" ")], "");
  assert.equal((await keys.ended).code, 0, keys.talk);
  const [scale, status] = await run("", "scale", "status");
  assert.deepInclude(scale, { places: 60, vacant: 0 });
  assert.deepInclude(status.trust, { kept: true });
});
