// `agents --slow`, `top` and `agents --state degraded` in the REPL, over agents whose scores have hit the ceiling.
import { tmpdir } from "node:os";
import { assert, expect, test } from "vitest";
import { localLine } from "../../console/command/line.ts";
import { Repl } from "../../console/repl.ts";
import { startMesh } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

const [SLOW, SLOWER] = ["sector-1/cluster-1/agent-1", "sector-3/cluster-1/agent-1"];

test("the slowest agent comes first, and shows as degraded", { timeout: 60_000 }, async () => {
  await using mesh = await startMesh("logging", { heartbeatMs: 100 });
  const typed = async (command: string) => {
    const person = new Person({ cwd: tmpdir() });
    person.stdin.end(`${command}\n`);
    await new Repl(person.face, localLine(mesh, person.face.commands)).run();
    return person.out.split("\n").filter((line) => line.startsWith("sector-"));
  };
  const patience = { timeoutMs: 30_000 };
  await Promise.all([
    mesh.ask(SLOW, { ms: 300 }, patience),
    mesh.ask(SLOWER, { ms: 900 }, patience),
  ]);
  // A backlog takes both past the score's ceiling.
  for (const agent of [SLOW, SLOWER]) for (let i = 0; i < 200; i++) mesh.tell(agent, { ms: 900 });
  for (let i = 0; i < 600; i++) mesh.tell(SLOWER, { ms: 900 });
  const scores = () => mesh.agents({ slow: true, limit: 2 }).map((row) => row.impedanceScore);
  await expect.poll(scores, { timeout: 30_000 }).toEqual([1_000, 1_000]);

  for (const command of ["agents --slow --limit 2", "top --limit 2"])
    assert.deepEqual(
      (await typed(command)).map((line) => line.split(" ")[0]),
      [SLOWER, SLOW],
    );
  assert.match((await typed("top --per sector --limit 1"))[0], /^sector-3 /);
  const degraded = await typed("agents --state degraded");
  assert.isAtLeast(degraded.length, 2);
  for (const line of degraded) assert.match(line, / degraded /);
  await mesh.stop({ deadlineMs: 0 });
});
