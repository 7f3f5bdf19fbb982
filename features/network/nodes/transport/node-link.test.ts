import * as fc from "fast-check";
import { assert, test } from "vitest";
import { type LinkPacket, NodeLink } from "./node-link.ts";

interface OnItsWay {
  readonly atMs: number;
  readonly to: 0 | 1;
  readonly packet: LinkPacket<number[]>;
}

test("two nodes receive every message once and in order despite dropped and duplicated packets", async () => {
  const seed = Number(process.env.SEED ?? 1);
  process.stdout.write(`seed ${seed}\n`);
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 0, max: 99 }), { minLength: 16, maxLength: 128 }),
      fc.integer({ min: 0, max: 60 }),
      fc.integer({ min: -1e7, max: 1e7 }),
      fc.integer({ min: 1, max: 2_000 }),
      fc.record({ fromMs: fc.nat(4_000), forMs: fc.nat(3_000) }),
      (dice, lossPercent, offsetMs, count, cut) => {
        const links = [new NodeLink<number[]>(), new NodeLink<number[]>()];
        const unsaid = [0, 1].map(() => Array.from({ length: count }, (_, i) => i));
        const heard: number[][] = [[], []];
        let way: OnItsWay[] = [];
        let thrown = 0;
        const die = (): number => dice[thrown++ % dice.length];
        const clock = (node: number, atMs: number): number =>
          1e9 + atMs + (node === 1 ? offsetMs : 0);
        const send = (
          from: number,
          atMs: number,
          packets: readonly LinkPacket<number[]>[],
        ): void => {
          for (const packet of packets) {
            const isCut = atMs >= cut.fromMs && atMs < cut.fromMs + cut.forMs;
            // If no roll in the whole cycle let a packet through, every packet would be lost forever.
            if (isCut || (atMs < 8_000 && die() < lossPercent)) continue;
            const to = from === 0 ? 1 : 0;
            way.push({ atMs: atMs + 1 + (die() % 30), to, packet });
            if (die() < 10) way.push({ atMs: atMs + 5 + die(), to, packet });
          }
        };
        for (let atMs = 0; atMs < 40_000; atMs += 10) {
          const due = way.filter((each) => each.atMs <= atMs);
          way = way.filter((each) => each.atMs > atMs);
          for (const { to, packet } of due) {
            const { packets, payloads } = links[to].take(packet, clock(to, atMs));
            heard[to].push(...payloads.flat());
            send(to, atMs, packets);
          }
          for (const node of [0, 1]) {
            const nowMs = clock(node, atMs);
            send(node, atMs, links[node].tick(nowMs));
            send(
              node,
              atMs,
              links[node].pump(nowMs, () => {
                const next = unsaid[node].splice(0, 7);
                return next.length > 0 ? next : undefined;
              }),
            );
          }
          if (heard.every((each) => each.length === count)) break;
        }
        const all = Array.from({ length: count }, (_, i) => i);
        assert.deepEqual(heard, [all, all]);
        const { offsetMs: believedMs, boundMs } = links[0].clock ?? {
          offsetMs: Number.NaN,
          boundMs: 0,
        };
        assert.isAtMost(Math.abs(believedMs - offsetMs), boundMs);
      },
    ),
    { seed, numRuns: 40, endOnFailure: true },
  );
});

test.each([
  ["agree", 0, 0],
  ["differ", 5_000, 5_070],
])("a ping that was slow in one direction, between clocks that %s", (_, skewMs, offsetMs) => {
  const link = new NodeLink();
  link.take({ kind: "pong", t0Ms: 0, t1Ms: skewMs + 142, t2Ms: skewMs + 142 }, 144);
  assert.equal(link.offsetMs, offsetMs);
});
