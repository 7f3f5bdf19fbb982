import { expect, test } from "vitest";
import { linuxCoreUse, otherProcessesMeter } from "./processor-times.ts";

const STAT = `cpu  1111 0 0 9999 0 0 0 0 0 0
cpu0 1 2 3 900 800 4 5 6 0 0
cpu1 100 0 0 900 0 0 0 0 0 0
cpu2 1000 0 0 900 0 0 0 0 0 0
cpu10 10000 0 0 900 0 0 0 0 0 0
intr 5 0 0
`;

test.each([
  ["0", 1, 210],
  ["0-2", 3, 11_210],
  ["1,9-10", 2, 101_000],
  ["40-41", 4, 111_210],
])("the cores %s are counted without their idle time", (list, cores, busyMs) => {
  const status = `Name:\tnode\nCpus_allowed:\t3\nCpus_allowed_list:\t${list}\nMems_allowed:\t1\n`;
  expect(linuxCoreUse(STAT, status)).toEqual({ cores, busyMs });
});

test("this system reports its cores and their use", () => {
  const { cores, othersMs } = otherProcessesMeter()();
  expect(cores).toBeGreaterThan(0);
  expect(Number.isFinite(othersMs)).toBe(true);
});
