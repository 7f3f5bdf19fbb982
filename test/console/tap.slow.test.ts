// `tap` and `find` on real threads, through the API and the console.
import { expect, onTestFinished, test } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, pause, until } from "../support/mesh.ts";

const tree = { site: { agents: { hub: 1, sensor: { max: 3 } } } };

async function site(more = {}) {
  const dataDir = newDirectory();
  const mesh = await openMesh({ agent: agentModule("inspected"), tree, dataDir, ...more });
  mesh.on("emit", () => {});
  for (const key of ["a", "b"]) await mesh.add("site/sensor", key);
  return { mesh, dataDir };
}

/** Opens a tap. `next` waits for its next entry. */
async function tapOf(mesh, address) {
  const ending = new AbortController();
  onTestFinished(() => ending.abort());
  const entries = await mesh.tap(address, { signal: ending.signal });
  const next = async () => (await entries.next()).value;
  const turnOf = async (message) => {
    await mesh.ask(address, message).catch((error) => error);
    return next();
  };
  return { entries, next, turnOf };
}

test("a turn has its sender, message, changes, sends, answer and duration", async () => {
  const { mesh } = await site();
  const [a, b] = [await tapOf(mesh, "sensor-a"), await tapOf(mesh, "sensor-b")];
  const message = { set: { celsius: 9 }, high: 7, push: [9], sleepMs: 30, answer: 5 };
  const turn = await a.turnOf({ ...message, tell: "sensor-b", ask: "sensor-b", emit: "alarm" });
  expect(turn).toMatchObject({
    kind: "ask",
    from: "outside",
    message: expect.stringContaining("set: { celsius: 9 }"),
    end: { outcome: "ready", text: "5" },
  });
  expect(turn.changes).toEqual([
    { field: "celsius", before: "4", after: "9" },
    { field: "limits.high", before: "8", after: "7" },
    { field: "window[0]", after: "9" },
  ]);
  expect(turn.sent).toEqual([
    { kind: "tell", to: "site/sensor-b", message: "'before'" },
    { kind: "ask", to: "site/sensor-b", message: "'question'" },
    { kind: "emit", to: "alarm", message: "7" },
  ]);
  expect(turn.durationMs).toBeGreaterThan(25);
  expect(Math.abs(turn.timeMs - Date.now())).toBeLessThan(60_000);
  expect(await b.next()).toMatchObject({ kind: "tell", from: "site/sensor-a", changes: [] });
  expect(await b.next()).toMatchObject({ kind: "ask", from: "site/sensor-a" });
});

test("it shows every end of a turn, and what a rollback has dropped, through restarts", async () => {
  const { mesh } = await site();
  const { turnOf, next } = await tapOf(mesh, "sensor-a");
  const sends = { tell: "sensor-b", sleepMs: 5, tellAfter: "sensor-b", emit: "alarm" };
  const crash = await turnOf({ ...sends, set: { celsius: 1 }, crash: true });
  expect(crash).toMatchObject({ end: { outcome: "failed" }, isUndone: true });
  expect(crash.end.text).toContain("no such probe");
  expect(crash.sent.map(({ isDropped }) => isDropped)).toEqual([undefined, true, true]);
  expect((await turnOf({ refuse: true })).end).toEqual({
    outcome: "refused",
    text: "TOO_WARM: over the limit",
  });
  expect((await turnOf({ conflict: true })).end.outcome).toBe("conflict");
  expect((await turnOf({ later: true })).end).toEqual({ outcome: "later" });
  expect(await next()).toMatchObject({ type: "answer", end: { outcome: "ready", text: "'late'" } });
  await turnOf({ timerMs: 1 });
  expect(await next()).toMatchObject({ kind: "timer" });
  await mesh.cascade({ id: "noon", payload: {}, at: "in 300ms" }, { select: "sensor" });
  expect(await next()).toMatchObject({ kind: "operation", from: "noon" });
  expect(await next()).toMatchObject({ kind: "act", changes: [{ after: "'acted'" }] });
});

