// Three NATS servers are one cluster; they are killed, one and all of them, and lose their disks.
import { expect } from "vitest";
import { killServers } from "../proofs/server-kills.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test.each([
  ["one of three servers dies with its disk, though it leads", "one", "core"],
  ["one of three servers that carry its frames dies with its disk", "one", "jetstream"],
  ["all three die with their disks", "all", "core"],
] as const)(
  "a mesh carries on while %s, and nothing that it promised is lost",
  async (_, which, frames) => {
    const counted = await killServers(which, 1_000, frames);
    expect(counted).toMatchObject({ lost: 0, twice: 0, faults: [] });
    expect(counted.answered).toBeGreaterThan(0);
    expect(counted.promised).toBeGreaterThan(10);
  },
  120_000,
);
