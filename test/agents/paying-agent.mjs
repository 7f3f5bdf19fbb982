// Accounts whose act pays one coin to another. They also report the events that their thread has rehearsed.
import { defineAgent, ready } from "../../dist/index.js";
import { watchRehearsedEvents } from "../support/rehearsed-events.mjs";

let rehearsals = 0;
let isWatching = false;

export default defineAgent({
  init(ctx) {
    if (!isWatching) watchRehearsedEvents(ctx, () => rehearsals++);
    isWatching = true;
    return { paid: 0, got: 0 };
  },
  receive(state, message) {
    if (message.do === "read") return ready({ ...state, rehearsals });
    if (message.do === "take") state.got++;
    return ready();
  },
  act(state, { distance, agents }, ctx) {
    state.paid++;
    ctx.tell((ctx.self + distance) % agents, { do: "take" });
    if (ctx.self % 100 === 0) ctx.emit("paid");
  },
  snapshot: (state) => state,
  restore: (snapshot) => snapshot,
});
