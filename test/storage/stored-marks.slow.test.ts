// A journal with marked tells and an event opens whole.
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { copyOfData } from "../support/fixtures.ts";
import { agentModule, call, createMesh, settled } from "../support/mesh.ts";

const agents = { account: 3, clerk: 1, office: 1, vault: 1, relay: 1 };

test("the tells are handled, the event arrives, and the dead letter is listed", async () => {
  await using mesh = await createMesh({
    agent: new URL("ledger-agents.mjs", agentModule("bank")),
    tree: { bank: { agents } },
    dataDir: copyOfData("marked-tells"),
    log: "silent",
  });
  const event = await new Promise((resolve) => mesh.on("emit", resolve));
  expect(event).toMatchObject({ agent: "bank/office", value: 1, redelivered: true });
  await settled(mesh);
  const moneyOf = async (name) => (await call(mesh, `bank/${name}`, { type: "report" })).money;
  expect([await moneyOf("account-2"), await moneyOf("clerk")]).toEqual([{ act: -1 }, { act: 3 }]);
  expect(mesh.deadLetters.list()).toMatchObject([{ reason: "failed", target: "bank/clerk" }]);
});

test.each(["before", "during"])(
  "an event whose listener finishes %s a stop neither delays it nor repeats",
  async (when) => {
    const options = {
      agent: new URL("ledger-agents.mjs", agentModule("bank")),
      tree: { bank: { agents } },
      dataDir: copyOfData("marked-tells"),
      log: "silent",
    };
    const heard = [];
    for (let start = 0; start < 2; start++) {
      const mesh = await createMesh(options);
      const idle = settled(mesh);
      mesh.on("emit", async ({ value }) => {
        await idle;
        await sleep(1500);
        heard.push(value);
      });
      await idle;
      if (when === "before") await expect.poll(() => heard).toEqual([1]);
      await mesh.stop({ deadlineMs: 600_000 });
      expect(heard).toEqual([1]);
    }
  },
);
