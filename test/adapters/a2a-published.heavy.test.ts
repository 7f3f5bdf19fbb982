// A mesh published over A2A, as seen by the library's own client, by versions 1.0 and 0.3, and by another mesh.
import { type Message, Role, type Task, TaskState } from "@a2a-js/sdk";
import {
  type Client,
  ClientFactory,
  DefaultAgentCardResolver,
  JsonRpcTransportFactory,
} from "@a2a-js/sdk/client";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { agentModule, createMesh, readyValue, until } from "../support/mesh.ts";

const { serveMesh }: typeof import("../../index.ts") = await import(
  new URL("../../dist/index.js", import.meta.url).href
);

const IMPEDANCE = "urn:mesh-30k:a2a:impedance:1";
const PERSON = "sector-1/cluster-2/agent-1";
const BUSY = "sector-2/cluster-1/agent-1";

let mesh: Mesh;
let server: Awaited<ReturnType<typeof serveMesh>>;
let headers: Record<string, string>;

beforeAll(async () => {
  mesh = await createMesh({
    // The second cluster of each sector consists of people.
    topology: {
      sectors: 2,
      clustersPerSector: 2,
      agentsPerCluster: 2,
      classes: { CLASS_A_EDGE: 1, CLASS_F_HUMAN: 1 },
    },
    agent: { CLASS_F_HUMAN: { human: {} }, default: agentModule("commanded") },
    workers: 1,
    heartbeatMs: 50,
    log: "silent",
  });
  server = await serveMesh(mesh);
  headers = { authorization: `Bearer ${server.token}` };
}, 60_000);
afterAll(async () => {
  await server.close();
  await mesh.stop({ deadlineMs: 0 });
});

function clientAt(where = "", version?: "0.3"): Promise<Client> {
  const fetchImpl: typeof fetch = (input, init = {}) =>
    fetch(input, {
      ...init,
      headers: { ...Object.fromEntries(new Headers(init.headers)), ...headers },
    });
  const legacyCompat = { enabled: version !== undefined };
  const options = { fetchImpl, legacyCompat };
  return new DefaultAgentCardResolver(options).resolve(`${server.origin}/${where}`).then((card) => {
    const interfaces = card.supportedInterfaces.filter(
      ({ protocolVersion }) => version === undefined || protocolVersion === version,
    );
    const transports = [new JsonRpcTransportFactory(options)];
    return new ClientFactory({ transports }).createFromAgentCard({
      ...card,
      supportedInterfaces: interfaces,
    });
  });
}

let messages = 0;

function request(value: unknown, more: Partial<Message> = {}, returnImmediately = false) {
  const content =
    typeof value === "string"
      ? { $case: "text" as const, value }
      : { $case: "data" as const, value };
  const message: Message = {
    messageId: `message-${++messages}`,
    contextId: "",
    taskId: "",
    role: Role.ROLE_USER,
    parts: [{ content, mediaType: "", filename: "", metadata: undefined }],
    metadata: undefined,
    extensions: [],
    referenceTaskIds: [],
    ...more,
  };
  const configuration = {
    acceptedOutputModes: [],
    taskPushNotificationConfig: undefined,
    returnImmediately,
  };
  return { tenant: "", message, configuration, metadata: undefined };
}

async function send(client: Client, ...args: Parameters<typeof request>): Promise<Task> {
  const sent = await client.sendMessage(request(...args));
  assert.property(sent, "status");
  return sent as Task;
}

const stateOf = (task: Task | undefined) => task?.status?.state;
const resultOf = (task: Task) => task.artifacts[0]?.parts[0]?.content?.value;

// biome-ignore lint/suspicious/noExplicitAny: what stands in it is what the test is about.
async function jsonOf(response: Response): Promise<any> {
  return response.json();
}

async function failure(promise: Promise<unknown>): Promise<Error> {
  return promise.then(
    (value) => assert.fail(`resolved: ${JSON.stringify(value)}`),
    (error: Error) => error,
  );
}

describe("the agent card", () => {
  test("shows anyone how to authenticate, and shows token holders the agents' skills and load", async () => {
    const at = `${server.origin}/.well-known/agent-card.json`;
    const read = async (more = {}) =>
      jsonOf(await fetch(at, { headers: { "a2a-version": "1.0", ...more } }));
    const open = await read();
    assert.equal(open.name, "mesh-30k");
    assert.equal(open.supportedInterfaces[0].url, `${server.origin}/a2a`);
    assert.deepEqual(open.securityRequirements, [{ schemes: { token: {} } }]);
    assert.notInclude(JSON.stringify(open), "puppet");
    assert.isUndefined(open.capabilities.extensions[0].params);

    const known = await read(headers);
    assert.deepEqual(
      known.skills.map(({ id }: { id: string }) => id),
      ["puppet", "human"],
    );
    const [{ uri, params }] = known.capabilities.extensions;
    assert.equal(uri, IMPEDANCE);
    assert.deepInclude(params, { availability: 1, queueDepth: 0 });
    assert.isAbove(params.skills.puppet.etaMs.p50, 0);
    assert.isAbove(params.skills.puppet.etaMs.p95, params.skills.puppet.etaMs.p50);
    assert.isAbove(params.skills.human.etaMs.p50, params.skills.puppet.etaMs.p50);
    assert.equal((await fetch(at, { headers: { authorization: "Bearer no" } })).status, 401);
  });
});

