// Explorer model of main's side of a freeze. It runs alongside the worker of `custody-protocol.ts`, which uses the real
// `FreezeBarrier`. The steps follow `storage/freeze/freezer.ts`: the command, the wait for FROZEN, two cycles and
// QUIET, the snapshot, and the thaw. The snapshot is read twice, because a frozen mesh must not change.
import type { Operation, Role } from "../proofs/explorer.ts";
import type { Module } from "../proofs/stepped-code.ts";
import type { Stepper } from "../proofs/stepper.ts";

export interface FreezeParts {
  readonly code: Module;
  readonly stepper: Stepper;
  readonly control: ArrayBuffer;
  readonly custody: ArrayBuffer;
  /** Where the operator waits for its timer. */
  readonly heard: Int32Array;
  readonly messages: number;
  /** The number of the original message behind the frame at this word. */
  originAt(words: Int32Array, frame: number): number;
}

const NUMBER_OF_FREEZE = 1;
/** A word of `heard` that is never changed. */
const TIMER = 1;
/** The word of `heard` that signals the end of the freeze. */
export const THAWED = 2;

/** A mesh snapshot's contents as bit sets: the messages that have taken effect, and those still queued. */
function cutOf({ code, control, custody, stepper, originAt }: FreezeParts): {
  done: number;
  waiting: number;
} {
  const doubles = code.controlDoublesOf(control, 1);
  const memory = new code.Custody(custody);
  const committed = stepper.read(doubles, code.CONTROL_COMMITTED_F64);
  const { messages, checkpoints } = memory.survey(committed);
  let waiting = 0;
  for (const slot of messages) {
    const bit = 1 << originAt(memory.words, slot + code.SLOT_FRAME);
    if ((waiting & bit) !== 0) stepper.fail("the cut has a message twice");
    waiting |= bit;
  }
  const snapshot = checkpoints.get(0);
  const at = code.SLOT_FRAME;
  return { done: snapshot === undefined ? 0 : stepper.read(memory.words, snapshot + at), waiting };
}

/** Freezes the worker once, reads what it holds, and thaws it. */
export function freezeOperator(parts: FreezeParts): Role {
  const { code, stepper, heard } = parts;
  const atomics = stepper.atomics as typeof Atomics;
  const create = (): { state: object; run: Operation[] } => {
    const control = code.controlOf(parts.control, 1);
    const doubles = code.controlDoublesOf(parts.control, 1);
    const me = { waits: 1, mark: 0, done: 0, waiting: 0 };
    const order = (): number => {
      atomics.store(control, code.CONTROL_FREEZE, NUMBER_OF_FREEZE);
      atomics.store(control, code.CONTROL_COMMAND, code.Command.FREEZE);
      code.ringDoorbell(control);
      return 1;
    };
    const frozen = (): number => {
      me.waits = 1;
      if (stepper.read(control, code.CONTROL_FROZEN) !== NUMBER_OF_FREEZE) return 7;
      me.mark = stepper.read(control, code.CONTROL_CYCLES);
      return 2;
    };
    const quiet = (): number => {
      me.waits = 2;
      const cycles = (stepper.read(control, code.CONTROL_CYCLES) - me.mark) | 0;
      if (cycles < 2) code.ringDoorbell(control);
      const quietNow = Math.abs(stepper.read(control, code.CONTROL_QUIET)) === NUMBER_OF_FREEZE;
      return cycles >= 2 && quietNow ? 3 : 7;
    };
    const cut = (): number => {
      const { done, waiting } = cutOf(parts);
      const all = (1 << parts.messages) - 1;
      if ((done & waiting) !== 0) stepper.fail("the cut has a message and its effect");
      if ((done | waiting) !== all)
        stepper.fail(`the cut has ${(done | waiting).toString(2)} of ${all.toString(2)}`);
      Object.assign(me, { done, waiting });
      // An extra step, so that other threads get a chance to run.
      atomics.load(control, code.CONTROL_FROZEN);
      return 4;
    };
    const again = (): number => {
      atomics.load(control, code.CONTROL_FROZEN);
      const { done, waiting } = cutOf(parts);
      if (done !== me.done || waiting !== me.waiting) stepper.fail("what was frozen has changed");
      return 5;
    };
    const thaw = (): number => {
      stepper.write(doubles, code.CONTROL_STOOD_F64, 1);
      atomics.compareExchange(control, code.CONTROL_COMMAND, code.Command.FREEZE, code.Command.RUN);
      code.ringDoorbell(control);
      return 6;
    };
    const goes = (): number => {
      me.waits = 6;
      if (stepper.read(control, code.CONTROL_FROZEN) !== 0) return 7;
      stepper.write(heard, THAWED, 1);
      return -1;
    };
    const sleep = (): number => {
      atomics.waitAsync(heard, TIMER, 0);
      return 8;
    };
    const look = (): number => me.waits;
    return { state: me, run: [order, frozen, quiet, cut, again, thaw, goes, sleep, look] };
  };
  const operations = ["order", "frozen?", "quiet?", "cut", "cut", "thaw", "goes?", "sleep", "look"];
  return { name: "operator", operations, deaths: 0, create, alarm: 8 };
}
