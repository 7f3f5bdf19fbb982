/** The agents of a rehearsal. They take the paths that real agents will take at T, and have none of the user's code. */
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { ready } from "../../base/api/actor/result.ts";
import type { Handlers } from "../cell/handlers.ts";

/** An understudy's state. */
export interface Lines {
  /** What it stores and tells, in turn. */
  readonly values: readonly unknown[];
  turns: number;
  /** The row that its act tells, or {@link NOBODY} or {@link THE_APP}. */
  target: number;
}

/** The `target` of an act that sends nothing, and of one that emits an event. */
export const NOBODY = -1;
export const THE_APP = -2;

function current({ values, turns }: Lines): unknown {
  return values[turns % values.length];
}

function perform(lines: Lines, ctx: ActorContext): void {
  lines.turns++;
  if (lines.target === THE_APP) ctx.emit("rehearsal", current(lines));
  else if (lines.target !== NOBODY) ctx.tell(lines.target, current(lines));
}

/** Two of each hook, so that V8 compiles calls of any function, and not of these. */
const HOOKS = [
  {
    act: (lines: Lines, _message: unknown, ctx: ActorContext) => perform(lines, ctx),
    receive: (lines: Lines) => void lines.turns++,
    snapshot: (lines: Lines) => current(lines),
  },
  {
    act(lines: Lines, _message: unknown, ctx: ActorContext) {
      ctx.clock.nowMs();
      perform(lines, ctx);
      return ready();
    },
    receive(lines: Lines) {
      lines.turns++;
      return ready();
    },
    snapshot: current,
  },
];

/** Behaviors that act and store if the `real` one does. */
export function understudiesOf(real: Handlers): Behavior[] {
  return HOOKS.map(
    ({ act, receive, snapshot }) =>
      ({
        init: () => undefined,
        receive,
        act: real.act && act,
        snapshot: real.snapshot && snapshot,
      }) as Behavior,
  );
}