test("in a flood, every turn is shown or counted", async () => {
  const { mesh } = await site();
  const { next } = await tapOf(mesh, "sensor-a");
  for (let n = 0; n < 3000; n++) await mesh.tell("sensor-a", { set: { celsius: n } });
  await mesh.ask("sensor-a", {});
  let [shown, skipped] = [0, 0];
  while (shown + skipped < 3001) {
    const { type, turns } = await next();
    if (type === "turn") shown++;
    else skipped += turns;
  }
  expect([shown, skipped]).toEqual([200, 2801]);
});

test("many changes of a field are counted, and a huge one is named", async () => {
  const { mesh } = await site();
  const { turnOf } = await tapOf(mesh, "sensor-a");
  expect((await turnOf({ push: Array(9000).fill(1) })).changes).toMatchObject([
    { field: "window", count: 9000 },
  ]);
  expect(await turnOf({ push: Array(9000).fill(1), high: 1 })).toMatchObject({
    changes: [{ field: "limits.high" }],
    uncompared: ["window"],
  });
});

test("it ends with its member or child, and shows no next owner of the place", async () => {
  const { mesh } = await site();
  await mesh.ask("site/hub", { spawn: "sensor", names: ["c1"] });
  const [member, child] = [await tapOf(mesh, "sensor-a"), await tapOf(mesh, "site/hub/c1")];
  await mesh.remove("sensor-a");
  for (const key of ["a", "c"]) await mesh.add("site/sensor", key);
  for (const key of ["a", "c"]) await mesh.ask(`sensor-${key}`, {});
  expect(await member.entries.next()).toEqual({ done: true, value: undefined });
  expect(await child.turnOf({ stop: true })).toMatchObject({ type: "turn" });
  expect((await child.entries.next()).done).toBe(true);
});

test("it hides what inspect hides, and calls no getter", async () => {
  const { mesh } = await site();
  await mesh.ask("site/hub", { spawn: "probe", names: ["p1"] });
  const turn = await (await tapOf(mesh, "site/hub/p1")).turnOf({});
  expect(turn.changes).toEqual([{ field: "depth", before: "1", after: "2" }]);
});

test("it follows a named agent from before its first call, and shows no session", async () => {
  const { mesh } = await site({ kinds: new URL("../agents/named-kinds.mjs", import.meta.url) });
  const { next } = await tapOf(mesh, "counter:c1");
  await mesh.get("counter", "c2").add(5);
  await mesh.get("counter", "c1").add(2);
  await mesh.get("counter", "c1", { idempotencyKey: "secret-key" }).add(3);
  const turns = [await next(), await next()];
  expect(turns).toMatchObject([
    { message: "[ 'counter:c1', 'add', 2 ]", end: { outcome: "ready", text: "2" } },
    { message: "[ 'counter:c1', 'add', 3 ]", changes: [{ before: "2", after: "5" }] },
  ]);
  expect(JSON.stringify(turns)).not.toContain("secret-key");
  await expect(mesh.tap("countr:c1")).rejects.toThrow("countr");
});

test("it reports a gap when the worker is replaced, and continues", async () => {
  const { mesh } = await site({ workers: 1 });
  const { next, turnOf } = await tapOf(mesh, "sensor-a");
  await mesh.kill("worker-1");
  await until("the new worker", async () => (await mesh.ask("sensor-b", {})).state === 1);
  expect(await next()).toEqual({ type: "gap" });
  expect(await turnOf({ answer: 1 })).toMatchObject({ end: { text: "1" } });
});

test("it refuses what is not one agent, and a worker's 17th tap", async () => {
  const { mesh } = await site();
  for (const name of ["site", "sensor", "sensor-x", "orchestrator"])
    await expect(mesh.tap(name), name).rejects.toMatchObject({ code: "MESH_UNKNOWN_ACTOR" });
  const taps = [];
  for (let n = 0; n < 16; n++) taps.push(await tapOf(mesh, "sensor-a"));
  await expect(mesh.tap("sensor-b")).rejects.toThrow("16 taps");
  await taps[0].turnOf({});
  await taps[0].entries.return();
  await tapOf(mesh, "sensor-b");
  await mesh.stop();
  await expect(mesh.tap("sensor-b")).rejects.toMatchObject({ code: "MESH_STOPPED" });
});

