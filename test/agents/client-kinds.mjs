// Kinds for the tests of connectMesh and attachMesh.
import { defineKind, event, refuse } from "../../dist/index.js";

export const room = defineKind({
  state: () => ({ lines: [], online: [], joins: 0 }),
  events: { line: event(), noise: event() },
  index: ({ lines }) => ({ lines: lines.length }),
  onSubscribe(ctx) {
    if (ctx.key === "closed") throw new RangeError("this room is closed");
    ctx.state.joins++;
    ctx.state.online.push(ctx.caller.user.id);
  },
  onUnsubscribe(ctx) {
    ctx.state.online.splice(ctx.state.online.indexOf(ctx.caller.user.id), 1);
  },
  actions: {
    state: (ctx) => ctx.state,
    lines: { read: (ctx) => ctx.state.lines },
    echo: (_, value) => value,
    who: (ctx) => ctx.caller.user,
    sweep: () => "swept",
    say(ctx, text, options) {
      ctx.emit("line", text, options);
      return ctx.state.lines.push(text);
    },
    emit(ctx, name, count, length) {
      for (let i = 0; i < count; i++) ctx.emit(name, "x".repeat(length));
    },
    keep(ctx, value) {
      ctx.state.kept = (ctx.state.kept ?? 0) + 1;
      return value;
    },
    fail() {
      throw Object.assign(new TypeError("no luck"), { code: "E_LUCK", password: "hidden" });
    },
    decline: () => refuse("FULL", "the room is full", { free: [1] }),
    async wait(ctx, ms) {
      await ctx.sleep(ms);
      ctx.signal.throwIfAborted();
      return ctx.state.lines.push("waited");
    },
    async *count(ctx, to) {
      for (let i = 1; i <= to; i++) {
        ctx.state.counted = i;
        yield i;
      }
      return "end";
    },
  },
});
