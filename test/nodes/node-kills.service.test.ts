// Nodes exit under load and come back: other nodes take over their sectors, and apply every acknowledged message once.
import { expect } from "vitest";
import { killNodes } from "../proofs/node-kills.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const KILLS = Number(process.env.NODE_KILLS ?? 2);

const ENDINGS = ["lost", "missed", "stopped", "young"] as const;

test.each(ENDINGS)(
  `no acknowledged message is lost or applied twice when ${KILLS} nodes are %s`,
  async (ending) => {
    const random = randomOf(printedSeed());
    const counted = await killNodes({ kills: KILLS, ending, nodes: 2, leaseMs: 1_000, random });
    expect(counted).toMatchObject({ lost: 0, twice: 0, faults: [] });
    expect(counted.promised).toBeGreaterThan(100);
  },
  120_000,
);