test("the console prints turns until --count, as text or JSON, and escapes them", async () => {
  const { mesh, dataDir } = await site();
  let isOver = false;
  const both = Promise.all(
    ["", " --json"].map((flag) => commandLine(dataDir, `tap sensor-a --count 2${flag}`)),
  ).finally(() => (isOver = true));
  for (let n = 0; !isOver; await pause(20))
    await mesh.ask("sensor-a", { set: { celsius: ++n }, emit: "\x1b[2J", answer: "fine" });
  const [page, json] = await both;
  expect(page).toMatchObject({ code: 0, stderr: expect.stringContaining("tapping site/sensor-a") });
  expect(page.stdout.match(/ask from outside: .*\n {2}celsius: \d+ → \d+\n/g)).toHaveLength(2);
  expect(page.stdout).toMatch(/ {2}ready in [\d.]+ ms: 'fine'\n$/);
  expect(page.stdout).not.toContain("\x1b");
  const documents = json.stdout.trim().split("\n");
  expect(documents.map((line) => JSON.parse(line).type)).toEqual(["turn", "turn"]);
});

test("the console finds the agents of a role", async () => {
  const { mesh, dataDir } = await site();
  await mesh.ask("sensor-b", { set: { status: "silent", celsius: 11 } });
  const { stdout } = await commandLine(dataDir, "find sensor status=silent 'celsius>10'");
  expect(stdout).toMatch(/^AGENT +status +celsius\nsite\/sensor-b +silent +11\n$/);
  const json = await commandLine(dataDir, "find sensor --order-by celsius --limit 1 --json");
  expect(JSON.parse(json.stdout)).toMatchObject({
    matches: [{ address: "site/sensor-a", key: "a" }],
    hasMore: true,
  });
  expect(await commandLine(dataDir, "find sensor stauts=silent")).toMatchObject({
    stderr: expect.stringContaining("status, celsius"),
  });
});

test("a named agent's turn shows its one-way calls, and its error without a stack", async () => {
  const { mesh } = await site({ kinds: new URL("../agents/tapped-kinds.mjs", import.meta.url) });
  const { next } = await tapOf(mesh, "door:front");
  const door = mesh.get("door", "front");
  await door.relay("back");
  expect((await next()).sent).toEqual([
    { kind: "tell", to: "door:back", message: "[ 'door:back', 'ring' ]" },
  ]);
  await expect(door.jam()).rejects.toThrow("jammed");
  expect((await next()).end).toEqual({ outcome: "failed", text: "jammed" });
  await expect(door.lock()).rejects.toThrow("no key");
  expect((await next()).end).toEqual({ outcome: "refused", text: "NO_KEY: there is no key" });
});

test("a named agent's failed action shows its message, and what the rollback has discarded", async () => {
  const { mesh } = await site({ kinds: new URL("../agents/tapped-kinds.mjs", import.meta.url) });
  await mesh.get("door", "front").ring();
  const { next } = await tapOf(mesh, "door:front");
  await expect(mesh.get("door", "front").force()).rejects.toThrow("it broke");
  expect(await next()).toMatchObject({
    message: "[ 'door:front', 'force' ]",
    changes: [{ field: "rings", before: "1", after: "11" }],
    isUndone: true,
    sent: [{ kind: "tell", to: "door:back", isDropped: true }],
    end: { outcome: "failed", text: "it broke" },
  });
  await mesh.get("door", "front", { oneWay: true }).open();
  expect((await next()).end).toEqual({ outcome: "failed", text: "it is stuck" });
});

