// `resolveName`, `find` and `tap` when a mesh or a tap ends.
import { expect, test } from "vitest";
import { openMesh } from "../support/embedded.ts";
import { expectRightAtStop, tree } from "../support/lookups.ts";
import { agentModule, until } from "../support/mesh.ts";

const agent = agentModule("depot");

test("a mesh that stops does not report its agents as unknown or missing", async () => {
  const mesh = await openMesh({ agent, tree });
  await until("all children", () => mesh.status().children?.active === 16);
  await expectRightAtStop(mesh, "depot-1");
});

test("a tap that is closed before its first read does not count against the limit", async () => {
  const mesh = await openMesh({ agent, tree });
  for (let nth = 0; nth < 20; nth++)
    expect(await (await mesh.tap("depot-1/sensor")).return()).toMatchObject({ done: true });
});
