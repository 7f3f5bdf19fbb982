// Files that commands read and write, when a remote caller supplies the path.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { OperatorWorld } from "../support/operator-world.ts";

let world: OperatorWorld;
const inData = (...names: readonly string[]): string => join(world.dataDir, ...names);

beforeAll(async () => {
  world = await OperatorWorld.open();
  mkdirSync(inData("frozen"));
  writeFileSync(inData("frozen", "monday.mesh"), "");
});

afterAll(async () => {
  await world.close();
  rmSync(world.dataDir, { recursive: true });
});

const REFUSED: readonly [why: string, command: string, args: () => object][] = [
  ["over another", "freeze", () => ({ to: inData("frozen", "monday.mesh") })],
  ["over a backup", "freeze", () => ({ to: inData("backups", "monday", "state.mesh") })],
  ["elsewhere", "freeze", () => ({ to: inData("operators", "operators.json") })],
  ["out of the folder", "freeze", () => ({ to: `${inData("frozen")}/../../new.mesh` })],
  ["of what is none", "diff", () => ({ first: "/dev/zero", second: "/dev/zero" })],
  ["of another folder", "diff", () => ({ first: `${world.dataDir}-2/frozen/a.mesh` })],
  ["of another folder", "fork", () => ({ file: "/tmp/a.mesh" })],
  ["to another folder", "backup", () => ({ to: "/tmp" })],
  ["of another folder", "backup", () => ({ action: "list", to: "/tmp" })],
];

describe("whatever the role, no remote client can make the mesh", () => {
  test.each(REFUSED)("use a file %s: %s", async (_why, command, args) => {
    const reply = await world.run(command, args(), { token: world.token });
    assert.equal(reply.status, 403);
    assert.match(reply.message, /over HTTP and MCP expected/);
    const entry = (await world.audit()).at(-1);
    assert.deepInclude(entry, { what: command, outcome: "refused", reason: "role" });
  });

  test("overwrite a file through MCP, even over the control socket", async () => {
    const args = { to: inData("frozen", "monday.mesh") };
    assert.equal((await world.callTool(await world.mcp(), "freeze", args)).status, 403);
    const call = { id: 1, command: "freeze", arguments: args };
    const { error } = await world.say({ as: { face: "mcp" } }, call);
    assert.equal(error.code, "CONSOLE_FORBIDDEN");
    assert.isUndefined((await world.say(call)).error);
  });
});

test("a new file under frozen/ may be written, and frozen meshes in the data directory may be read", async () => {
  const token = world.token;
  const to = inData("frozen", "tuesday.mesh");
  assert.equal((await world.run("freeze", { to }, { token })).status, 200);
  const args = { first: inData("frozen", "none.mesh"), second: "live" };
  assert.match((await world.run("diff", args, { token })).message, /found no file/);
});

test("break-glass can freeze, but cannot use the file options", async () => {
  const { passphrase, code } = await world.breakGlass();
  const { cookie } = await world.ask("/v1/login/break-glass", {
    body: { passphrase, code: code() },
  });
  for (const args of [{ to: inData("frozen", "new.mesh") }, { noFile: true }]) {
    const { status, message } = await world.run("freeze", args, { cookie });
    assert.equal(status, 403);
    assert.match(message, /freeze with "\w+": needs the role operate/);
  }
  assert.equal((await world.run("freeze", { scope: "sector-1" }, { cookie })).status, 200);
});

test("every path argument of a mesh command is restricted for remote clients, or requires an admin", () => {
  const open = COMMANDS.flatMap(({ name, needs, parameters }) =>
    Object.entries(parameters)
      .filter(([, { file, value }]) => file === undefined && /^(file|dir)$/.test(value ?? ""))
      .map(([argument]) => (needs === "mesh" ? `${name} ${argument}` : "")),
  ).filter((each) => each !== "");
  // The first names a fork's settings and needs a step-up. The second is accepted only locally.
  assert.deepEqual(open.sort(), ["fork config", "threats rootSecret"]);
});