test("it reads no proxy, and names what it cannot compare", async () => {
  const { mesh } = await site();
  await mesh.ask("site/hub", { spawn: "oddity", names: ["o1"] });
  expect(await (await tapOf(mesh, "site/hub/o1")).turnOf({})).toMatchObject({
    end: { text: "0" },
    changes: [{ field: "bytes" }],
    uncompared: ["watched", "broken"],
  });
});

test("the log names the agent whose messages become dead letters", async () => {
  const { mesh } = await site({ log: "warn", logFile: `${newDirectory()}/log` });
  await mesh.ask("sensor-a", { stop: true });
  for (let n = 0; n < 100; n++) mesh.tell("sensor-a", {});
  await until("the letters", () => mesh.deadLetters.summary().total.stopped === 100);
  await mesh.stop();
  const lines = mesh.logs().filter(({ message }) => message === "dead letters");
  expect(lines.reduce((sum, { fields }) => sum + fields.agents["site/sensor-a"], 0)).toBe(100);
});

test("the prompt gives no all-clear for a condition that it has not read", async () => {
  const { mesh, dataDir } = await site();
  await mesh.ask("sensor-b", { set: { status: "silent", celsius: 11 } });
  const typed = async (line) => {
    const { stdout, stderr } = await commandLine(dataDir, "attach", { input: `${line}\n` });
    return stdout + stderr;
  };
  for (const line of [
    "Which sensors are silent?",
    "list the silent sensors",
    "any silent sensors?",
    "what sensors have gone silent?",
    "show me all sensors that are silent please",
  ])
    expect(await typed(line), line).toMatch(/find sensor 'status=silent'\n.*\nsite\/sensor-b /);
  for (const condition of [
    "celsius>limit",
    "celsius=8C",
    "celsius>",
    "status!=ok",
    "celsius > 2",
    "silent",
  ])
    expect(await typed(`find sensor ${condition}`), condition).toMatch(/error: find: where: /);
  for (const some of [
    "the silent sensors",
    "silent sensors",
    "all sensors that are silent",
    "the down sensors",
    "the sensors, the silent ones",
  ])
    expect(await typed(`restart ${some}`), some).not.toContain("Shall I");
  for (const line of [
    "restart all the sensors",
    "please restart sensors",
    "route around the sensors",
    "take the sensors out of rotation",
    "tell all sensors that it rains",
  ])
    expect(await typed(line), line).toContain("Shall I");
  for (const rest of ["are not silent", "have celsius above 8", "in oslo are silent"])
    expect(await typed(`which sensors ${rest}?`), rest).toContain("cannot read that condition");
  expect(await typed("which sensors are slow?")).toContain("running: ");
  expect(await typed("Which children are quarantined?")).toContain("agents --state quarantined");
});

test("a change in plain words covers no more than the sensors that were meant", async () => {
  const { mesh, dataDir } = await site({
    tree: {
      site: { agents: { sensor: { max: 3 } } },
      depot: { clusters: 2, agents: { sensor: 2 } },
    },
  });
  await mesh.ask("sensor-b", { set: { status: "silent" } });
  const typed = async (...lines) => {
    const { stdout, stderr } = await commandLine(dataDir, "attach", {
      input: `${lines.join("\n")}\n`,
    });
    return stdout + stderr;
  };
  for (const line of [
    "restart silent sensors in depot-2",
    "please restart the sensors in depot-2",
    "restart the silent agents in depot-2",
    "restart the agents in depot-2 that are down",
    "restart everything that is down in depot-2",
    "restart depot-2, just the silent ones",
    "the silent sensors are stuck, restart them",
    "please freeze them",
    "send them a sync cascade",
  ])
    expect(await typed(line), line).not.toContain("Shall I");
  for (const line of [
    "it is dusk, send a sync cascade to the sensors",
    "the sun is setting, send a sync cascade to all the sensors",
    "in 5 seconds, send a sync cascade to the sensors",
    "SEV1, freeze everything",
  ])
    expect(await typed(line), line).toContain("Shall I");
  expect(await commandLine(dataDir, "say restart the silent sensors")).toMatchObject({
    stdout: expect.stringContaining('which agents you mean by "silent"'),
  });
  await mesh.ask("depot-1/sensor-2", { set: { status: "late" } });
  await mesh.ask("depot-2/sensor-1", { set: { status: "late" } });
  expect(
    (await typed("find sensor status=late", "please freeze them")).match(/^ {2}freeze\b.*$/gm),
  ).toEqual(["  freeze depot-1/sensor-2", "  freeze depot-2/sensor-1"]);
  for (const verb of ["freeze", "restart"]) {
    const said = await typed("which sensors are silent?", `please ${verb} them`);
    expect(said.match(new RegExp(`^ {2}${verb}\\b.*$`, "gm"))).toEqual([`  ${verb} site/sensor-b`]);
  }
  expect(await typed("ask sensor-b hello")).toContain("READY");
});

