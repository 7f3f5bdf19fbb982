import { defineKind, type Kind, type KindContext } from "../../index.ts";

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
