import { afterEach, assert, beforeEach, test } from "vitest";
import { Host } from "../test/support/host.ts";
import { INITIALIZE } from "../test/support/mcp-initialize.ts";
import type { Person } from "../test/support/person.ts";

const host = new Host();
let client: Person;
let ended: Promise<number>;

beforeEach(async () => {
  await host.open();
  client = host.guest();
  ended = client.run("mcp");
  await client.hears(/serving the mesh of process \d+/);
});

afterEach(() => host.close());

test("stdout carries only the protocol, and the end of stdin exits with 0", async () => {
  client.type(JSON.stringify(INITIALIZE));
  await client.hears(/"id":1/);
  client.stdin.end();
  assert.equal(await ended, 0);
  const { id, result } = JSON.parse(client.out);
  assert.equal(id, 1);
  assert.deepInclude(result.serverInfo, { name: "mesh-30k" });
  assert.hasAllKeys(result.capabilities, ["tools", "resources", "completions"]);
});

test("plain text is skipped, an invalid message is reported on stderr, and the next one is answered", async () => {
  client.type("status", '{"status":true}', JSON.stringify(INITIALIZE));
  await client.hears(/"id":1/);
  assert.match(client.talk, /serving the mesh.*\nmcp: \S/);
  client.stdin.end();
  assert.equal(await ended, 0);
});

test("an unterminated request is not buffered forever: exit code 1", async () => {
  client.stdin.write("x".repeat(11 * 1_048_576));
  assert.equal(await ended, 1);
  assert.match(
    client.talk,
    /mcp: .*exceeded maximum size[\s\S]*the connection to the client failed/,
  );
});

test("exits with 69 when the mesh stops", async () => {
  await host.close();
  assert.equal(await ended, 69);
  assert.match(client.talk, /the mesh has closed the connection/);
});