test("a change to the agents of a long listing is not offered for its first few", async () => {
  const { dataDir } = await site({ tree: { site: { agents: { sensor: { max: 3 }, hub: 11 } } } });
  const typed = async (listing) =>
    (await commandLine(dataDir, "attach", { input: `${listing}\nplease restart them\n` })).stdout;
  const all = await typed("find hub");
  expect(all).toContain("more than 10 agents");
  expect(all).not.toContain("Shall I");
  expect((await typed("find hub --limit 10")).match(/^ {2}restart site\/hub-/gm)).toHaveLength(10);
});

test("a sentence that picks some agents of a role is not offered for all of them", async () => {
  const { dataDir } = await site({
    tree: {
      site: { agents: { sensor: { max: 3 }, probe: 1 } },
      depot: { clusters: 2, agents: { hub: 1, sensor: 2 } },
    },
  });
  const typed = async (...lines) => {
    const input = `${lines.join("\n")}\n`;
    const { stdout, stderr } = await commandLine(dataDir, "attach", { input });
    return stdout + stderr;
  };
  for (const line of [
    "please restart the depot-2 hub",
    "pause depot-2's sensors",
    "reboot depot-2 sensors",
    "restart those sensors",
    "reboot that sensor",
    "reboot a sensor",
    "please restart my sensor",
    "please restart any sensor",
    "pause the sensors there",
    "in lima, pause all the sensors",
    "lima is acting up, restart the sensors",
    "bounce the hubs, lima only",
    "in depot-2, pause the sensors",
    "check depot-2 and restart the sensors",
    "go to depot-2 and restart the hubs",
    "please restart the sensors, depot-2",
    "pause the hub",
    "reboot depot 1 and 2",
    "reboot sensor a, SN0043",
  ])
    expect.soft(await typed(line), line).not.toContain("Shall I");
  for (const line of ["reboot the probe", "reboot the hubs", "reboot depot-1 and depot-2"])
    expect.soft(await typed(line), line).toContain("Shall I");
  for (const list of ["depot-1 depot-2", "depot-1; depot-2", "depot-1 + depot-2"])
    expect
      .soft((await typed(`please restart ${list}`)).match(/^ {2}restart \S+$/gm), list)
      .toEqual(["  restart depot-1", "  restart depot-2"]);
  for (const before of ["find sensor status=ok", "status depot-2"]) {
    expect.soft(await typed(before, "reboot the sensors"), before).not.toContain("Shall I");
    expect.soft(await typed(before, "reboot all the sensors"), before).toContain("Shall I");
  }
  expect(await typed("show the top5 slowest agents")).toContain("running: ");
  for (const line of ["show the logs of SN0042", "is SN0042 down?", "the ten warmest sensors"])
    expect.soft(await typed(line), line).not.toContain("running: ");
  expect(await typed("inspect sensor-a", "reboot it")).toContain("Shall I");
  for (const line of [
    "inspect SN0100",
    "status depot-99",
    "is SN0100 down?",
    "why is sensor-SN0100 down?",
  ])
    expect.soft(await typed("inspect sensor-a", line, "reboot it"), line).not.toContain("Shall I");
});
