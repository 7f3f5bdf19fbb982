// Seeded damage to the frames of a client. `SEED=2` tries other cases.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodeValue } from "../../base/api/protocol/json-values.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { systemLater, turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { Access } from "../../features/network/web/access.ts";
import { ClientEndpoint } from "../../features/network/web/endpoint.ts";
import { exactValues } from "../support/exact-values.ts";
import { until } from "../support/mesh.ts";
import { startNamed } from "../support/named.ts";
import { CLIENT_KINDS, POLICY } from "../support/served-clients.ts";

const VALID = [
  ["call", 1, "room", "a", "echo", JSON.parse(encodeValue([exactValues()], 20)), null, 1000, 0],
  ["call", 2, "room", "a", "who", [], { signal: true }, 1000, 0],
  ["stream", 3, "room", "a", "count", [3], null, 1],
  ["all", 4, "room", "", "who", [], { quorum: 1 }, 0],
  ["find", 5, "room", "", "", [{ lines: 0 }], { limit: 1 }, 1],
  ["device", 6, "room", "a", "who", [], null, 0],
  ["subscribe", 7, "room", "a", ["line"], null],
  ...[
    ["read", 3, 1],
    ["resume", 3, 0, 0],
    ["cancel", 7],
    ["cancel", 3],
    ["ping", 1],
  ],
];
const OPTIONS =
  "signal oneWay timeoutMs priority idempotencyKey streamIdleMs where orderBy limit create stored $ toString";

const odd = fc.oneof(
  fc.jsonValue({ maxDepth: 2 }),
  fc.constantFrom(
    "sweep",
    "constructor",
    "__proto__",
    "onSubscribe",
    "\ud800",
    0,
    1,
    -1,
    2 ** 53 - 1,
    true,
  ),
);
const frame = fc
  .tuple(fc.constantFrom(...VALID), fc.nat(16), odd, fc.constantFrom(...OPTIONS.split(" ")))
  .map(([valid, at, value, option]) =>
    at < 12 ? valid.toSpliced(at, 1, value) : valid.toSpliced(6, 1, { [option]: value }),
  );
const message = fc
  .tuple(fc.array(frame, { minLength: 1, maxLength: 2 }), fc.nat(1500), fc.string({ maxLength: 2 }))
  .map(([frames, at, text]) => {
    const whole = JSON.stringify(frames);
    return at < whole.length ? whole.slice(0, at) + text + whole.slice(at + 1) : whole;
  });

test("damaged frames get an answer or a reason, leak nothing, and harm no agent", async () => {
  await using mesh = await startNamed({ kinds: CLIENT_KINDS, workers: 1, maxActive: 1000 });
  const access = new Access({ named: mesh.named, clock: systemClock, later: systemLater }, POLICY);
  const endpoint = new ClientEndpoint(access, queueMicrotask);
  const answers = [];
  let count = 0;
  const property = fc.asyncProperty(fc.array(message, { maxLength: 5 }), async (messages) => {
    const write = ({ text }) => answers.push(...JSON.parse(text));
    const connection = endpoint.open({ write, end() {}, bufferedBytes: 0 }, {});
    const hello = JSON.stringify([["hello", 1, String(++count).padStart(32, "0"), "ada"]]);
    const before = answers.length;
    for (const text of [hello, ...messages, '[["ping",0.5]]'].slice(count % 20 === 0 ? 1 : 0)) {
      connection.receive(text);
      await turnOfEventLoop();
    }
    expect(answers.slice(before).some(([type, ms]) => type === "close" || ms === 0.5)).toBe(true);
    await mesh.get("room", "a").who();
    connection.closed(true);
  });
  await fc.assert(property, { numRuns: 1000 });
  const of = (wanted) => answers.filter(([type]) => type === wanted);
  expect(new Set(of("close").map(([, error]) => error.code))).toEqual(new Set(["MESH_BAD_FRAME"]));
  for (const type of ["result", "error", "item", "subscribed"])
    expect(of(type).length).toBeGreaterThan(10);
  expect(JSON.stringify(answers)).not.toMatch(/swept|stack|\.[jt]s:\d/);
  await until(
    "all have left",
    async () => (await mesh.get("room", "a").state()).online.length === 0,
  );
  expect([endpoint.connections, mesh.incidents()]).toEqual([0, []]);
  endpoint.stop();
});
