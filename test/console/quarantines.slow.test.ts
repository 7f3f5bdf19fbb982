// What the console, the KPIs and the log say about quarantined agents.
import { join } from "node:path";
import { expect, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { localLine } from "../../console/command/line.ts";
import { readTyped } from "../../console/command/typed-line.ts";
import { createStyle } from "../../console/terminal/style.ts";
import type { Mesh } from "../../index.ts";
import { call, startMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const LIAR = "sector-1/cluster-1/agent-4";
const TEN = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 10 };

async function type(mesh: Mesh, line: string): Promise<string> {
  const { command, invocation } = readTyped(COMMANDS, line);
  const data = await localLine(mesh, COMMANDS).call(command.name, invocation.args);
  return command.render(data, createStyle(false));
}

/** Has one agent contradict the others, and returns the output of the question. */
async function quarantineOne(mesh: Mesh): Promise<string> {
  await call(mesh, LIAR, { do: "note", id: 1 }).catch(() => {});
  const output = await type(mesh, `ask --one-truth --timeout 30s '{"do":"count"}'`);
  await until("a threat is open", () => mesh.threats.list().length === 1);
  return output;
}

test("--one-truth names the agents that it quarantines", async () => {
  await using mesh = await startMesh("commanded", { topology: TEN, workers: 1 });
  expect(await type(mesh, `ask --one-truth '{"do":"count"}'`)).not.toContain("Quarantined");
  expect(await quarantineOne(mesh)).toMatch(new RegExp(`Quarantined 1 agent .*\n- ${LIAR}$`));
  expect(mesh.status().agents.quarantined).toBe(1);
});

test("a quarantined agent lowers the availability, however many places for devices are free", async () => {
  const options = { topology: TEN, workers: 1, remoteKinds: { lamp: {} }, maxActive: 1000 };
  await using mesh = await startMesh("commanded", options);
  await quarantineOne(mesh);
  await until("it is missed", () => mesh.kpis().lastHour.missed.includes("meshAvailability"));
  expect(await type(mesh, "health")).toMatch(
    /missed in the last hour \(without the time before the start, .+ ago\): .*availability/,
  );
});

test("a stop warns that it lifts threats and quarantines, and only if there are any", async () => {
  const dataDir = temporaryDirectory();
  const logFile = join(temporaryDirectory(), "log");
  const options = { topology: TEN, workers: 1, dataDir, log: "warn", logFile } as const;
  const warnings = (mesh: Mesh) =>
    mesh.logs().filter(({ message }) => message.includes("this stop lifts"));
  const first = await startMesh("commanded", options);
  await quarantineOne(first).finally(() => first.stop());
  expect(warnings(first)).toMatchObject([
    { fields: { threats: [`rogue_agent of ${LIAR}`], quarantined: 1 } },
  ]);
  const second = await startMesh("commanded", options);
  const left = [second.threats.list().length, second.status().agents.quarantined];
  await second.stop();
  expect([left, warnings(second)]).toEqual([[0, 0], []]);
});
