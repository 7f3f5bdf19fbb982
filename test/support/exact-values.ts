/** One of each kind of value that JSON would change. */
export function exactValues(): object {
  return {
    map: new Map<unknown, unknown>([[{ id: 1 }, new Set([1, "1"])]]),
    floats: new Float32Array([0.5, 1.5]),
    bytes: new Uint8Array([1]),
    error: new RangeError("too far", { cause: "why" }),
    pattern: /a+/gi,
    odd: [-0, "\ud83d", 2n ** 70n, JSON.parse('{"__proto__": 1}')],
  };
}
