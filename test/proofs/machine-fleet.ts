// examples/fleet under mesh-30k.service: after each fault, it must know its services and every acknowledged route.
import assert from "node:assert/strict";
import { type MachineStep, MachineUnit, pageLines } from "./machine-unit.ts";
import type { VirtualMachine } from "./virtual-machine.ts";

/** The mocks that fail for half of each minute. */
const UNSTEADY = ["billing", "mail"];

function isOnlyLegacyDown(agents: string): boolean {
  const rows = [...agents.matchAll(/^\W*service:([\w-]+) .*/gm)];
  const down = rows.filter(([row, name]) => !/\bactive\b/.test(row) && !UNSTEADY.includes(name));
  return rows.length === 136 && down.map(([, name]) => name).join() === "legacy";
}

export function fleetSteps(machine: VirtualMachine): MachineStep[] {
  const unit = new MachineUnit(machine, "mesh-30k", "mesh");
  const avoided: string[] = [];

  const audited = async (count: string, fault: () => Promise<void>) => {
    const name = `service:api-${avoided.length + 1}`;
    const routed = await unit.command(`route avoid ${name}`);
    assert(routed.isOk, routed.text);
    avoided.push(name);
    await fault();
    await unit.shows("agents 'service:*' --limit 200", isOnlyLegacyDown);
    const routes = await unit.command("route list");
    assert.deepEqual(routes.text.match(/service:[\w-]+/g)?.sort(), avoided);
    assert.match((await unit.command("ask service:auth reload")).text, /ok"?: ?true/);
    await unit.mustRun();
    return { count, outcome: `the dead service is named; 0 routes lost; ${await unit.usage()}` };
  };

  const install = async () => {
    // The host has done the work of the other two lines, which need a network.
    const [, addUser] = pageLines("sudo apt-get install");
    await machine.type(
      addUser,
      "mv /root/fleet/* /opt/mesh",
      "chown -R mesh: /opt/mesh",
      "systemctl enable --now mocks",
    );
    await unit.install("sudo cp /opt/mesh");
    return audited("1 install", () => unit.mustRun());
  };

  const fullDisk = async (): Promise<void> => {
    await unit.fillDisk();
    await unit.shows("agents 'service:*' --limit 200", isOnlyLegacyDown);
    const routed = await unit.command("route avoid service:storage");
    assert(!routed.isOk, `a route that cannot be stored was accepted: ${routed.text}`);
    await unit.freeDisk();
  };

  return [
    ["fleet: installed as the page says", install],
    ["fleet: reboot", () => audited("1 reboot", () => unit.reboot())],
    ["fleet: full disk", () => audited("1 full disk", fullDisk)],
    ["fleet: power cut", () => audited("1 cut", () => unit.cutPower())],
  ];
}
