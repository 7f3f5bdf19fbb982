// Preloaded into every thread: sets this process's clocks CLOCK_APART_MS ahead of the machine's.
import { performance } from "node:perf_hooks";

const apartMs = Number(process.env.CLOCK_APART_MS);
const { now } = Date;
Date.now = () => now() + apartMs;
Object.defineProperty(performance, "timeOrigin", { value: performance.timeOrigin + apartMs });
