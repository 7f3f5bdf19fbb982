// Nodes of one mesh that end under load and come back: their sectors go on elsewhere, with all that was promised, once.
import { expect } from "vitest";
import { killNodes } from "../proofs/node-kills.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const KILLS = Number(process.env.NODE_KILLS ?? 2);

const ENDINGS = ["lost", "missed", "stopped", "young"] as const;

test.each(ENDINGS)(
  `of what ${KILLS} nodes promised that are %s nothing is lost or done twice`,
  async (ending) => {
    const random = randomOf(printedSeed());
    const counted = await killNodes({ kills: KILLS, ending, nodes: 2, leaseMs: 1_000, random });
    expect(counted).toMatchObject({ lost: 0, twice: 0, faults: [] });
    expect(counted.promised).toBeGreaterThan(100);
  },
  120_000,
);
