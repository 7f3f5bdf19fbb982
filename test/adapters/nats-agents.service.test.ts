// NATS agents, against a real nats-server and two clients of its protocol: one in Python, one on a raw socket.
import { mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, beforeAll, describe } from "vitest";
import type { Mesh, NatsAgentOptions } from "../../index.ts";
import { createMesh, readyValue, SMALL, until } from "../support/mesh.ts";
import { freePort, NatsServer, natsProgram } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";
import { RawNats } from "../support/raw-nats.ts";
import { consoleOf, shape } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

const test = testWith("nats-server", "python3");

const ONE = "sector-1/cluster-1/agent-1";
const ROOT = fileURLToPath(new URL("../../", import.meta.url));

let server: NatsServer;

beforeAll(async () => {
  server = await NatsServer.start();
});

afterAll(async () => {
  await server.stop();
});

function start(prefix: string, more: Partial<NatsAgentOptions> = {}): Promise<Mesh> {
  const nats = { url: server.url, prefix, backoffMs: 5, maxBackoffMs: 50, ...more };
  return createMesh({ ...SMALL, agent: { nats } });
}

async function failure(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    (value) => `resolved: ${JSON.stringify(value)}`,
    (error: Error) => error.message,
  );
}

test("a dependency-free Python process, started as in the guide, serves forty agents", async () => {
  const cwd = mkdtempSync(join(tmpdir(), "mesh-python-"));
  const port = String(await freePort());
  const places = { "nats-server": `${natsProgram()} -a 127.0.0.1 -p ${port}`, "4222": port };
  symlinkSync(join(ROOT, "examples"), join(cwd, "examples"));
  const config = readFileSync(join(ROOT, "examples/nats-worker/mesh.yaml"), "utf8");
  writeFileSync(join(cwd, "mesh.yaml"), placed(config, places));
  const here = { ...places, "examples/nats-worker/mesh.yaml": "mesh.yaml" };
  const { typed, shown } = consoleOf("docs/adapters.md", "$ nats-server");
  const [server, ...others] = typed;
  await using terminal = new Terminal(cwd, here);
  terminal.type(server);
  await terminal.says(/Server is ready/);
  terminal.type(...others);
  for (const line of shown) await terminal.says(shape(line));
  terminal.type(`ask sector-2/cluster-2/agent-5 '{"celsius": 90}'`);
  await terminal.says(/CONFLICT {\s+"type": "DATA_CONTRADICTION"/);
  terminal.type(`broadcast '{"celsius": 37}'`, `inspect ${ONE}`);
  await terminal.says(/40 received, 40 acknowledged/);
  // The outbound latency comes from the timestamps.
  await terminal.says(/^restarts +0, .*\n.*\nlatency +(?!0ms)[\d.]+m?s$/m);
});

test("an agent whose probes get a 5xx is offline until one succeeds", async () => {
  let isBroken = true;
  const raw = await RawNats.start(server.port, "sick.probe.>", ({ subject }) =>
    isBroken && subject.endsWith(".1.1.1") ? { code: 500, text: "no disk" } : { state: 1 },
  );
  const nats = { url: server.url, prefix: "sick", probe: true };
  await using mesh = await createMesh({ ...SMALL, heartbeatMs: 300, agent: { nats } });
  const offline = () => mesh.agents({ state: "offline" }).map(({ agentId }) => agentId);
  await until("only it is offline", () => `${offline()}` === ONE);
  isBroken = false;
  await until("it is back", () => offline().length === 0);
  raw.stop();
});

describe("a message", () => {
  test("is a request on its agent's subject, with the same id for all attempts", async () => {
    const answers: unknown[] = [{ state: 0 }, { code: 503, text: "busy" }, undefined, "", 7];
    const raw = await RawNats.start(server.port, "raw.ask.>", () => answers.shift());
    await using mesh = await start("raw", { timeoutMs: 100 });
    const answer = await mesh.ask("sector-3/cluster-2/agent-5", { order: "tea" });
    assert.isUndefined(readyValue(answer), "an empty answer is READY without a value");
    assert.lengthOf(raw.asked, 4, "not yet, busy and no answer are asked again");
    const [{ subject, json }] = raw.asked;
    assert.equal(subject, "raw.ask.3.2.5");
    assert.equal(json.agent, "sector-3/cluster-2/agent-5");
    assert.deepEqual(json.message, { order: "tea" });
    assert.lengthOf(new Set(raw.asked.map((asked) => JSON.stringify(asked))), 1);
    assert.equal(readyValue(await mesh.ask(ONE, "any JSON")), 7);
    assert.notEqual(raw.asked[4].json.id, json.id);
    raw.stop();
  });

  test("that is refused or gets an oversized answer is not retried", async () => {
    const raw = await RawNats.start(server.port, "no.ask.>", ({ json }) => {
      if (json.message === "no") return { code: 403, text: "not you" };
      return json.message === "broken" ? "{" : "x".repeat(2_000);
    });
    await using mesh = await start("no", { maxResponseBytes: 1_000 });
    assert.match(await failure(mesh.ask(ONE, "no")), /no\.ask\.1\.1\.1: 403 not you/);
    assert.equal((await mesh.inspect(ONE)).failed, 0, "a 4xx is no failure of the agent");
    const [two, three] = ["sector-1/cluster-1/agent-2", "sector-1/cluster-1/agent-3"];
    assert.match(await failure(mesh.ask(two, "broken")), /that is not JSON/);
    assert.match(await failure(mesh.ask(three, "long")), /2000 bytes, more than 1000/);
    assert.lengthOf(raw.asked, 3);
    raw.stop();
  });

  test("that is too large for the server is refused, and is no agent failure", async () => {
    await using mesh = await createMesh({
      ...SMALL,
      maxPayloadBytes: 250_000,
      agent: { nats: { url: server.url, prefix: "large" } },
    });
    // A control character takes six bytes in JSON.
    const text = "\u0001".repeat(200_000);
    const error = await mesh.ask(ONE, text).catch((reason) => reason);
    assert.include(error, { name: "RefusalError", code: "MESH_PAYLOAD_TOO_LARGE" });
    assert.match(error.message, /the server accepts at most/);
  });

  test("without a deadline is abandoned after its attempts if a subscriber never replies", async () => {
    const raw = await RawNats.start(server.port, "mute.ask.>", () => undefined);
    await using mesh = await start("mute", { timeoutMs: 20, attempts: 3 });
    mesh.tell(ONE, "anybody?");
    await until("the incident", () =>
      mesh.incidents().some(({ error }) => error.includes("after 3 attempts")),
    );
    raw.stop();
  });

  test("is not sent until its agent's process has announced itself", async () => {
    const raw = await RawNats.start(server.port, "shy.ask.>", () => "1");
    await using mesh = await start("shy", { presenceMs: 300 });
    const [near, far] = [ONE, "sector-2/cluster-1/agent-1"];
    const silent = await mesh.ask(near, "are you there?", { timeoutMs: 100 });
    assert.equal(silent.state, 0);
    assert.lengthOf(raw.asked, 0);
    const beat = setInterval(() => raw.publish("shy.here.2"), 50);
    assert.equal(readyValue(await mesh.ask(far, "and you?")), 1);
    assert.equal((await mesh.ask(near, "still not?", { timeoutMs: 100 })).state, 0);
    assert.deepEqual([...new Set(raw.asked.map(({ subject }) => subject))], ["shy.ask.2.1.1"]);
    clearInterval(beat);
    raw.stop();
  });
});

describe("a task", () => {
  const to = "sector-1/cluster-1";

  test("is handed back if its first request is refused, but not once it may have begun", async () => {
    let codes: number[] = [];
    const raw = await RawNats.start(server.port, "busy.ask.>", ({ json }) =>
      codes.length > 0 ? { code: codes.shift(), text: "not now" } : { by: json.agent },
    );
    await using mesh = await start("busy");
    // A request before the connection is open would be handed back too.
    assert.equal((await mesh.broadcast("connect")).ready, 40);
    const delegate = async (...refusals: number[]) => {
      codes = refusals;
      raw.asked.length = 0;
      const { agent, answer, tried } = await mesh.delegate("job", { to, timeoutMs: 60_000 });
      assert.deepEqual(readyValue(answer), { by: agent });
      return { requests: raw.asked.length, agents: tried.length };
    };
    assert.deepEqual(await delegate(502, 503), { requests: 3, agents: 1 });
    assert.deepEqual(await delegate(503), { requests: 2, agents: 2 });
    assert.deepEqual(await delegate(429), { requests: 2, agents: 2 });
    assert.equal(mesh.status().restarts.agents, 0);
    raw.stop();
  });

  test("leaves the agents whose subjects have no responder", async () => {
    const raw = await RawNats.start(server.port, "few.ask.1.1.5", () => "1");
    await using mesh = await start("few");
    const tasks = [1, 2, 3, 4, 5].map((job) => mesh.delegate(job, { to, timeoutMs: 60_000 }));
    const results = await Promise.all(tasks);
    for (const result of results) assert.deepInclude(result, { agent: `${to}/agent-5` });
    assert.isTrue(results.some(({ tried }) => tried.length > 1));
    assert.sameMembers(
      raw.asked.map(({ json }) => json.message),
      [1, 2, 3, 4, 5],
    );
    raw.stop();
  });

  test("that is idempotent reaches the fifth agent after four have answered 4xx", async () => {
    const raw = await RawNats.start(server.port, "gone.ask.>", () =>
      raw.asked.length <= 4 ? { code: 404, text: "no model" } : "1",
    );
    await using mesh = await start("gone");
    const { answer, tried } = await mesh.delegate("job", { to, idempotent: true });
    assert.deepEqual([readyValue(answer), tried.length], [1, 5]);
    raw.stop();
  });
});

test("a server crash gives TRANSIT and quarantines no agent, and tells are delivered when the server is back", async () => {
  const own = await NatsServer.start();
  try {
    await using mesh = await start("outage", { url: own.url, attempts: 1 });
    let raw = await RawNats.start(own.port, "outage.ask.>", () => "1");
    assert.equal((await mesh.broadcast("before")).ready, 40);
    raw.stop();
    // There is no subscriber any more.
    assert.equal((await mesh.ask(ONE, "no process", { timeoutMs: 100 })).state, 0);
    await own.kill();
    assert.equal((await mesh.ask(ONE, "no server", { timeoutMs: 100 })).state, 0);
    mesh.tell(ONE, "patience");
    await until("it waits", async () =>
      JSON.stringify(await mesh.why(ONE)).includes("the NATS server does not answer"),
    );
    await own.start();
    raw = await RawNats.start(own.port, "outage.ask.>", () => "1");
    await until("what was told", () => raw.asked.some(({ json }) => json.message === "patience"));
    assert.equal((await mesh.broadcast("after")).ready, 40);
    assert.equal(mesh.status().restarts.agents, 0);
    raw.stop();
  } finally {
    await own.stop();
  }
});

test("a rejected login is logged once, and `why` names it when the message expires", async () => {
  const own = await NatsServer.start(["--user", "ann", "--pass", "right"]);
  const logFile = join(own.folder, "mesh.log");
  try {
    const logged = { log: "info", logFile, workers: 1 } as const;
    const url = own.url.replace("://", "://ann:wrong@");
    await using refused = await createMesh({ ...SMALL, ...logged, agent: { nats: { url } } });
    for (let i = 0; i < 3; i++)
      assert.equal((await refused.ask(ONE, "hello", { timeoutMs: 400 })).state, 0);
    const waitedFor = async (mesh: Mesh): Promise<string> => {
      const ended = async () => (await mesh.why(ONE)).waitedFor;
      return (await until("the end of its turn", ended)) as string;
    };
    assert.match(await waitedFor(refused), /Authorization Violation/);
    const lines = readFileSync(logFile, "utf8").split("\n");
    const said = lines.filter((line) => line.includes("Authorization Violation"));
    assert.lengthOf(said, 1);
    assert.notInclude(said[0], "wrong");
    await using mesh = await start("let.in", { url: own.url.replace("://", "://ann:right@") });
    await mesh.ask(ONE, "hello", { timeoutMs: 2_000 });
    assert.match(await waitedFor(mesh), /no responders on let\.in/);
  } finally {
    await own.stop();
  }
});

test.each([
  [{ url: "http://a" }, "agent.nats.url: expected URLs of NATS servers"],
  [{ url: [] }, "agent.nats.url: expected URLs of NATS servers"],
  [{ url: "nats://a", prefix: "a.*" }, "agent.nats.prefix: expected names of letters"],
  [{ url: "nats://a", presenceMs: 1 }, "agent.nats.presenceMs: expected a whole number from 10"],
  [{ url: "nats://a", probe: 1 }, "agent.nats.probe: expected true or false"],
  [{ url: "nats://a", token: { env: "NOT_SET" } }, "agent.nats.token: expected a variable that"],
  [{ url: "nats://a", tls: { pem: "x" } }, 'agent.nats.tls: unknown option "pem"'],
  [{ url: "nats://a", subject: "x" }, 'agent.nats: unknown option "subject"'],
])("invalid options are named in the error: %j", async (nats, sentence) => {
  const error = await failure(createMesh({ ...SMALL, agent: { nats: nats as never } }));
  assert.include(error, sentence);
});
