// Leaves the data of a mesh that has run on another date, as after a downtime or under a wrong clock. The options must be JSON.
import { execFile } from "node:child_process";
import { promisify } from "node:util";

const PRELOAD = new URL("./stale-clock.mjs", import.meta.url);
const INDEX = new URL("../../dist/index.js", import.meta.url);
const DAY_MS = 86_400_000;

/** Starts and stops a mesh in a process whose clock is `days` ahead, or behind if negative. */
export function runDaysAhead(days: number, options: object): Promise<void> {
  return runWithClock(days, days, options);
}

/** Starts a mesh on the right date, so that its certificates are valid today. Then steps its clock `days` ahead, and stops it. */
export function stepDaysAhead(days: number, options: object): Promise<void> {
  return runWithClock(0, days, options);
}

async function runWithClock(startDays: number, endDays: number, options: object): Promise<void> {
  const main = `(async () => {
    const { createMesh } = await import("${INDEX}");
    const mesh = await createMesh({ workers: 1, log: "silent", watchdogMs: 60_000, ...${JSON.stringify(options)} });
    const untilNextIsListed = async () => {
      while (!mesh.operations.list().some(({ arrivalMs }) => arrivalMs > Date.now()))
        await new Promise((resolve) => setTimeout(resolve, 20));
    };
    await untilNextIsListed();
    setClock(${-endDays * DAY_MS});
    await untilNextIsListed();
    await mesh.stop();
  })()`;
  const env = {
    ...process.env,
    BEHIND_MS: `${-startDays * DAY_MS}`,
    NODE_OPTIONS: `--import ${PRELOAD}`,
  };
  await promisify(execFile)(process.execPath, ["--eval", main], { env, timeout: 100_000 });
}

/** A daily schedule with a short window, whose T is half a day from now, so that none falls into a test. */
export function dailySchedule(payload: unknown): object {
  return { cron: `0 ${(new Date().getUTCHours() + 12) % 24} * * *`, windowMs: 60_000, payload };
}
