import { afterEach, expect, test, vi } from "vitest";
import { nextLocalTime } from "./local-time.ts";

afterEach(() => vi.unstubAllEnvs());

test.each([
  ["Europe/Oslo", "2030-01-31T17:29:59Z", "18:30", "2030-01-31T18:30:00+01:00"],
  ["Europe/Oslo", "2030-01-31T17:30:00Z", "18:30", "2030-02-01T18:30:00+01:00"],
  ["Europe/Oslo", "2030-03-30T20:00:00Z", "6:30:15", "2030-03-31T06:30:15+02:00"],
  ["Europe/Oslo", "2030-03-30T20:00:00Z", "02:30", "2030-03-31T03:30:00+02:00"],
  ["Europe/Oslo", "2030-01-01T00:00:00Z", "2030-07-06T18:30", "2030-07-06T18:30:00+02:00"],
  ["Europe/Oslo", "2030-01-01T00:00:00Z", "2030-01-06 18:30:15.250", "2030-01-06T17:30:15.250Z"],
  ["Europe/Oslo", "2030-01-01T00:00:00Z", "2030-02-30 18:30", undefined],
  ["America/St_Johns", "2030-01-01T01:00:00Z", "23:00", "2029-12-31T23:00:00-03:30"],
])("in %s at %s, %s is %s", (zone, now, time, date) => {
  vi.stubEnv("TZ", zone);
  expect(nextLocalTime(time, Date.parse(now))).toBe(date);
});

test.each(["24:00", "18:60", "18:3", "1830", "18:30Z"])("%s is no time of day", (text) => {
  expect(nextLocalTime(text, 0)).toBeUndefined();
});
