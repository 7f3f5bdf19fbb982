import { getEnvironmentData } from "node:worker_threads";
import { defineKind, type Kind, type KindContext } from "../../index.ts";

type Count = { count: number };
type Context = KindContext<Count>;

/** Counts the jobs that have ended, if the bench has shared it. Asking a job would take it into the foreground. */
const ended = getEnvironmentData("ended jobs") as Int32Array | undefined;

function endJob(ctx: Context): void {
  ctx.state.count++;
  if (ended !== undefined) Atomics.add(ended, 0, 1);
}

function compute(ms: number): void {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

/** Its small calls are timed. */
export const bystander: Kind<Count, { step(ctx: Context): number }> = defineKind({
  state: () => ({ count: 0 }),
  actions: { step: (ctx: Context) => ++ctx.state.count },
});

type JobActions = {
  work(ctx: Context, ms: number): void;
  plan(ctx: Context, atMs: number): void;
  fanOut(ctx: Context, jobs: number): void;
  workflow(ctx: Context): Promise<void>;
  hang(): void;
};

/** It does the heavy work. */
export const job: Kind<Count, JobActions> = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    work(ctx: Context, ms: number) {
      compute(ms);
      endJob(ctx);
    },
    plan(ctx: Context, atMs: number) {
      ctx.schedule.at(new Date(atMs), "work", 1);
    },
    fanOut(ctx: Context, jobs: number) {
      for (let key = 0; key < jobs; key++) ctx.get(job, String(key), { oneWay: true }).work(1);
    },
    async workflow(ctx: Context) {
      for (const name of ["first", "second", "third"]) await ctx.step(name, () => name);
      endJob(ctx);
    },
    hang: () => compute(Number.POSITIVE_INFINITY),
  },
});

type Balance = { balance: number };
type AccountContext = KindContext<Balance>;
type AccountActions = {
  credit(ctx: AccountContext, amount: number): number;
  transfer(ctx: AccountContext, to: string): number;
};

/** A transfer commits its debit together with a one-way credit. */
export const account: Kind<Balance, AccountActions> = defineKind({
  state: () => ({ balance: 0 }),
  allow: () => true,
  actions: {
    credit(ctx: AccountContext, amount: number) {
      ctx.state.balance += amount;
      return ctx.state.balance;
    },
    transfer(ctx: AccountContext, to: string) {
      ctx.get(account, to, { oneWay: true }).credit(1);
      return --ctx.state.balance;
    },
  },
});
