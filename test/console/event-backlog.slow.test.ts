// What an operator sees of the events that wait or have failed, in a real mesh.
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { expect, onTestFinished, test } from "vitest";
import { refuse, serveMesh } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";

const AGENT = "depot/freezer-1";
const PATIENCE = { timeout: 30_000 };
/** Would clear the screen, and forge a line. */
const HOSTILE = "\u001b[2J\nok";
const ESCAPED = "\\x1b[2J\\nok";

async function open() {
  const dataDir = newDirectory();
  const tree = { depot: { agents: { freezer: 2 } } };
  const mesh = await openMesh({ agent: agentModule("alarming"), tree, dataDir });
  const server = await serveMesh(mesh, { port: 0 });
  onTestFinished(() => server.close());
  const headers = { authorization: `Bearer ${server.token}` };
  const get = (path) => fetch(`${server.origin}${path}`, { headers });
  const out = async (line) => (await commandLine(dataDir, line)).stdout;
  const findings = async () =>
    JSON.parse(await out("health --json")).lines.filter(({ name }) => name.includes("events"));
  const metrics = async () => (await get("/metrics")).text();
  return { mesh, dataDir, server, headers, get, out, findings, metrics };
}

test("a failing listener shows everywhere, fails no probe, and is gone once it recovers", async () => {
  const { mesh, get, out, findings, metrics } = await open();
  let isDown = true;
  mesh.on("emit", () => {
    if (isDown) throw new Error(`down${HOSTILE}`);
  });
  for (const name of [`alarm${HOSTILE}`, "calm"]) await mesh.ask(AGENT, { name });
  await expect.poll(() => mesh.status().events, PATIENCE).toMatchObject({ waiting: 2, failing: 1 });

  expect(await out("status")).toContain("Events waiting: 2");
  for (const page of [await out("status"), await out("health")]) {
    expect(page).toContain(`2 events wait; the oldest is "alarm${ESCAPED}" of ${AGENT}, for `);
    expect(page).toContain(`a listener fails for 1 agent: down${ESCAPED}`);
  }
  expect(JSON.parse(await out("status --json")).events).toMatchObject({
    oldest: { agent: AGENT, name: `alarm${HOSTILE}` },
    error: `down${HOSTILE}`,
  });
  expect(await findings()).toMatchObject([{ grade: "attention", cure: "logs --grep listener" }]);
  const text = await metrics();
  expect(text).toContain("\nmesh_events_waiting 2\n");
  expect(text).toContain("\nmesh_events_failing_agents 1\n");
  expect(Number(/^mesh_events_oldest_seconds (.+)$/m.exec(text)[1])).toBeGreaterThan(0);
  for (const probe of ["/healthz", "/readyz"]) expect((await get(probe)).status).toBe(200);

  expect(await out("backup")).toContain("0 messages, 2 events");
  expect(await out("backup list")).toMatch(/MESSAGES +EVENTS/);
  expect(await out("freeze")).toContain("; 2 events");
  await mesh.thaw();

  isDown = false;
  await expect.poll(() => mesh.status().events, { timeout: 60_000 }).toBeUndefined();
  expect(await findings()).toEqual([]);
  expect(await out("status")).not.toContain("Events");
  expect(await metrics()).toContain("\nmesh_events_waiting 0\n");
});

test("events without a listener are mentioned, and need no attention", async () => {
  const { mesh, out, findings, metrics } = await open();
  await mesh.ask(AGENT, { name: "alarm" });
  await expect.poll(() => out("status"), PATIENCE).toContain("the app has no listener");
  expect(await findings()).toEqual([]);
  expect(await metrics()).toContain("\nmesh_events_without_listener 1\n");
});

test("a refused event is listed with its error, and is replayed once there is a listener", async () => {
  const { mesh, dataDir, server, headers, out, findings } = await open();
  const off = mesh.on("emit", () => {
    throw refuse("GONE", `no such hook${HOSTILE}`);
  });
  for (const value of [7, 8]) await mesh.ask(AGENT, { name: `alarm${HOSTILE}`, value });
  await expect.poll(() => mesh.deadLetters.list(), PATIENCE).toHaveLength(2);
  const [second, first] = mesh.deadLetters.list().map(({ id }) => id);

  const [{ grade, cure }] = await findings();
  expect([grade, cure]).toEqual(["attention", "dead-letters --reason listener-failed"]);
  const page = await out(cure);
  expect(page).toMatch(/listener-failed +depot\/freezer-1 /);
  expect(page).toContain(`event "alarm${ESCAPED}" 7`);
  expect(page).toContain(`error of ${second}, ${first}: GONE: no such hook${ESCAPED}`);
  expect(await out("dead-letters summary")).toMatch(/listener-failed +2/);

  const client = new Client({ name: "test", version: "1" });
  const url = new URL("/mcp", server.origin);
  await client.connect(new StreamableHTTPClientTransport(url, { requestInit: { headers } }));
  const { content } = await client.callTool({ name: "dead-letters", arguments: {} });
  await client.close();
  expect(content[0].text).toContain(`GONE: no such hook${ESCAPED}`);

  off();
  for (const selection of [first, "--all"])
    expect(await commandLine(dataDir, `dead-letters replay ${selection}`)).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("refused, because the app has no listener"),
    });
  const values = [];
  mesh.on("emit", ({ value }) => void values.push(value));
  expect(await out(`dead-letters replay ${first}`)).toContain("accepted");
  await expect.poll(() => values, PATIENCE).toEqual([7]);
  expect(await out("dead-letters discard --reason listener-failed")).toContain("1 dead letter");
  expect(await findings()).toEqual([]);
});
