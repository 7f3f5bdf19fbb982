// A test mesh with a hub, a join endpoint and simulated devices, all in virtual time.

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
    remoteKinds: { lamp: LAMP },
    ...options,
  });
  const run = new TestRun(settings);
  const { time, openDevices } = run.machine;
  const world = new World(time);
  run.machine.openDevices = (...parts) => {
    const devices = openDevices(...parts);
    world.endpoint = devices.hub.endpoint;
    return {
      ...devices,
      get isBusy() {
        return devices.isBusy || world.isSigning || world.isMeshAsleep;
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
