// MCP without sessions, tested with the SDK's client against the HTTP front end of a fake mesh.

import {
  Client,
  type ElicitResult,
  StreamableHTTPClientTransport,
} from "@modelcontextprotocol/client";
import { afterEach, assert, beforeEach, expect, test } from "vitest";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { COMMANDS } from "../cli/commands.ts";
import { isServedRemotely } from "../command/command.ts";
import { HttpServer } from "../http-server.ts";

const TOKEN = "t".repeat(43);
const AGENT = "sector-1/cluster-1/agent-1";
const KILL = { name: "kill", arguments: { target: AGENT } };

let fake: FakeMesh;
let server: HttpServer;
const clients: Client[] = [];

beforeEach(async () => {
  fake = new FakeMesh();
  server = await HttpServer.open({
    address: { host: "127.0.0.1", port: 0 },
    token: TOKEN,
    commands: COMMANDS,
    mesh: Promise.resolve(fake.mesh),
    nowMs: () => 1_000,
  });
});

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close();
  await server.close();
});

/** A client that knows no earlier revision. With `answer`, it can prompt its user. */
async function connect(
  answer?: (question: string) => ElicitResult,
  token = TOKEN,
): Promise<Client> {
  const capabilities = answer === undefined ? {} : { elicitation: { form: {} } };
  const versionNegotiation = { mode: { pin: "2026-07-28" } };
  const client = new Client({ name: "test", version: "1" }, { capabilities, versionNegotiation });
  if (answer !== undefined)
    client.setRequestHandler("elicitation/create", ({ params }) => answer(params.message));
  const requestInit = { headers: { authorization: `Bearer ${token}` } };
  await client.connect(
    new StreamableHTTPClientTransport(new URL("/mcp", server.origin), { requestInit }),
  );
  clients.push(client);
  return client;
}

async function tokenFrom(client: Client): Promise<string> {
  const { structuredContent } = await client.callTool(KILL);
  return (structuredContent as { confirm: string }).confirm;
}

test("a client lists the tools, calls one, reads a resource and completes an address", async () => {
  const client = await connect();
  const { tools } = await client.listTools();
  assert.lengthOf(tools, COMMANDS.filter(isServedRemotely).length);
  const { structuredContent } = await client.callTool({ name: "status" });
  expect(structuredContent).toMatchObject({ agents: { total: 24 } });
  const { contents } = await client.readResource({ uri: `mesh://agent/${AGENT}` });
  assert.include(JSON.stringify(contents), AGENT);
  await expect(client.readResource({ uri: "mesh://nothing" })).rejects.toThrow("no resource");
  const { completion } = await client.complete({
    ref: { type: "ref/resource", uri: "mesh://agent/{+address}" },
    argument: { name: "address", value: "sector-1/" },
  });
  assert.lengthOf(completion.values, 2);
});

test("a client with a wrong token is refused", async () => {
  await expect(connect(undefined, "wrong")).rejects.toThrow();
});

test("a client that cannot prompt confirms a change with a token, once", async () => {
  const client = await connect();
  const confirmed = {
    name: "kill",
    arguments: { target: AGENT, confirm: await tokenFrom(client) },
  };
  assert.isEmpty(fake.calls);
  assert.isNotTrue((await client.callTool(confirmed)).isError);
  assert.isTrue((await client.callTool(confirmed)).isError);
  assert.deepEqual(fake.calls, [`kill ${AGENT}`]);
});

test("a client that can prompt asks its user, and a token does not replace their yes", async () => {
  let yes = false;
  const client = await connect((question) => {
    assert.include(question, `kill ${AGENT}`);
    return { action: "accept", content: { yes } };
  });
  const confirm = await tokenFrom(await connect());
  const declined = await client.callTool({ name: "kill", arguments: { target: AGENT, confirm } });
  expect(declined.structuredContent).toMatchObject({ error: { code: "CONSOLE_DECLINED" } });
  assert.isEmpty(fake.calls);
  yes = true;
  assert.isNotTrue((await client.callTool(KILL)).isError);
  assert.deepEqual(fake.calls, [`kill ${AGENT}`]);
});
