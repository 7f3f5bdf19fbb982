// Kinds for the tests of large arguments and results.
import { defineKind, table } from "../../dist/index.js";

export const folder = defineKind({
  state: () => ({ log: [], isOpen: true }),
  index: ({ isOpen }) => ({ isOpen }),
  tables: { files: table() },
  allow: (_, { args }) => args?.[1]?.[0] !== 13,
  actions: {
    log: { read: (ctx) => ctx.state.log },
    file: { read: (ctx, name) => ctx.tables.files.get(name) },
    measure: { read: (_, __, bytes) => bytes.length },
    put(ctx, name, bytes) {
      if (!ctx.state.isOpen) throw new Error("the folder is closed");
      ctx.tables.files.set(name, bytes);
      ctx.state.log.push(name);
      return bytes.length;
    },
    setOpen(ctx, isOpen) {
      ctx.state.isOpen = isOpen;
    },
    echo: (_, bytes) => bytes,
    copy: (ctx, name, bytes, to) => ctx.get("folder", to).put(name, bytes),
    async post(ctx, name, bytes, to) {
      ctx.get("folder", to, { oneWay: true }).put(name, bytes);
      ctx.get("folder", to, { oneWay: true }).put("after", bytes.slice(0, 1));
      if (name === "fails") throw new Error("it has failed");
    },
    async slowly(ctx, name, bytes, to) {
      const first = bytes[0];
      bytes.fill(0, 0, 1);
      await ctx.sleep(100_000);
      await ctx.get("folder", to).put(`${name} ${first}`, bytes);
    },
    busy: (ctx) => ctx.sleep(5000),
    stop: { interrupts: true, run: (_, bytes) => bytes.length },
    async *halves(_, bytes) {
      yield bytes.length / 2;
    },
  },
});

/** Bytes of which no two parts are equal. */
export const bytesOf = (length, first = 1) =>
  new Uint8Array(length).map((_, i) => (i === 0 ? first : i % 251));
