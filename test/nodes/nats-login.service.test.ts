// Nodes on a NATS server that requires authentication: a password (in an option or the URL) or a `.creds` file.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe } from "vitest";
import type { NodeOptions } from "../../base/api/mesh/node-api.ts";
import { openBus } from "../../features/network/nodes/open-bus.ts";
import { createMesh, until } from "../support/mesh.ts";
import { makeOperator } from "../support/nats-operator.ts";
import { NatsServer } from "../support/nats-server.ts";
import { Person } from "../support/person.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const PASSWORD = "1234-s3cret";
const log = { debug() {}, info() {}, warn() {}, error() {} };
const root = mkdtempSync(join(tmpdir(), "mesh-nats-login-"));
const { config, credentials } = makeOperator(root);
let guarded: NatsServer;
let signed: NatsServer;

beforeAll(async () => {
  guarded = await NatsServer.start(["--user", "ann", "--pass", PASSWORD]);
  signed = await NatsServer.start(["-c", config]);
}, 30_000);
afterAll(async () => {
  await Promise.all([guarded?.stop(), signed?.stop()]);
  rmSync(root, { recursive: true, force: true });
});

/** Joins, writes a record, and returns the outcome. */
async function joined(options: NodeOptions): Promise<string> {
  try {
    const bus = await openBus(options, "mesh", log);
    const { ok } = await bus.append("log", Buffer.from("a word"), undefined);
    await bus.close();
    return ok ? "joined" : "joined, and may not write";
  } catch (error) {
    return (error as Error).message;
  }
}

function withLogin({ url }: NatsServer, login: string): string {
  return url.replace("://", `://${login}@`);
}

describe("a server with a password", () => {
  test("accepts the password from the options or the URL", async () => {
    const { url } = guarded;
    assert.equal(await joined({ join: url, user: "ann", password: PASSWORD }), "joined");
    assert.equal(await joined({ join: withLogin(guarded, `ann:${PASSWORD}`) }), "joined");
    const server = withLogin(guarded, "ann");
    assert.equal(await joined({ join: server, password: PASSWORD }), "joined");
  });

  test("rejects other clients, and their attempted passwords are never printed", async () => {
    const url = withLogin(guarded, "ann:wr0ng-one");
    const said = await joined({ join: url });
    assert.equal(said, `nodes.join: ${guarded.url}: Authorization Violation`);
    const person = new Person({ cwd: root, createMesh });
    const size = "--sectors 1 --clusters 1 --agents 3 --workers 1 --no-repl".split(" ");
    const code = await person.run("start", ...size, "--data", join(root, "cli"), "--join", url);
    assert.notEqual(code, 0);
    assert.match(person.talk, /Authorization Violation/);
    assert.notInclude(person.talk + person.out, "wr0ng-one");
  });
});

test("a temporarily rejected client reconnects once it is accepted again, and reports the reason once", async () => {
  const login = (password: string): string[] => ["--user", "ann", "--pass", password];
  const server = await NatsServer.start(login(PASSWORD));
  const said: string[] = [];
  const error = (_: object, text: string): unknown => said.push(text);
  const options = { join: server.url, user: "ann", password: PASSWORD };
  const bus = await openBus(options, "mesh", { ...log, error });
  await server.kill();
  await server.start(login("another"));
  await until("it is refused", async () => said.length > 0);
  // By default the client gives up after two rejections.
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  await server.kill();
  await server.start();
  await until("it is back", async () => bus.connected);
  assert.deepEqual(said, ["the NATS server refuses this node's login; retrying"]);
  await bus.close();
  await server.stop();
}, 30_000);

test("a credentials file is read on each connect, and an unreadable one does not close the connection", async () => {
  const path = join(root, "renewed.creds");
  const whole = readFileSync(credentials);
  writeFileSync(path, whole);
  const server = await NatsServer.start(["-c", config]);
  const bus = await openBus({ join: server.url, credentials: path }, "mesh", log);
  writeFileSync(path, "half of i");
  await server.kill();
  await server.start();
  await until("it is back", async () => bus.connected);
  await bus.close();
  await server.stop();
}, 30_000);

test("a server in operator mode accepts only clients with a credentials file", async () => {
  assert.equal(await joined({ join: signed.url, credentials }), "joined");
  assert.match(await joined({ join: signed.url }), /Authorization Violation/);
}, 20_000);

test("the command line joins with a password, and with a credentials file", async () => {
  const start = async (name: string, ...how: string[]): Promise<string> => {
    const person = new Person({ cwd: root, createMesh, env: { MESH_JOIN_SECRET: "s".repeat(32) } });
    const size = "--sectors 1 --clusters 1 --agents 3 --workers 1 --no-repl".split(" ");
    const own = ["--data", join(root, name), "--node", name, "--run", "status"];
    assert.equal(await person.run("start", ...size, ...own, "--join", ...how), 0, person.talk);
    return person.out;
  };
  const password = [guarded.url, "--join-user", "ann", "--join-password", PASSWORD];
  assert.match(await start("one", ...password), /Node one: 1 sector/);
  assert.match(await start("two", signed.url, "--join-creds", credentials), /Node two: 1 sector/);
});
