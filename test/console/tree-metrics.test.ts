// Metrics by group, role and schedule, in virtual time.
import { expect, test } from "vitest";
import { familiesText } from "../../console/reports/metrics-text.ts";
import {
  MAX_OWN_SERIES,
  roleFamilies,
  scheduleFamilies,
} from "../../console/reports/tree-metrics.ts";
import { defineAgent } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DAY_MS = 86_400_000;
const lamp = defineAgent({
  init: () => ({}),
  async receive(_, message, ctx) {
    if (message === "crash") throw new Error("crashed");
    if (message === "wait") await ctx.timers.sleep(1000);
  },
});
const start = (tree, more) =>
  testMesh({ agent: { lamp, meter: { ...lamp } }, tree, log: "silent", ...more });
const linesOf = (mesh) =>
  familiesText({ ...roleFamilies(mesh.live), ...scheduleFamilies(mesh) }).split("\n");

test("each role of a group has its own counts", async () => {
  const mesh = await start({
    cab07: { intensity: { maxRestarts: 1 }, agents: { meter: 1, lamp: ["p17", "p18"] } },
    line: { clusters: 3, agents: { lamp: 2 } },
  });
  for (let i = 0; i < 2; i++) await mesh.ask("cab07/lamp-p18", "crash").catch(() => {});
  for (const agent of ["line-1/lamp-2", "line-3/lamp-1"])
    for (let i = 0; i < 3; i++) mesh.tell(agent, "wait");
  await mesh.advance(100);
  expect(linesOf(mesh)).toEqual(
    expect.arrayContaining([
      'mesh_role_agents{group="cab07",role="lamp"} 2',
      'mesh_role_active_agents{group="cab07",role="lamp"} 1',
      'mesh_role_active_agents{group="line",role="lamp"} 6',
      'mesh_role_restarts_total{group="cab07",role="lamp"} 1',
      'mesh_role_restarts_total{group="cab07",role="meter"} 0',
      'mesh_role_mailbox_messages{group="line",role="lamp"} 4',
      'mesh_role_mailbox_messages{group="cab07",role="lamp"} 0',
    ]),
  );
});

test("a schedule counts its missed quorums, but not what was cancelled", async () => {
  const daily = (payload, select) => ({ cron: "0 22 * * *", payload, select });
  const schedules = { dim: daily("dim", "lamp"), broken: daily("crash", "meter") };
  const mesh = await start({ cab07: { agents: { lamp: 2, meter: 1 } } }, { schedules });
  expect(linesOf(mesh)).toContain('mesh_schedule_quorums_missed_total{schedule="broken"} 0');
  await mesh.operations.cancel("dim@2030-01-01T22:00:00.000Z");
  await mesh.advance(2 * DAY_MS);
  expect(linesOf(mesh).filter((line) => line.startsWith("mesh_schedule"))).toEqual([
    'mesh_schedule_occurrences_total{schedule="dim"} 1',
    'mesh_schedule_occurrences_total{schedule="broken"} 2',
    'mesh_schedule_quorums_missed_total{schedule="dim"} 0',
    'mesh_schedule_quorums_missed_total{schedule="broken"} 2',
    'mesh_schedule_failing{schedule="dim"} 0',
    'mesh_schedule_failing{schedule="broken"} 1',
  ]);
});

test("beyond the limit, groups share the series of their role", async () => {
  const groups = Array.from({ length: MAX_OWN_SERIES + 20 }, (_, i) => [
    `cab${i}`,
    { agents: { lamp: 2 } },
  ]);
  const mesh = await start({ ...Object.fromEntries(groups), depot: { agents: { meter: 3 } } });
  const lines = linesOf(mesh).filter((line) => line.startsWith("mesh_role_agents"));
  expect(lines.slice(MAX_OWN_SERIES)).toEqual([
    'mesh_role_agents{group="(other)",role="lamp"} 40',
    'mesh_role_agents{group="(other)",role="(other)"} 3',
  ]);
});
