import { expect, test } from "vitest";
import { runLaterLedger } from "../support/later-ledger.ts";
import { sizeOf } from "../support/release-check.ts";

const SEEDS = sizeOf({ usual: 100, release: 2000 });
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;

test(`the ledger of later and callbacks holds for ${SEEDS} seeds`, async () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++)
    expect(await runLaterLedger(seed)).toEqual([]);
}, 900_000);
