// Proves that the systemd units of docs/deployment.md work on a small Debian system, and recover from its faults.
import { rmSync } from "node:fs";
import { buildImage, machineDirectory, onHost, whyNoDebian } from "./debian-image.ts";
import { addContainerFiles, containerSteps } from "./machine-containers.ts";
import { fleetSteps } from "./machine-fleet.ts";
import { imageSteps, installImageSources } from "./machine-images.ts";
import { installProjects } from "./machine-projects.ts";
import { starterSteps } from "./machine-starter.ts";
import type { MachineStep } from "./machine-unit.ts";
import type { Proof, Row, Trial } from "./proof.ts";
import { MAX_WAIT_MS, type MachineSize, VirtualMachine } from "./virtual-machine.ts";

/** One machine of a proof. */
interface Setup {
  readonly size: MachineSize;
  readonly hasDocker: boolean;
  /** Writes its files on the host. */
  readonly install: (directory: string) => Promise<void>;
  readonly stepsOf: (machine: VirtualMachine) => MachineStep[];
}

const SMALL = {
  size: { cores: 4, memoryMiB: 1024, commandMs: MAX_WAIT_MS },
  hasDocker: false,
  install: installProjects,
};

/** Docker needs more than 1 GB to start twenty containers at once. */
const CONTAINERS: Setup = {
  size: { cores: 4, memoryMiB: 3072, commandMs: 4 * MAX_WAIT_MS },
  hasDocker: true,
  install: (directory) => installProjects(directory).then(() => addContainerFiles(directory)),
  stepsOf: containerSteps,
};

/** It runs three nodes and their servers. */
const IMAGES: Setup = {
  size: { cores: 1, memoryMiB: 4096, commandMs: 12 * MAX_WAIT_MS },
  hasDocker: true,
  install: installImageSources,
  stepsOf: imageSteps,
};

/** Boots a fresh disk, and stops at the first step that fails, because the others build on it. */
async function runSteps(
  directory: string,
  { size, stepsOf }: Setup,
  tell: Trial["tell"],
): Promise<Row[]> {
  await onHost(directory, "cp image disk");
  await using machine = await VirtualMachine.of(directory, size);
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

async function onNewMachine(setup: Setup, tell: Trial["tell"]): Promise<Row[]> {
  const why = whyNoDebian();
  if (why !== undefined)
    return [{ fault: "Debian in QEMU", count: "0 boots", outcome: `not run: ${why}`, holds: true }];
  const directory = machineDirectory();
  try {
    tell("builds the disk");
    await setup.install(directory);
    await buildImage(directory, setup.hasDocker);
    return await runSteps(directory, setup, tell);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

export const smallMachine: Proof = {
  name: "small-machine",
  question:
    "Does the starter's systemd unit survive reboots, power cuts and a full disk with 1 GB of memory?",
  run: ({ full, tell }) =>
    onNewMachine({ ...SMALL, stepsOf: (machine) => starterSteps(machine, full ? 10 : 1) }, tell),
};

export const smallFleet: Proof = {
  name: "small-fleet",
  question:
    "Does a fleet's systemd unit survive reboots, power cuts and a full disk with 1 GB of memory, and judge the containers of a real Docker engine?",
  run: async ({ tell }) => [
    ...(await onNewMachine({ ...SMALL, stepsOf: fleetSteps }, tell)),
    ...(await onNewMachine(CONTAINERS, tell)),
    ...(await onNewMachine(IMAGES, tell)),
  ],
};
