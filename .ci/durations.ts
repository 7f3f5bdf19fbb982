// How long each test file took, in whole seconds. `npm run test:all -- --record` updates the file.
import { existsSync, readFileSync, writeFileSync } from "node:fs";

const FILE = new URL("durations.json", import.meta.url);

/** By path from the repository's root. */
export type Durations = Readonly<Record<string, number>>;

export function readDurations(): Durations {
  return JSON.parse(readFileSync(FILE, "utf8"));
}

/** Adds the measured files. Drops those that are gone, and those of under half a second. */
export function recordDurations(measured: Durations): void {
  const entries = Object.entries({ ...readDurations(), ...measured })
    .filter(([path, seconds]) => seconds > 0 && existsSync(new URL(`../${path}`, import.meta.url)))
    .sort(([one], [other]) => (one < other ? -1 : 1));
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}