describe("a message to a published mesh", () => {
  test("goes to an agent with the skill, and its task completes with the agent's reply", async () => {
    const client = await clientAt();
    const metadata = { skill: "puppet" };
    const task = await send(client, { do: "echo", value: { tea: 2 } }, { metadata });
    assert.equal(stateOf(task), TaskState.TASK_STATE_COMPLETED);
    assert.deepEqual(resultOf(task), { tea: 2 });
    assert.deepInclude(task.metadata?.[IMPEDANCE], { state: 1 });
    const text = await send(client, { do: "echo", value: "text" }, { metadata });
    assert.equal(resultOf(text), "text");
    const old = await clientAt("", "0.3");
    assert.deepEqual(resultOf(await send(old, { do: "echo", value: 7 }, { metadata })), 7);
  });

  test("is delivered to the address it names, and its task is visible only there", async () => {
    const client = await clientAt(`a2a/${BUSY}/`);
    const task = await send(client, { do: "about" });
    assert.deepInclude(resultOf(task), { address: BUSY });
    assert.equal((await client.getTask({ tenant: "", id: task.id })).id, task.id);
    const elsewhere = await clientAt();
    const error = await failure(elsewhere.getTask({ tenant: "", id: task.id }));
    assert.match(error.name, /TaskNotFound/);
  });

  test("returns the same task when resent with the same id", async () => {
    const client = await clientAt(`a2a/${BUSY}/`);
    const twice = { messageId: "the same" };
    const note = { do: "note", id: "once" };
    const [one, other] = [await send(client, note, twice), await send(client, note, twice)];
    assert.equal(one.id, other.id);
    const seen = readyValue(await mesh.ask(BUSY, { do: "seen" })) as string[];
    assert.deepEqual(seen, ["once"]);
  });

  test("reflects the agent's outcome: conflict, timeout, failure, no capable agent", async () => {
    const client = await clientAt();
    const end = async (value: unknown, more = {}) => {
      const task = await send(client, value, { metadata: { skill: "puppet", ...more } });
      const said = task.status?.message?.parts.map(({ content }) => content?.value);
      return { state: stateOf(task), said, outcome: task.metadata?.[IMPEDANCE] };
    };
    const { TASK_STATE_FAILED: failed, TASK_STATE_REJECTED: rejected } = TaskState;
    const detail = { type: "DATA_CONTRADICTION", expected: 1, received: 2 };
    const conflict = await end({ do: "conflict", detail });
    assert.deepEqual(conflict.said, [detail.type, detail]);
    assert.deepInclude(conflict, { state: failed });
    assert.deepInclude(conflict.outcome, { state: -1, conflict: detail });
    const late = await end({ do: "sleep", ms: 60_000 }, { timeoutMs: 20 });
    assert.deepInclude(late, { state: failed });
    assert.deepInclude(late.outcome, { state: 0 });
    const broken = await end({ do: "fail", text: "no tea" });
    assert.include(String(broken.said), "no tea");
    const nobody = await end("x", { skill: "baking" });
    assert.deepInclude(nobody, { state: rejected });
    const wrong = await failure(end("x", { timeoutMs: "soon" }));
    assert.match(wrong.message, /timeout: expected a duration/);
  });

  test("can be followed, listed page by page, and cancelled", async () => {
    const client = await clientAt(`a2a/${BUSY}/`);
    const states: string[] = [];
    let id = "";
    const contextId = "a talk";
    for await (const { payload } of client.sendMessageStream(
      request({ do: "sleep", ms: 30 }, { contextId }),
    )) {
      states.push(`${payload?.$case}`);
      if (payload?.$case === "task") id = payload.value.id;
    }
    assert.deepEqual(states, ["task", "artifactUpdate", "statusUpdate"]);
    assert.equal(resultOf(await client.getTask({ tenant: "", id })), "slept");

    const long = await send(client, { do: "sleep", ms: 60_000 }, { contextId }, true);
    assert.equal(stateOf(long), TaskState.TASK_STATE_WORKING);
    const follower = client.resubscribeTask({ tenant: "", id: long.id });
    assert.equal((await follower.next()).value?.payload?.$case, "task");
    const query = { tenant: "", contextId, status: 0, pageSize: 1, pageToken: "" };
    const rest = { statusTimestampAfter: undefined };
    const first = await client.listTasks({ ...query, ...rest });
    assert.deepEqual([first.tasks[0].id, first.totalSize], [long.id, 2]);
    const second = await client.listTasks({ ...query, ...rest, pageToken: first.nextPageToken });
    assert.deepEqual([second.tasks[0].id, second.nextPageToken], [id, ""]);

    const canceled = await client.cancelTask({ tenant: "", id: long.id, metadata: undefined });
    assert.equal(stateOf(canceled), TaskState.TASK_STATE_CANCELED);
    const { value } = await follower.next();
    assert.equal(value?.payload?.$case, "statusUpdate");
    assert.isTrue((await follower.next()).done);
    const again = client.cancelTask({ tenant: "", id: long.id, metadata: undefined });
    assert.match((await failure(again)).name, /NotCancelable/);
    await mesh.restart(BUSY);
  });

  test("to a person waits for input: the caller can add a message, and a person decides", async () => {
    const client = await clientAt(`a2a/${PERSON}/`);
    const asked = await send(client, "May I?");
    assert.equal(stateOf(asked), TaskState.TASK_STATE_INPUT_REQUIRED);
    const { id: taskId } = asked;
    await send(client, "approve", { taskId }, true);
    const [item] = (await mesh.inbox.list()).filter(({ text }) => text === "May I?");
    assert.equal(item.state, "open");
    assert.deepInclude(item.comments[0], { text: "approve", by: "token" });
    await mesh.inbox.approve(item.itemId, { by: "anna" });
    const done = await until("decided", async () => {
      const task = await client.getTask({ tenant: "", id: taskId });
      return stateOf(task) === TaskState.TASK_STATE_COMPLETED ? task : undefined;
    });
    assert.deepInclude(resultOf(done as Task), { approved: true, by: "anna" });
    const late = await failure(send(client, "thanks", { taskId }));
    assert.match(late.name, /UnsupportedOperation/);
  });
});

