// Proves that the systemd units of docs/deployment.md work on a small Debian system, and recover from its faults.
import { rmSync } from "node:fs";
import { buildImage, machineDirectory, onHost, whyNoDebian } from "./debian-image.ts";
import { fleetSteps } from "./machine-fleet.ts";
import { installProjects } from "./machine-projects.ts";
import { starterSteps } from "./machine-starter.ts";
import type { MachineStep } from "./machine-unit.ts";
import type { Proof, Row, Trial } from "./proof.ts";
import { VirtualMachine } from "./virtual-machine.ts";

/** Boots a fresh disk, and stops at the first step that fails, because the others build on it. */
async function runSteps(
  directory: string,
  stepsOf: (machine: VirtualMachine) => MachineStep[],
  tell: Trial["tell"],
): Promise<Row[]> {
  await onHost(directory, "cp image disk");
  await using machine = await VirtualMachine.of(directory);
  await machine.boot();
  const rows: Row[] = [];
  for (const [fault, step] of stepsOf(machine)) {
    try {
      const seen = await step();
      rows.push({ fault, ...seen, holds: true });
      tell(`${fault}: ${seen.outcome}`);
    } catch (error) {
      const outcome = (error as Error).message;
      const log = await machine.attempt("journalctl -n 60 -u app -u mesh-30k");
      tell(`${fault}: ${outcome}\n${log.text}`);
      return [...rows, { fault, count: "1 attempt", outcome, holds: false }];
    }
  }
  return rows;
}

async function onNewMachine(
  stepsOf: (machine: VirtualMachine) => MachineStep[],
  tell: Trial["tell"],
): Promise<Row[]> {
  const why = whyNoDebian();
  if (why !== undefined)
    return [{ fault: "Debian in QEMU", count: "0 boots", outcome: `not run: ${why}`, holds: true }];
  const directory = machineDirectory();
  try {
    tell("builds the disk");
    await installProjects(directory);
    await buildImage(directory);
    return await runSteps(directory, stepsOf, tell);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

export const smallMachine: Proof = {
  name: "small-machine",
  question:
    "Does the starter's systemd unit survive reboots, power cuts and a full disk with 1 GB of memory?",
  run: ({ full, tell }) => onNewMachine((machine) => starterSteps(machine, full ? 10 : 1), tell),
};

export const smallFleet: Proof = {
  name: "small-fleet",
  question:
    "Does a fleet's systemd unit survive reboots, power cuts and a full disk with 1 GB of memory?",
  run: ({ tell }) => onNewMachine(fleetSteps, tell),
};
