// What the console, the KPIs and the log say about quarantined agents.
import { copyFileSync } from "node:fs";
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

test("a quarantine for a threat outlasts restarts, until its agent is healed", async () => {
  const options = { topology: TEN, workers: 1, dataDir: temporaryDirectory() };
  const inForce = (mesh: Mesh) => [mesh.threats.status().open, mesh.status().agents.quarantined];
  {
    await using mesh = await startMesh("commanded", options);
    await quarantineOne(mesh);
  }
  {
    await using mesh = await startMesh("commanded", options);
    expect(inForce(mesh)).toEqual([1, 1]);
    await expect(call(mesh, LIAR, { do: "count" })).rejects.toThrow("in quarantine");
    await mesh.heal(LIAR);
  }
  {
    await using mesh = await startMesh("commanded", options);
    expect(inForce(mesh)).toEqual([1, 0]);
    await mesh.threats.lift("threat-1", { by: "ada" });
  }
  await using mesh = await startMesh("commanded", options);
  expect(inForce(mesh)).toEqual([0, 0]);
});

test("stored threats of format 1 open", async () => {
  const dataDir = temporaryDirectory();
  copyFileSync(
    new URL("../fixtures/threats-1.json", import.meta.url),
    join(dataDir, "threats.json"),
  );
  await using mesh = await startMesh("commanded", { topology: TEN, workers: 1, dataDir });
  expect(mesh.threats.list()).toMatchObject([{ id: "threat-1", subject: LIAR, state: "open" }]);
  expect(mesh.agents({ state: "quarantined" })).toHaveLength(1);
});
