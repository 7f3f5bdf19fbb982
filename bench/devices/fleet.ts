import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../../base/platform/package-files.ts";
import { moduleUrl } from "../harness/threads.ts";
import type { FleetOptions } from "./fleet-process.ts";

/** Runs `measure` while a fleet is joined from another process. Rejects if that process ends first. */
export async function withFleet<T>(options: FleetOptions, measure: () => Promise<T>): Promise<T> {
  const fleet = fork(fileURLToPath(moduleUrl("devices/fleet-process")), [JSON.stringify(options)], {
    execArgv: loaderFlags(),
  });
  const ended = once(fleet, "exit");
  const failed = ended.then(([code]) => Promise.reject(new Error(`the fleet ended with ${code}`)));
  try {
    return await Promise.race([once(fleet, "message").then(measure), failed]);
  } finally {
    fleet.kill("SIGKILL");
    await ended;
  }
}
