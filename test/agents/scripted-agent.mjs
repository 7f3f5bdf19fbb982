// An agent whose turn depends on its own ref: `script[ref]` names what it does, and the default is to return at once.
import { conflict, defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => [],
  receive(seen, { id, script = {}, ms = 0 }, ctx) {
    if (id === "seen") return ready(seen);
    seen.push(id);
    switch (script[ctx.self]) {
      case "throw":
        throw new Error("told to fail");
      case "conflict":
        return conflict({ type: "STATE_DIVERGENCE" });
      case "sleep":
        return new Promise((resolve) => setTimeout(resolve, ms)).then(() => void seen.push("woke"));
      case "spin":
        for (const endMs = performance.now() + ms; performance.now() < endMs;);
    }
  },
});
