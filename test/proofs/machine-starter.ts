// The starter under app.service: each fault happens during transfers, and the ledger is audited after it.
import assert from "node:assert/strict";
import { until } from "../support/waiting.ts";
import { MachineLedger } from "./machine-ledger.ts";
import { type MachineStep, MachineUnit, pageLines } from "./machine-unit.ts";
import { count } from "./proof.ts";
import { MAX_WAIT_MS, type VirtualMachine } from "./virtual-machine.ts";

const JOURNAL_FAILS = /^critical +journal/m;

export function starterSteps(machine: VirtualMachine, cuts: number): MachineStep[] {
  const unit = new MachineUnit(machine, "app", "app");
  const ledger = new MachineLedger(machine.appPort);

  const audited = async (counted: string, fault: () => Promise<void>) => {
    const before = ledger.acknowledged.length;
    await ledger.underLoad(fault);
    assert.deepEqual(await ledger.audit(), { lost: 0, twice: 0 });
    return {
      count: `${counted}, ${count(ledger.acknowledged.length - before, "transfers")}`,
      outcome: `0 lost, 0 twice; ${await unit.usage()}`,
    };
  };

  const install = async () => {
    await unit.install("sudo useradd --system --home-dir /opt/app");
    assert.match(await machine.type(...pageLines("cd /opt/app")), /^ok +mesh/m);
    // For the backup. It applies from the next start.
    await machine.type(
      "install -d -o app -g app /mnt/backups",
      "sed -i '/^ProtectSystem/a ReadWritePaths=/mnt/backups' /etc/systemd/system/app.service",
      "systemctl daemon-reload",
    );
    return audited("1 install", () => unit.mustRun());
  };

  const fillDisk = async (): Promise<void> => {
    const { refusals } = ledger;
    await unit.fillDisk();
    await until("a refused transfer", () => ledger.refusals > refusals, MAX_WAIT_MS);
    await unit.shows("health", (text) => JOURNAL_FAILS.test(text));
  };

  const fullDisk = async (): Promise<void> => {
    await fillDisk();
    await unit.freeDisk();
    await unit.shows("health", (text) => /^ok +mesh/m.test(text) && !JOURNAL_FAILS.test(text));
    await unit.mustRun();
  };

  const cutWhileFull = async (): Promise<void> => {
    await fillDisk();
    await machine.cutPower();
    await machine.boot();
    await unit.triedToStart();
    await unit.freeDisk();
  };

  // Also the ledger's control: it has to miss exactly the transfers that came after the backup.
  const restore = async () => {
    await unit.checkFiles();
    await machine.type("cd /opt/app", ...pageLines("npx mesh-30k backup"));
    const saved = ledger.acknowledged.length;
    await ledger.underLoad(async () => {});
    await machine.type(
      "systemctl stop app",
      "cd /opt/app",
      "export MESH_DATA=/var/lib/app/data",
      ...pageLines('mv "$MESH_DATA"'),
      "systemctl start app",
    );
    const later = ledger.acknowledged.length - saved;
    assert.deepEqual(await ledger.audit(), { lost: later, twice: 0 });
    return { count: "1 restore", outcome: `only the ${later} later transfers are missing` };
  };

  const cut: MachineStep = ["starter: power cut", () => audited("1 cut", () => unit.cutPower())];
  return [
    ["starter: installed as the page says", install],
    ["starter: reboot", () => audited("1 reboot", () => unit.reboot())],
    ...Array.from({ length: cuts }, () => cut),
    ["starter: full disk", () => audited("1 full disk", fullDisk)],
    ["starter: power cut and boot with a full disk", () => audited("1 cut", cutWhileFull)],
    ["starter: backup and restore", restore],
  ];
}
