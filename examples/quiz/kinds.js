import { defineKind, event } from "mesh-30k";

/** Time for a question to reach the slowest player. */
const LEAD_MS = 2000;

const QUESTIONS = [
  { text: "Which planet is nearest to the sun?", choices: ["Venus", "Mercury", "Mars"], right: 1 },
  { text: "How many sides has a hexagon?", choices: ["Six", "Seven", "Eight"], right: 0 },
  { text: "Which of these is a prime?", choices: ["51", "57", "59"], right: 2 },
];

export const quiz = defineKind({
  state: () => ({ round: -1, opensMs: 0, answered: new Set(), isOpen: false }),
  events: { countdown: event(), question: event(), winner: event() },
  actions: {
    next(ctx) {
      const nowMs = ctx.clock.nowMs() + ctx.clock.wallOffsetMs();
      if (nowMs < ctx.state.opensMs) return;
      const round = ctx.state.round + 1;
      const opensMs = Math.ceil(nowMs + LEAD_MS);
      Object.assign(ctx.state, { round, opensMs, answered: new Set(), isOpen: true });
      const { text, choices } = QUESTIONS[round % QUESTIONS.length];
      ctx.emit("countdown");
      // It is sent now, and each tab shows it at `opensMs` by the server's clock.
      ctx.emit("question", { round, text, choices, opensMs }, { at: new Date(opensMs) });
    },
    answer(ctx, round, choice) {
      const { state } = ctx;
      // A player could read the question from the network before it is shown.
      if (ctx.clock.nowMs() + ctx.clock.wallOffsetMs() < state.opensMs) return "Too early";
      if (round !== state.round || !state.isOpen) return "Too late";
      if (state.answered.has(ctx.caller.user)) return "You have answered";
      state.answered.add(ctx.caller.user);
      if (choice !== QUESTIONS[round % QUESTIONS.length].right) return "Wrong";
      state.isOpen = false;
      ctx.emit("winner", ctx.caller.user);
      return "Right";
    },
  },
});
