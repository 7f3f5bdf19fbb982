// Finding the agent that is busy or behind, at the prompt of a mesh on real threads.
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { localLine } from "../../console/command/line.ts";
import { Repl } from "../../console/repl.ts";
import { call, startMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

async function typed(mesh, line) {
  const person = new Person({ cwd: tmpdir() });
  person.stdin.end(`${line}\n`);
  await new Repl(person.face, localLine(mesh, person.face.commands)).run();
  return person.out;
}

const agentsIn = (page) => page.match(/^(sector|spawned)-\S+/gm);

test("top lists a child with a long mailbox, and inspect takes its ref", async () => {
  const mesh = await startMesh("computing");
  const child = await call(mesh, "sector-3/cluster-1/agent-1", { spawn: true });
  const address = mesh.address(child);
  for (let i = 0; i <= 50; i++) mesh.tell(child, i);
  await until("the backlog", async () => (await mesh.inspect(child)).queue.depth === 50);
  expect(agentsIn(await typed(mesh, "top --sort queue --limit 1"))).toEqual([address]);
  expect(await typed(mesh, "top --sort queue --within sector-3")).toContain(address);
  expect(await typed(mesh, "top --sort queue --within sector-1")).not.toContain(address);
  expect(await typed(mesh, `inspect ${child}`)).toContain(address);
  expect(mesh.agents().map(({ agentId }) => agentId)).not.toContain(address);
  await mesh.stop({ deadlineMs: 0 });
});

test("top sorts by processor time, with a computation that yields, and shows each worker's heap", async () => {
  await using mesh = await startMesh("computing", { watchdogMs: 60_000 });
  const [blocking, yielding] = ["sector-1/cluster-2/agent-3", "sector-4/cluster-1/agent-2"];
  await call(mesh, blocking, { computeMs: 300 });
  await call(mesh, yielding, { slices: 30 });
  const page = await typed(mesh, "top --sort cpu --limit 2");
  expect(agentsIn(page).sort()).toEqual([blocking, yielding]);
  expect(page.match(/^worker-\d.*heap \d/gm)).toHaveLength(2);
  expect((await mesh.inspect(yielding)).impedance.processorMs).toBeGreaterThan(280);
});

test("a task that kills its worker is not given to another worker's agent", async () => {
  await using mesh = await startMesh("computing", { watchdogMs: 500, maxDeliveries: 1 });
  const task = mesh.delegate({ computeMs: 60_000 }, { to: "work" });
  await expect(task).rejects.toThrow("killed its worker too often");
  const blamed = mesh.incidents().filter(({ subject }) => subject.includes("/agent-"));
  expect(blamed.filter(({ decision }) => decision === "replace-worker")).toHaveLength(1);
  expect(mesh.deadLetters.summary().total.poison).toBe(1);
});

test("doctor at an attached prompt checks that mesh's directory", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "attached-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await using _ = await startMesh("computing", { dataDir });
  const program = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
  const running = promisify(execFile)(process.execPath, [program, "attach", "--data", dataDir]);
  running.child.stdin.end("doctor\n");
  // The exit code depends on the machine.
  const { stdout } = await running.catch((error) => error);
  expect(stdout).toContain(`${dataDir} is writable`);
});
