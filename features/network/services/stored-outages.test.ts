import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { KeyRecords } from "../devices/key-records.ts";
import { OutageLog } from "./outage-log.ts";
import { restartCount } from "./restart-policy.ts";

const fixture = JSON.parse(
  readFileSync(new URL("../../../test/fixtures/outages.json", import.meta.url), "utf8"),
);

async function opened(name: string): Promise<OutageLog> {
  const records = new KeyRecords({
    load: async (names) => names.map((each) => ({ record: Buffer.from(fixture[each]) })),
    swap: () => expect.fail("nothing has changed"),
  } as never);
  const log = new OutageLog(name, {
    readOutages: (each) => records.outages(each),
    wallMs: () => 1_798_806_500_000,
    warn: ({ error }) => expect.fail(`${error}`),
  });
  log.sync();
  await log.syncing;
  return log;
}

test("stored outages open with their restarts and their alert", async () => {
  const [auth, legacy] = await Promise.all([opened("service:auth"), opened("service:legacy")]);
  expect(auth.outages).toEqual([
    {
      startMs: 1_798_806_411_266,
      endMs: 1_798_806_412_151,
      reason: "GET /auth answered 502",
      restarts: [{ atMs: 1_798_806_411_801, isManual: true, exitCode: 0 }],
    },
  ]);
  expect([legacy.open?.isGivenUp, restartCount(legacy.outages)]).toEqual([true, 3]);
  expect(legacy.alarm).toEqual({ level: "given up", sinceMs: 1_798_806_411_272 });
});
