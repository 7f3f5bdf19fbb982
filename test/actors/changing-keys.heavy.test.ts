// States and messages whose keys are data, such as request ids: no two have the same shape.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { ShapeTable, shapesBytes } from "../../mailbox/values/shapes.ts";

setFlagsFromString("--expose-gc");
const collect: () => void = runInNewContext("gc");

function heapMib(): number {
  collect();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

test.each(["encode", "encodeDescribed", "encodeKeyed"] as const)(
  "%s does not retain the keys it has seen, and keeps shared shapes",
  (way) => {
    const table = new SharedArrayBuffer(shapesBytes(2));
    const [writer, reader] = [0, 1].map(
      (thread) => new PayloadCodec(new ShapeTable(table, thread)),
    );
    const usual = { pending: { first: 1, second: 2 } };
    const pending: Record<string, number> = {};
    const churn = (from: number, to: number): void => {
      for (let id = from; id < to; id++) {
        pending[`request-${id}`] = id;
        delete pending[`request-${id - 20}`];
        writer[way]({ pending });
      }
    };
    writer[way](usual);
    churn(0, 100);
    const usualLength = writer[way](usual);
    const beforeMib = heapMib();
    churn(100, 20_000);
    expect(heapMib() - beforeMib).toBeLessThan(10);
    expect(writer[way](usual)).toBe(usualLength);
    for (const value of [usual, { pending }]) {
      const length = writer[way](value);
      expect(reader.decodeBytes(writer.bytes.subarray(0, length))).toEqual(value);
    }
  },
);
