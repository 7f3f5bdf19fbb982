/**
 * Lets `ctx.schedule` check arguments against the actions that `defineKind` is still inferring.
 *
 * The compiler fixes a type parameter as soon as the type of a `ctx` mentions it, which is before it has seen the
 * other actions. A constraint is resolved only when it is used. So each action is given a type parameter of its own,
 * `Own`, whose constraint mentions the actions, and is used when the action's body is checked.
 */
import type { ArgumentsOf } from "./handle.ts";
import type { CronOptions, Declarations, KindContext, Schedule } from "./kind-context.ts";

/** The arguments of the action `Name`; any arguments if their types are unknown. */
type ArgumentsAt<Actions, Name> = Name extends keyof Actions
  ? ArgumentsOf<Actions[Name]> extends infer Args extends unknown[]
    ? [Args, never[]] extends [never[], Args]
      ? unknown[]
      : Args
    : never
  : unknown[];

/** `args` is required if the action has arguments. */
type CronParameters<Args extends unknown[]> = [] extends Args
  ? [options?: CronOptions<Args>]
  : [options: CronOptions<Args> & { readonly args: Args }];

/** The methods of {@link Schedule} that take an action's arguments. */
export interface CheckedMethods<Name, Actions> {
  /** Runs the action once after `delayMs`; see {@link Schedule.after}. */
  after<Of extends Name>(delayMs: number, action: Of, ...args: ArgumentsAt<Actions, Of>): number;
  /** Runs the action once at a date; see {@link Schedule.at}. */
  at<Of extends Name>(time: Date | number, action: Of, ...args: ArgumentsAt<Actions, Of>): number;
  /** Runs the action every `periodMs`; see {@link Schedule.every}. */
  every<Of extends Name>(periodMs: number, action: Of, ...args: ArgumentsAt<Actions, Of>): number;
  /** Runs the action at the times of a cron expression; see {@link Schedule.cron}. */
  cron<Of extends Name>(
    expression: string,
    action: Of,
    ...options: CronParameters<ArgumentsAt<Actions, Of>>
  ): number;
}

type Checked = keyof CheckedMethods<never, never>;

/**
 * The {@link KindContext} of an action inside `defineKind`. If the compiler has to resolve the constraint of `Own`
 * before it has seen all actions, their arguments are not checked.
 */
export interface CheckedContext<State, Name, Own, Declared extends Declarations>
  extends Omit<KindContext<State, Name, Declared>, "schedule"> {
  readonly schedule: Omit<Schedule<Name>, Checked> & {
    readonly [Method in Checked]: Own extends infer Actions
      ? CheckedMethods<Name, Actions>[Method]
      : never;
  };
}

/** A function of an action, with the parameters `Args` after its context. */
export type CheckedFunction<
  State,
  Name,
  Actions,
  Declared extends Declarations,
  Args extends unknown[] = never[],
> = <Own extends Actions>(
  ctx: CheckedContext<State, Name, Own, Declared>,
  ...args: Args
) => unknown;

/** An action without its type parameter, whose recursive constraint a declaration file could not spell. */
export type PlainAction<Action> = Action extends (
  ctx: infer Ctx,
  ...args: infer Args
) => infer Result
  ? Ctx extends CheckedContext<infer State, infer Name, infer _, infer Declared>
    ? (ctx: KindContext<State, Name, Declared>, ...args: Args) => Result
    : Action
  : { [Part in keyof Action]: Part extends "input" ? Action[Part] : PlainAction<Action[Part]> };
