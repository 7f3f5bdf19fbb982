// Preloaded into every thread: the wall clock is BEHIND_MS behind at the start, until `setClock(behindMs)` steps it.
import { performance } from "node:perf_hooks";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

const atStartMs = Number(process.env.BEHIND_MS);
const behind =
  getEnvironmentData("behind") ?? new Float64Array(new SharedArrayBuffer(8)).fill(atStartMs);
setEnvironmentData("behind", behind);
const { now } = Date;
Date.now = () => now() - behind[0];
Object.defineProperty(performance, "timeOrigin", { value: performance.timeOrigin - atStartMs });
globalThis.setClock = (behindMs = 0) => behind.fill(behindMs);
