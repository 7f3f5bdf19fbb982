/**
 * `ctx.random`. The numbers follow from a secret seed that the run stores, so a replay gets the same ones. The action and
 * each attempt of a step have their own sequence, because a replay skips the steps that have finished.
 */

import { createHash } from "node:crypto";
import type { Random } from "../../../base/api/actor/ports.ts";
import type { Transaction } from "../transaction.ts";
import { seedOf } from "./first-values.ts";
import type { Run } from "./run.ts";
import { currentAttempt } from "./steps.ts";

/** Bytes of a hash that make one number. */
const NUMBER_BYTES = 6;

/** By transaction, or by the attempt of a step. */
const sequences = new WeakMap<object, Random>();

/** The numbers of one action. */
export function randomOf(transaction: Transaction): Random {
  return {
    next() {
      const step = currentAttempt(transaction.run as Run | undefined);
      let sequence = sequences.get(step ?? transaction);
      if (sequence === undefined) {
        sequence = sequenceOf(
          JSON.stringify([seedOf(transaction), step?.entry.position, step?.attempt]),
        );
        sequences.set(step ?? transaction, sequence);
      }
      return sequence.next();
    },
  };
}

/** Stored runs depend on these numbers, so they must never change. No number reveals another. */
function sequenceOf(key: string): Random {
  let blocks = 0;
  let block = Buffer.alloc(0);
  let at = 0;
  return {
    next() {
      if (at + NUMBER_BYTES > block.length) {
        block = createHash("sha512").update(`${key}${blocks++}`).digest();
        at = 0;
      }
      at += NUMBER_BYTES;
      return block.readUIntBE(at - NUMBER_BYTES, NUMBER_BYTES) / 2 ** (8 * NUMBER_BYTES);
    },
  };
}
