// The prompt on a small tree with planted troubles, on real threads.
import { expect, onTestFinished, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";

async function office() {
  const dataDir = newDirectory();
  const tree = { office: { agents: { till: 3, printer: 1, clerk: 1 } } };
  const mesh = await openMesh({ agent: agentModule("office"), tree, dataDir });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const run = async (line, options) => {
    const { code, stdout, stderr } = await commandLine(dataDir, line, options);
    return { code, text: stderr + stdout };
  };
  const state = async (agent = "office/till-1") => (await mesh.ask(agent, "state")).value;
  return { mesh, dataDir, run, state, page: async (line) => (await run(line)).text };
}

test("a message that resembles JSON is refused, at a terminal and in a script", async () => {
  const { run, state, page } = await office();
  const refused = await run("tell office/till-1 '{amount: 5}'", { isTTY: true });
  expect(refused.text).toContain(`write '{"amount":5}'`);
  expect([refused.code, (await state()).total]).toEqual([2, 100]);
  expect((await run(`ask office/till-1 '{"amount": 5}'`, { isTTY: true })).text).toContain("105");
  const script = await run("ask office/till-1 '{amount: 5}'");
  expect([script.code, (await state()).total]).toEqual([2, 105]);
  await run("ask office/till-1 text");
  expect(await page("ask office/till-1 state")).toContain("total: NaN");
  expect(JSON.parse(await page("ask office/till-1 state --json")).value.total).toBeNull();
});

test("restart asks at a terminal before it loses a state, and says what was lost", async () => {
  const { mesh, run, state } = await office();
  const typed = (line, input) => run(line, { isTTY: true, input });
  await mesh.ask("office/till-1", { amount: 5 });
  expect((await typed("restart office/till-1 --reset", "n\n")).text).toMatch(
    /deletes.*nothing was changed/s,
  );
  expect((await typed("restart office/till-1", "")).code).toBe(0);
  expect((await state()).total).toBe(105);
  expect((await typed("restart office", "n\n")).text).toMatch(
    /1 agent without a snapshot hook.*nothing was changed/s,
  );
  expect((await run("restart office/clerk")).text).toContain(
    "the state of 1 agent without a snapshot hook is lost",
  );
  expect((await typed("restart office/till-1 --reset", "y\n")).text).toContain(
    "1 stored state reset",
  );
  expect((await state()).total).toBe(100);
});

test("inspect points to browse, which opens a live state at any path", async () => {
  const { mesh, page } = await office();
  expect(await page("inspect office/till-1")).not.toContain("browse");
  expect(await page("inspect office/clerk")).toContain("browse office/clerk --path");
  const path = "browse office/clerk --path shelves --path top";
  expect(await page(`${path} --path files`)).toMatch(/\n49 .*\nmore follow: --from 50/);
  expect(await page(`${path} --path files --from 100`)).toMatch(/\n119 .*\n$/);
  expect(await page(`${path} --path files --path 77 --path owner`)).toMatch(/name +'owner-77'/);
  expect(await page(path)).toMatch(/weight +\[Getter\]/);
  await expect(mesh.browse("office/clerk", { path: ["shelves", "low"] })).rejects.toMatchObject({
    code: "MESH_INVALID_OPTION",
  });
  await expect(mesh.browse("office")).rejects.toMatchObject({ code: "MESH_UNKNOWN_ACTOR" });
});

test("health and why find a crash loop, a growing mailbox with its senders, and a stuck await", async () => {
  const { mesh, run, page } = await office();
  expect(await page("why")).toContain("Nothing is stuck");
  mesh.tell("office/clerk", "hang");
  for (let i = 0; i < 3; i++) await mesh.ask("office/till-2", "crash").catch(() => {});
  await mesh.ask("office/till-3", "flood");
  await until("the troubles", () => mesh.status().lagging && mesh.status().longTurns, 50_000);
  const health = await run("health");
  expect(health.code).toBe(1);
  expect(health.text).toMatch(/crashes .*1 crashing repeatedly: office\/till-2 \(3 in/);
  expect(health.text).toMatch(/mailboxes .*1 falling behind: office\/printer/);
  const stuck = await run("attach", { input: "What is stuck?\n" });
  expect(stuck.text).toMatch(/running: why\noffice\/clerk.*Waiting on: a signature/s);
  expect(stuck.text).toMatch(/office\/printer.*Main senders: office\/till-3 \(100%\)/s);
});

test("cascade --resume finishes the agents that were left out, and none acts twice", async () => {
  const { run, page, state } = await office();
  expect(await page("cascade --resume")).toContain("no cascade");
  await run("route avoid office/till-2");
  const first = await page(
    `cascade act '"close"' --select till --strategy parallel --at "in 1s" --window 20s`,
  );
  expect(first).toContain("1 agent left out (office/till-2); to finish: cascade --resume");
  expect(await page("cascade --resume")).toContain("resume again once they are back");
  expect((await run("cascade --resume --select till")).code).toBe(2);
  await run("route allow office/till-2");
  expect(await page("cascade --resume --dry-run")).toContain(
    "touches 1 of 5 agents (office/till-2)",
  );
  const both = await Promise.all([run("cascade --resume"), run("cascade --resume")]);
  expect(both.map(({ code }) => code === 0).sort()).toEqual([false, true]);
  for (const nth of [1, 2, 3]) expect((await state(`office/till-${nth}`)).acts).toBe(1);
});

test("cascade --resume does not undo a later cascade of the same agents", async () => {
  const { run, page, state } = await office();
  const cascade = (select) =>
    run(`cascade act '"close"' --select ${select} --strategy parallel --at "in 1s" --window 20s`);
  await run("route avoid office/till-2");
  await cascade("till");
  await run("route allow office/till-2");
  await cascade("office/till-1");
  expect(await page("cascade --resume --dry-run")).toContain("office/till-2)");
  await cascade("till");
  expect(await page("cascade --resume")).toContain("a later cascade has reached office/till-2");
  expect((await state("office/till-2")).acts).toBe(1);
});

test("an attached terminal shows one line for a crash loop, and one for its quarantine", async () => {
  const { mesh, dataDir } = await office();
  const person = new Person({ cwd: dataDir, terminal: true, env: { MESH_DATA: dataDir } });
  const session = person.run("attach");
  person.stdin.write("why\r");
  await until("the prompt", () => person.out.includes("Nothing is stuck"));
  for (let i = 0; i < 6; i++) mesh.tell("office/till-1", "crash");
  await until("the notice", () => person.talk.includes("→ quarantine"));
  expect(person.talk).toMatch(/office\/till-1: .*no change.* → restart/);
  expect(person.talk).not.toContain("\u001b[2J");
  person.stdin.write(".exit\r");
  expect(await session).toBe(0);
});

test("heal names a stalled agent and the command that frees it, and does not restart it", async () => {
  const { mesh, run, page } = await office();
  for (const message of ["hang", "state"]) mesh.tell("office/clerk", message);
  await until("the stall", () => mesh.status().stalled, 50_000);
  for (const target of ["office/clerk", "clerk", "office", "sector-1", "auto"]) {
    const { code, text } = await run(`heal ${target}`);
    expect(text, target).toMatch(
      /NOT HEALTHY:\n- office\/clerk .*a signature.*restart office\/clerk/,
    );
    expect(code, target).toBe(1);
  }
  expect(await page("heal auto --dry-run")).toContain("restart office/clerk");
  expect(await page("heal till")).toBe("till is HEALTHY: nothing to heal\n");
  expect((await mesh.inspect("office/clerk")).restarts).toBe(0);
  await run("restart office/clerk");
  await expect.poll(() => page("heal auto")).toBe("MESH is HEALTHY: nothing to heal\n");
});
