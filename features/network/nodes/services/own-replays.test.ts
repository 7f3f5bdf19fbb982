import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { Deferred } from "../../../../base/platform/promises.ts";
import { ownReplays } from "./own-replays.ts";

/** Replays three letters. The test ends each wait for the journal, and each resend. */
function replayThree() {
  const waits = { flushed: [], confirm: [] };
  const wait = (all) => () => all[all.push(new Deferred()) - 1].promise;
  const resent = new Map();
  const replay = ownReplays(
    { replayIf: (id) => resent.set(id, new Deferred()).get(id).promise },
    { flushed: wait(waits.flushed), confirm: wait(waits.confirm), beginReplay: () => undefined },
    () => () => {},
  );
  return { waits, resent, results: Promise.allSettled([1, 2, 3].map(replay)) };
}

async function endInTurn(waits) {
  for (const wait of waits) {
    wait.resolve(true);
    await nextTurn();
  }
}

test.for(["flushed", "confirm"])(
  "letters are resent in order, and together, when the last one's wait in %s ends first",
  async (reversed) => {
    const { waits, resent, results } = replayThree();
    for (const step of ["flushed", "confirm"])
      await endInTurn(step === reversed ? waits[step].toReversed() : waits[step]);
    expect([...resent.keys()]).toEqual([1, 2, 3]);
    await endInTurn(resent.values());
    expect((await results).map(({ value }) => value)).toEqual([true, true, true]);
  },
);

test("a letter that is unconfirmed, or whose flush fails, does not block the next one", async () => {
  const { waits, resent, results } = replayThree();
  const failure = new Error("the disk is full");
  waits.flushed[1].reject(failure);
  await nextTurn();
  await endInTurn(waits.flushed);
  waits.confirm[0].reject(new Error("unconfirmed"));
  await endInTurn(waits.confirm);
  expect([...resent.keys()]).toEqual([3]);
  await endInTurn(resent.values());
  expect(await results).toMatchObject([{ value: false }, { reason: failure }, { value: true }]);
});
