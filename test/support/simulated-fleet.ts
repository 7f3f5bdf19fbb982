// A test mesh with a hub, a join endpoint and simulated devices, all in virtual time.

import { LocalDevices } from "../../devices/hub/hub.ts";
import { openDevices } from "../../devices/open-devices.ts";
import { watchAborts } from "../../runtime/named-agents.ts";
import { readTestOptions } from "../../testing/options.ts";
import { TestRun } from "../../testing/test-run.ts";
import { SimulatedDevice, World } from "./device-world.ts";

const LAMP = { joinToken: "the-token-of-a-simulation", idleMs: 600_000 };

/** `options` are those of `testMesh`, and must have `kinds`. The devices are of the kind `lamp`. */
export async function simulatedFleet(options) {
  const settings = readTestOptions({
    log: "silent",
    maxActive: 64,
    realWaitMs: 30_000,
    ...options,
  });
  const run = new TestRun({ ...settings, mesh: { ...settings.mesh, remoteKinds: { lamp: LAMP } } });
  const { time: clock, store, log } = run.machine;
  const world = new World(clock);
  run.machine.openDevices = (main, named, parts) => {
    const { later } = parts;
    const kinds = new Map([["lamp", { name: "lamp", ...LAMP }]]);
    const hub = new LocalDevices({
      ...parts,
      thread: main.thread,
      kinds,
      named,
      soon: (act) => later(0, act),
    });
    const { selections } = named;
    const devices = openDevices(hub, { store, isShared: false, selections, clock, later, log });
    const { enrolmentOf } = selections;
    let reads = 0;
    selections.enrolmentOf = (kind) => {
      reads++;
      return enrolmentOf(kind).finally(() => reads--);
    };
    watchAborts(main, named, later);
    world.endpoint = devices.endpoint;
    return {
      serve: (request) => hub.serve(request),
      get isBusy() {
        return reads > 0 || world.isSigning || world.isMeshAsleep;
      },
    };
  };
  await run.start();
  const { mesh } = run;
  return {
    mesh,
    world,
    /** Joins a device. It has its `link` once the time for that has passed. */
    add(key, actions, { latencyMs = 5, isReleased = false, sabotage } = {}) {
      const device = new SimulatedDevice(world, key, settings.seed, latencyMs);
      sabotage?.(device);
      const options = { kind: "lamp", joinToken: LAMP.joinToken, actions, onStatus() {} };
      device.join(options, isReleased).then((link) => Object.assign(device, { link }));
      return device;
    },
  };
}
