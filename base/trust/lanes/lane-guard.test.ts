import { createHash } from "node:crypto";
import { assert, describe, test } from "vitest";
import { BATCH_BYTES } from "../../../mailbox/batch.ts";
import { FRAME_TYPE, FrameKind, frameType } from "../../../mailbox/frame.ts";
import {
  captured,
  EvidenceTap,
  NOW_MS,
  readerInto,
  replay,
  TrustLanes,
} from "../../../test/support/trust-lanes.ts";
import { seededRandom } from "../../platform/clock.ts";
import { ephemeralConductor, SessionIssuer } from "../authority/session-issuer.ts";
import { LaneSigner } from "./lane-signer.ts";
import { REFUSALS, type Session } from "./trust-plan.ts";

const HOUR_MS = 3_600_000;
const words = (count: number, seed: number): string[] =>
  Array.from({ length: count }, (_, i) => createHash("sha1").update(`${seed}/${i}`).digest("hex"));
/** The word index of the last published batch's header. */
const headerOf = (lanes: TrustLanes, cellsOfBatch: number): number => {
  const { ring } = lanes.out();
  const cells = ring.capacityBytes / 64;
  return 96 + ((ring.claimed - cellsOfBatch) & (cells - 1)) * 16;
};

describe("a guarded lane", () => {
  test("delivers signed frames in order, across the ring's wrap-around, and counts them", () => {
    const lanes = new TrustLanes();
    for (let round = 0; round < 200; round++) {
      const sent = words(1 + (round % 23), round).map((text) => text.repeat(1 + (round % 5)));
      lanes.send(sent);
      lanes.send(["urgent"], 3, true);
      const { frames, refused, gaps } = lanes.drain();
      assert.deepEqual(frames, sent, `round ${round}`);
      assert.deepEqual([refused, gaps], [[], 0]);
      assert.deepEqual(lanes.drain(true).frames, ["urgent"]);
    }
    assert.equal(lanes.memory.of(2, "verified"), 400);
  });

  test("delivers what was written, whatever others write to the ring before it is signed", () => {
    const lanes = new TrustLanes();
    for (let round = 0; round < 100; round++) {
      const sent = words(1 + (round % 23), round);
      lanes.send(sent, 1, false, lanes.sender, () => lanes.out().ring.bytes.fill(round, 96 * 4));
      const { frames, refused } = lanes.drain();
      assert.deepEqual([frames, refused], [sent, []], `round ${round}`);
    }
  });

  test("reads a batch in parts, and keeps it in the ring until the last part is read", () => {
    const lanes = new TrustLanes();
    lanes.send(words(9, 1));
    const { ring } = lanes.in();
    const first = lanes.drain(false, 4);
    assert.deepEqual(first.frames, words(9, 1).slice(0, 3));
    assert.equal(ring.head, 0);
    assert.isAbove(ring.accepted, 0);
    assert.deepEqual(lanes.drain().frames, words(9, 1).slice(3));
    assert.equal(ring.head, ring.tail);
  });

  test("a successor verifies the rest of a batch again, and takes only that", () => {
    const lanes = new TrustLanes();
    lanes.send(words(5, 0));
    lanes.send(words(9, 1));
    lanes.send(words(4, 2));
    lanes.drain(false, 10);
    const next = lanes.open(2, 2);
    const lane = lanes.in(false, next);
    const delivered = { frames: [], refused: [], gaps: 0 };
    lanes.guardOf(lane).resume(lane.ring.accepted, NOW_MS, readerInto(delivered));
    lane.ring.recoverConsumer(lane.ring.accepted);
    const { frames, refused, gaps } = lanes.drain(false, 100, undefined, lane);
    assert.deepEqual(frames, [...words(9, 1).slice(3), ...words(4, 2)]);
    assert.deepEqual([refused, gaps, delivered.refused], [[], 0, []]);
    assert.equal(lane.ring.head, lane.ring.tail);
  });

  test("a thread that dies at any frame of a batch leaves all untaken frames to its successor", () => {
    for (let death = 0; death <= 9; death++) {
      const lanes = new TrustLanes();
      lanes.send(words(5, 0));
      lanes.drain();
      lanes.send(words(9, 1));
      const taken: string[] = [];
      const dead = { frames: taken, refused: [], gaps: 0 };
      const { ring } = lanes.in();
      let frames = 0;
      const dies = (word: number, end: number): boolean => {
        lanes.guardOf(lanes.in()).onFrame(word, end, NOW_MS, readerInto(dead));
        // Frames already passed on are in custody. The frame in progress at the death is not, because the ring was not
        // updated.
        if (frames++ === death) throw new Error("dead");
        return true;
      };
      const drain = { onFrame: (_: unknown, w: number, e: number) => dies(w, e), onCorrupt() {} };
      assert.throws(() => ring.drain(drain, 100), "dead");
      const lane = lanes.in(false, lanes.open(2, 2));
      const delivered = { frames: [], refused: [], gaps: 0 };
      lanes.guardOf(lane).resume(lane.ring.accepted, NOW_MS, readerInto(delivered));
      lane.ring.recoverConsumer(lane.ring.accepted);
      const rest = lanes.drain(false, 100, undefined, lane);
      assert.deepEqual(rest.frames, words(9, 1).slice(Math.max(0, death - 1)), `death ${death}`);
      assert.deepEqual([rest.refused, delivered.refused], [[], []], `death ${death}`);
      lanes.send(["the next"]);
      assert.deepEqual(lanes.drain(false, 9, undefined, lane).frames, ["the next"]);
    }
  });

  test("the rest of a batch is not delivered if it was modified before the successor started", () => {
    const lanes = new TrustLanes();
    lanes.send(["first first", "second one"]);
    lanes.drain(false, 2);
    const at = headerOf(lanes, 6) * 4 + BATCH_BYTES + 128 + 64;
    lanes.in().ring.bytes[at] ^= 1;
    const next = lanes.open(2, 2);
    const lane = lanes.in(false, next);
    const delivered = { frames: [], refused: [], gaps: 0 };
    lanes.guardOf(lane).resume(lane.ring.accepted, NOW_MS, readerInto(delivered));
    lane.ring.recoverConsumer(lane.ring.accepted);
    assert.deepEqual(lanes.drain(false, 100, undefined, lane).frames, []);
    assert.deepEqual(delivered.refused, ["signature"]);
  });

  test("a peer that only fails is throttled, then refused unverified, and accepted again after a minute", () => {
    const lanes = new TrustLanes();
    const { ring } = lanes.out();
    lanes.send(["an honest one"]);
    const honest = captured(ring, headerOf(lanes, 4), 1);
    assert.deepEqual(lanes.drain().frames, ["an honest one"]);
    let waited = 0;
    const reasons: string[] = [];
    for (let round = 0; round < 1_100; round++) {
      replay(ring, honest);
      // Frames stay on the lane until due, so the peer's ring fills up rather than the heap.
      for (let tries = 0; !lanes.in().ring.empty; tries++) {
        const { frames, refused } = lanes.drain();
        assert.deepEqual(frames, []);
        reasons.push(...refused);
        if (refused.length > 0) continue;
        waited++;
        lanes.nowMs += 5;
        assert.isBelow(tries, 4);
      }
    }
    assert.equal(reasons.filter((reason) => reason === "replay").length, 1_000);
    assert.equal(reasons.filter((reason) => reason === "throttled").length, 100);
    assert.isAbove(waited, 900);
    lanes.nowMs += 60_000;
    lanes.send(["and an honest one again"]);
    assert.deepEqual(lanes.drain().frames, ["and an honest one again"]);
  });

  test("a session expires after an hour, and the next session's batches are accepted", () => {
    const lanes = new TrustLanes();
    lanes.send(["within"]);
    lanes.nowMs = NOW_MS + HOUR_MS - 1;
    assert.deepEqual(lanes.drain().frames, ["within"]);
    lanes.send(["after"]);
    lanes.nowMs = NOW_MS + HOUR_MS;
    assert.deepEqual(lanes.drain(), { frames: [], refused: ["expired"], gaps: 0 });
    lanes.signer.renew(lanes.sessionIssuer.open(1, 1, lanes.nowMs));
    lanes.send(["renewed"]);
    assert.deepEqual(lanes.drain(), { frames: ["renewed"], refused: [], gaps: 1 });
  });

  test("a key is valid only for its own thread and incarnation, and from the mesh's own root", () => {
    const lanes = new TrustLanes();
    const foreign = new SessionIssuer(lanes.memory, ephemeralConductor(NOW_MS));
    const tries: readonly (readonly [string, () => Session])[] = [
      ["unknown-key", () => lanes.sessionIssuer.open(1, 2, NOW_MS)],
      [
        "signature",
        () => ({ ...lanes.sessionIssuer.open(1, 1, NOW_MS), seed: new Uint8Array(32).fill(3) }),
      ],
      ["unknown-key", () => ({ number: 900, seed: new Uint8Array(32) })],
      ["certificate", () => foreign.open(1, 1, NOW_MS)],
    ];
    // The lane's guard knows the first session; a batch with another session number is verified again.
    for (const [expected, session] of tries) {
      lanes.sender.signer = new LaneSigner(lanes.plan, lanes.memory, 1, session());
      lanes.send(["forged"]);
      assert.deepEqual(lanes.drain().refused, [expected]);
    }
    lanes.sender.signer = undefined;
    lanes.send(["unsigned"]);
    assert.deepEqual(lanes.drain().refused, ["unknown-key"]);
    const refused = REFUSALS.map((reason) => lanes.memory.of(2, reason));
    assert.equal(
      refused.reduce((sum, count) => sum + count),
      5,
    );
  });

  test("an incarnation older than one already seen is refused; a newer one is accepted", () => {
    const lanes = new TrustLanes();
    lanes.send(["of the first"]);
    const { ring } = lanes.out();
    const first = captured(ring, headerOf(lanes, 4), 1);
    assert.equal(lanes.drain().frames.length, 1);
    const second = lanes.open(1, 2);
    second.signer = new LaneSigner(
      lanes.plan,
      lanes.memory,
      1,
      lanes.sessionIssuer.open(1, 2, NOW_MS),
    );
    lanes.send(["of the second"], 1, false, second);
    assert.deepEqual(lanes.drain(), { frames: ["of the second"], refused: [], gaps: 0 });
    replay(lanes.out(false, second).ring, first);
    assert.deepEqual(lanes.drain().refused, ["epoch"]);
  });

  // Thread 1 owns rows 1 to 9, and signs with its own key a frame that claims to be from main or another thread's
  // agent.
  const SPOKEN = ["CONTROL", "SIGNAL", "RESPONSE", "CONFLICT", "ANSWER", "HEARTBEATS"] as const;
  const asKind = (lanes: TrustLanes, kind: keyof typeof FrameKind) => (): void => {
    const { words } = lanes.out().draft;
    for (let word = 0; word < words.length - 16; word++)
      if (words[word + FRAME_TYPE] === frameType(FrameKind.TELL, 1, 0))
        words[word + FRAME_TYPE] = frameType(FrameKind[kind], 1, 0);
  };
  for (const kind of SPOKEN) {
    for (const source of [0, 15]) {
      test(`refuses a ${kind} in the name of row ${source}, which is another thread's`, () => {
        const lanes = new TrustLanes();
        lanes.send(["x"], source, false, lanes.sender, asKind(lanes, kind));
        const { frames, refused } = lanes.drain();
        assert.deepEqual([frames, refused], [[], ["not-delegated"]]);
      });
    }
    test(`delivers a ${kind} of an agent of the thread`, () => {
      const lanes = new TrustLanes();
      lanes.send(["x"], 3, false, lanes.sender, asKind(lanes, kind));
      const { frames, refused } = lanes.drain();
      assert.deepEqual([frames, refused], [["x"], []]);
    });
  }

  test("refuses every operation from a worker, because only main starts them", () => {
    const lanes = new TrustLanes();
    lanes.send(["x"], 3, false, lanes.sender, asKind(lanes, "OPERATION"));
    assert.deepEqual(lanes.drain().refused, ["not-delegated"]);
  });

  test("a frame's sender must be an unrevoked agent of the sending thread", () => {
    const lanes = new TrustLanes();
    lanes.send(["of another thread"], 12);
    lanes.send(["of nobody"], -1);
    assert.deepEqual(lanes.drain().refused, ["not-delegated", "not-delegated"]);
    lanes.memory.trustFrom(4, Number.POSITIVE_INFINITY);
    lanes.send(["revoked"], 4);
    lanes.send(["not revoked"], 5);
    assert.deepEqual(lanes.drain(), { frames: ["not revoked"], refused: ["revoked"], gaps: 0 });
    lanes.memory.trustFrom(4, 0);
    lanes.send(["again"], 4);
    assert.deepEqual(lanes.drain().frames, ["again"]);
  });

  test("exports a message as evidence without its neighbours, from the next signed batch", () => {
    const lanes = new TrustLanes();
    const tap = new EvidenceTap(lanes.tap);
    lanes.send(["signed before"], 4);
    tap.want(4);
    assert.deepEqual(lanes.drain().frames, ["signed before"]);
    assert.isUndefined(tap.take());
    lanes.send(["a neighbour", "the other"], 5);
    lanes.send(["wanted", "behind it"], 4);
    assert.equal(lanes.drain().frames.length, 4);
    const shown = Buffer.from(tap.take()?.frame ?? []).toString("latin1");
    assert.include(shown, "wanted");
    assert.notInclude(shown, "behind it");
  });

  test("accepts padding only at the end of the ring", () => {
    const lanes = new TrustLanes();
    lanes.send(["one", "two", "three"]);
    const { ring } = lanes.in();
    const second = headerOf(lanes, 8) + 4 * 16;
    ring.words[second + FRAME_TYPE] = FrameKind.PADDING;
    const { frames, refused } = lanes.drain();
    assert.deepEqual(frames, []);
    assert.equal(refused[0], "form");
  });

  test("shared memory rewritten after the check, at any byte, alters nothing that is delivered", () => {
    const seed = Number(process.env.SEED ?? 1);
    const random = seededRandom(seed);
    const lanes = new TrustLanes();
    let altered = 0;
    for (let round = 0; round < 300; round++) {
      const sent = words(6, round);
      lanes.send(sent);
      const { ring } = lanes.in();
      let looks = 0;
      const delivered = lanes.drain(false, 1_000, () => {
        // The header is being read for the first time. From then on an attacker controls the ring.
        if (looks++ === 0) return;
        const from = 96 * 4 + (Math.floor(random.next() * (ring.capacityBytes / 64)) * 64 + 16);
        for (let i = 0; i < 40; i++) ring.bytes[from + i] ^= 0x5a;
        altered++;
      });
      const expected = sent.slice(0, delivered.frames.length);
      assert.deepEqual(delivered.frames, expected, `seed ${seed}, round ${round}`);
    }
    assert.isAbove(altered, 1_000);
  });
});
