// A cluster of three NATS servers. One or all of them are killed and lose their disks.
import { expect } from "vitest";
import { killServers } from "../proofs/server-kills.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test.each([
  ["one of three servers dies with its disk, though it leads", "one", "core"],
  ["one of three servers that carry its frames dies with its disk", "one", "jetstream"],
  ["all three die with their disks", "all", "core"],
] as const)(
  "a mesh keeps running while %s, and loses nothing that it acknowledged",
  async (_, which, frames) => {
    const counted = await killServers(which, 1_000, frames);
    expect(counted).toMatchObject({ lost: 0, twice: 0, faults: [] });
    expect(counted.answered).toBeGreaterThan(0);
    expect(counted.promised).toBeGreaterThan(10);
  },
  120_000,
);