test("a task needs the delegate permission, is audited, and is not created without the token", async () => {
  await using looking = await serveMesh(mesh, { tokenRole: "observe" });
  const ask = (token: string, method: string, params: unknown) =>
    fetch(`${looking.origin}/a2a`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Bearer ${token}` },
      body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
    });
  const message = { messageId: "1", role: "ROLE_USER", parts: [{ text: "x" }] };
  const refused = await ask(looking.token, "SendMessage", { message });
  assert.equal(refused.status, 403);
  assert.match((await jsonOf(refused)).error.message, /delegate: needs the role operate/);
  assert.equal((await ask(looking.token, "ListTasks", {})).status, 200);
  assert.equal((await ask("nobody", "ListTasks", {})).status, 401);

  const audit = `${server.origin}/v1/commands/audit?limit=100`;
  const { entries } = await jsonOf(await fetch(audit, { headers }));
  const faces = entries.filter(({ what }: { what: string }) => what === "delegate");
  assert.isAbove(faces.length, 0);
  for (const { face, who } of faces) assert.deepEqual([face, who], ["a2a", "token"]);
});

describe("a mesh that uses another mesh as an agent", () => {
  test("trusts the card until it learns otherwise, and gets replies and conflicts unchanged", async () => {
    // A client that ignored the card's polling interval would be too late.
    const patient = { backoffMs: 60_000, maxBackoffMs: 60_000 };
    const a2a = { url: server.origin, headers, ...patient };
    await using near = await createMesh({
      topology: {
        sectors: 1,
        clustersPerSector: 2,
        agentsPerCluster: 1,
        classes: { CLASS_A_EDGE: 1, CLASS_B_SERVERLESS: 1 },
      },
      agent: {
        CLASS_A_EDGE: { a2a: { ...a2a, skill: "puppet" } },
        CLASS_B_SERVERLESS: { a2a: { ...a2a, skill: "human" } },
      },
      workers: 1,
      heartbeatMs: 50,
      log: "silent",
    });
    const [agent, people] = ["sector-1/cluster-1/agent-1", "sector-1/cluster-2/agent-1"];
    const soonMs = (of: string): number => near.tasks.forecast(of).all.first?.p50Ms ?? 0;
    await until("people are believed to take their time", () => soonMs(people) > 10_000);
    assert.isBelow(soonMs(agent), 5_000);
    const detail = { type: "TEMPORAL_PARADOX", expected: "before", received: "after" } as const;
    const soon = { timeoutMs: 20_000 };
    const echo = await near.ask(agent, { do: "echo", value: [1, 2] }, soon);
    assert.deepEqual(readyValue(echo), [1, 2]);
    const conflict = await near.ask(agent, { do: "conflict", detail }, soon);
    assert.deepInclude(conflict, { state: -1, conflict: detail });
    const late = await near.ask(agent, { do: "sleep", ms: 60_000 }, { timeoutMs: 150 });
    assert.equal(late.state, 0);
  });
});
