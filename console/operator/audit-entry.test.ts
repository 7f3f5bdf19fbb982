import { assert, describe, test } from "vitest";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { COMMANDS } from "../cli/commands.ts";
import { meshCommandNamed } from "../command/line.ts";
import { actOf } from "../command/operator-acts.ts";
import { followed, takeLastUndoEntries } from "../command/undo-entries.ts";
import { withoutSecrets } from "./audit-entry.ts";
import { operatorOf } from "./role.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const SECRET = "hunter2";
const JWT = "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJhIn0.c2ln";

describe("secrets are redacted from arguments", () => {
  test.each([
    "password",
    "passwordHash",
    "accessKey",
    "signingKey",
    "api_keys",
    "jwt",
    "x-api-key",
    "auth.token.value",
    "client_secret_id",
    "pin",
  ])("a member named %s", (name) => {
    const kept = withoutSecrets({ message: { [name]: [SECRET], to: "all" } });
    assert.deepEqual(kept, { message: { [name]: "•••", to: "all" } });
  });

  test.each([
    [
      "https://h/x?api_key=hunter2&token=hunter2&page=2",
      "https://h/x?api_key=•••&token=•••&page=2",
    ],
    ["postgres://user:hun/hunter2@h/db", "postgres://•••h/db"],
    ['{"password":"hunter2","x":1}', '{"password":•••,"x":1}'],
    ['{"password":"a\\"hunter2","x":1}', '{"password":•••,"x":1}'],
    [JSON.stringify({ in: '{"pin":"hunter2","x":1}' }), '{"in":"{\\"pin\\":•••,\\"x\\":1}"}'],
    ['{"x":1,"api_keys":["a","hunter2"]}', '{"x":1,"api_keys":•••'],
    ['{"password":"hunter2', '{"password":•••'],
    ["password = hunter2; port = 1", "password = •••; port = 1"],
    ["run it --token hunter2 --fast", "run it --token ••• --fast"],
    ["Cookie: a=b; c=hunter2", "Cookie: •••"],
    [`as ${JWT} says`, "as ••• says"],
    [Buffer.from("M3KT\u0001a token of this mesh").toString("base64url"), "•••"],
    ["it is slow: keyboards, https://h/x?mail=a@b", "it is slow: keyboards, https://h/x?mail=a@b"],
  ])("a text like %s", (text, kept) => {
    assert.deepEqual(withoutSecrets({ text }), { text: kept });
  });
});

test("the search for secrets is bounded, however long the input is", () => {
  const secret = `token=${"x".repeat(1_000)}`;
  const { message } = withoutSecrets({ message: Array.from({ length: 32 }, () => [secret]) });
  const kept = message as readonly unknown[];
  assert.deepEqual([kept[0], kept.at(-1)], [["token=•••"], "…"]);
});

test("operator actions are recorded as evidence without secrets", () => {
  const args = { address: AGENT, message: { password: SECRET, to: "all" } };
  const { mesh } = new FakeMesh();
  const { command } = actOf(mesh, meshCommandNamed(COMMANDS, "tell"), args, operatorOf());
  assert.equal(command, `tell ${AGENT} '{"password":•••,"to":"all"}'`);
});

test("changes shared between nodes contain no secrets, and can be undone", async () => {
  let changes: readonly unknown[] = [];
  const nodes = {
    get changes() {
      return changes;
    },
    rewriteChanges: async (change: (before: readonly unknown[]) => readonly unknown[]) => {
      changes = change(changes);
    },
  };
  const mesh = Object.assign(new FakeMesh().mesh, { nodes }) as unknown as Mesh;
  const args = { action: "avoid", target: AGENT, reason: `its password: ${SECRET}` };
  const avoided = async (): Promise<object> => ({ avoided: AGENT, changed: true });
  await followed(mesh, meshCommandNamed(COMMANDS, "route"), { args, order: undefined }, avoided);
  assert.lengthOf(changes, 1);
  assert.notInclude(JSON.stringify(changes), SECRET);
  const [{ inverse }] = await takeLastUndoEntries(mesh);
  assert.deepEqual(inverse, { command: "route", args: { action: "allow", target: AGENT } });
});
