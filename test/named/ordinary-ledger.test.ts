// Random transfers by ordinary actions, with refusals and refunds, while workers or the process crash, and while they are cancelled.
// `LEDGER_SEEDS=1000 npx vitest run ordinary-ledger` tries more.
import { expect, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { defineKind, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const FIRST_SEED = Number(process.env.SEED ?? 1) * 10_000;
const SEEDS = Array.from(
  { length: Number(process.env.LEDGER_SEEDS ?? 4) },
  (_, i) => FIRST_SEED + i,
);
const ACCOUNTS = ["a", "b", "c", "d"];
const TRANSFERS = 16;

function bank(random) {
  const account = defineKind({
    state: () => ({ lines: [] }),
    actions: {
      async book(ctx, id, cents, mayRefuse) {
        if (random() < 0.5) await ctx.sleep(random() * 30);
        if (mayRefuse && random() < 0.3) return refuse("BUSY");
        ctx.state.lines.push([id, cents]);
      },
      lines: { read: (ctx) => ctx.state.lines },
    },
  });
  const clerk = defineKind({
    actions: {
      async move(ctx, id, from, to) {
        const cents = 1 + Math.floor(ctx.random.next() * 100) + (ctx.now() % 7);
        await ctx.get(account, from).book(id, -cents, false);
        try {
          await ctx.get(account, to).book(id, cents, true);
          return cents;
        } catch (error) {
          if (error.code !== "BUSY") throw error;
          await ctx.get(account, from).book(id, cents, false);
          return 0;
        }
      },
    },
  });
  const desk = defineKind({
    state: () => ({ moved: [] }),
    actions: {
      async transfer(ctx, id, from, to) {
        const halves = [`${id} 1`, `${id} 2`].map((half) =>
          ctx.get(clerk, half).move(half, from, to),
        );
        ctx.state.moved.push(...(await Promise.all(halves)));
        await ctx.sleep(random() * 30);
        return ctx.state.moved;
      },
      moved: { read: (ctx) => ctx.state.moved },
    },
  });
  return { account, clerk, desk };
}

/** Payments whose credit takes one of several ways. Each books lines that add up to 0, or none. */
function payments(random) {
  const { account } = bank(random);
  const broker = defineKind({
    state: () => ({ lines: [] }),
    actions: {
      async withStep(ctx, id, delayMs) {
        await ctx.step("check", () => {});
        await ctx.sleep(delayMs);
        ctx.state.lines.push([id, 10]);
      },
      async withFee(ctx, id, to) {
        await ctx.get(account, to).book(id, -1, false);
        try {
          await ctx.sleep(40);
          await ctx.get(account, to).book(id, 11, true);
        } catch (error) {
          await ctx.get(account, to).book(id, 1, false);
          throw error;
        }
      },
      lines: { read: (ctx) => ctx.state.lines },
    },
  });
  const credits = {
    call: (ctx, id, to) => ctx.get(account, to).book(id, 10, true),
    ownKey: (ctx, id, to) => ctx.get(account, to, { idempotencyKey: id }).book(id, 10, true),
    task: (ctx, id) => ctx.delegate(account).book(id, 10, true),
    run: (ctx, id, to) => ctx.get(broker, to).withStep(id, 30),
    longRun: (ctx, id) => ctx.get(broker, id).withStep(id, 20_000),
    nested: (ctx, id, to) => ctx.get(broker, id.at(-1)).withFee(id, to),
  };
  const payer = defineKind({
    actions: {
      async pay(ctx, id, way, from, to) {
        await ctx.get(account, from).book(id, -10, false);
        try {
          await credits[way](ctx, id, to);
        } catch (error) {
          await ctx.get(account, from).book(id, 10, false);
          throw error;
        }
      },
      cancel: { interrupts: true, run() {} },
    },
  });
  return { kinds: { account, broker, payer }, ways: Object.keys(credits) };
}

const CALLERS = {
  server: { mayCrash: false, call: (mesh, ...args) => mesh.get("desk", args[0]).transfer(...args) },
  client: {
    mayCrash: true,
    call(mesh, ...args) {
      const ticket = { session: args[0], number: 1, settled: 0 };
      return mesh.named.port.call("desk", args[0], "transfer", args, {}, { ticket });
    },
  },
};

test.each(SEEDS.flatMap((seed) => Object.keys(CALLERS).map((caller) => [caller, seed])))(
  "each transfer of a %s is booked or refunded once (seed %i)",
  async (caller, seed) => {
    const generator = seededRandom(seed);
    const random = () => generator.next();
    const { mayCrash, call } = CALLERS[caller];
    const workers = 1 + (seed % 3);
    await using mesh = await testMesh({ kinds: bank(random), seed, workers, log: "silent" });
    const pick = () => ACCOUNTS[Math.floor(random() * ACCOUNTS.length)];
    const transfers = Array.from({ length: TRANSFERS }, (_, i) => ({
      args: [`t${i}`, pick(), pick()],
    }));
    const send = (transfer) => {
      transfer.outcome = call(mesh, ...transfer.args).catch((error) => error);
    };
    for (const transfer of transfers) send(transfer);
    for (let round = 0; round < 10; round++) {
      await mesh.advance(random() * 40);
      const fault = random();
      if (mayCrash && fault < 0.3) {
        await mesh.crash();
        for (const transfer of transfers) send(transfer);
      } else await mesh.crashWorker(fault < 0.5 ? undefined : `account:${pick()}`);
    }
    await mesh.advance(60_000);

    const lines = (
      await Promise.all(ACCOUNTS.map((key) => mesh.get("account", key).lines()))
    ).flat();
    for (const { args, outcome } of transfers) {
      const [id, , to] = args;
      const moved = await mesh.get("desk", id).moved();
      expect([await outcome, moved.length]).toEqual([moved, 2]);
      for (const [i, cents] of moved.entries()) {
        const isOwn = ([half]) => half === `${id} ${i + 1}`;
        const [least, most, ...more] = lines
          .filter(isOwn)
          .map(([, each]) => each)
          .sort((a, b) => a - b);
        expect([least + most, more]).toEqual([0, []]);
        const received = (await mesh.get("account", to).lines()).filter(isOwn);
        if (cents > 0) expect(received).toContainEqual([`${id} ${i + 1}`, cents]);
      }
    }
    expect([await mesh.named.runs.list(), await mesh.deadLetters.list()]).toEqual([[], []]);
  },
);

test.each(SEEDS.flatMap((seed) => Object.keys(CALLERS).map((caller) => [caller, seed])))(
  "a payment of a %s that is cancelled as it runs again is booked whole or not at all (seed %i)",
  async (caller, seed) => {
    const generator = seededRandom(seed);
    const random = () => generator.next();
    const pick = (items) => items[Math.floor(random() * items.length)];
    const { kinds, ways } = payments(random);
    const workers = 1 + (seed % 3);
    await using mesh = await testMesh({ kinds, seed, workers, log: "silent", realWaitMs: 0 });
    // A task goes only to an agent that exists.
    for (const key of ACCOUNTS) {
      const opened = mesh.get("account", key).book("opening", 0, false);
      await mesh.advance(100);
      await opened;
    }
    const all = Array.from({ length: 2 * TRANSFERS }, (_, i) => ({
      id: `p${i}`,
      args: [`p${i}`, pick(ways), pick(ACCOUNTS), pick(ACCOUNTS)],
      abort: new AbortController(),
    }));
    const send = (payment) => {
      const { id, args, abort } = payment;
      const options = { signal: abort.signal, timeoutMs: 100_000 };
      const ticket = { session: id, number: 1, settled: 0 };
      const paid =
        caller === "client"
          ? mesh.named.port.call("payer", id, "pay", args, options, { ticket })
          : mesh.get("payer", id, options).pay(...args);
      payment.end = paid.then(
        () => "paid",
        (error) => (abort.signal.aborted ? "aborted" : error.code),
      );
    };
    all.forEach(send);
    // An aborted call is not resent, so a crash of the process would leave it half done.
    const mayCrash = CALLERS[caller].mayCrash && seed % 2 === 0;
    for (let round = 0; round < 6; round++) {
      await mesh.advance(random() * 60);
      if (mayCrash && random() < 0.3) {
        await mesh.crash();
        all.forEach(send);
      }
      const crashed = mesh.crashWorker(`${pick(["payer", "broker"])}:${pick(all).id}`);
      if (random() < 0.5) await crashed;
      for (const { id, abort } of all.filter(() => random() < 0.2)) {
        if (!mayCrash && random() < 0.5) abort.abort();
        else
          mesh
            .get("payer", id)
            .cancel()
            .catch(() => {});
      }
      await crashed;
    }
    await mesh.advance(90_000);
    // A cancellation may have cut off a refund. Its replay needs the arguments, which a crash of the process loses.
    await mesh.deadLetters.replayAll();
    await mesh.advance(90_000);
    const failed = await mesh.named.runs.list({ status: "failed" });
    const left = failed.filter(({ error }) => mayCrash && error.includes("cannot be replayed"));
    const isLeft = (id) =>
      left.some(({ agent }) => [`payer:${id}`, `broker:${id.at(-1)}`].includes(agent));

    const brokers = [...ACCOUNTS, ...all.map(({ id }) => id)];
    const lines = await Promise.all([
      ...ACCOUNTS.map((key) => mesh.get("account", key).lines()),
      ...brokers.map((key) => mesh.get("broker", key).lines()),
    ]);
    for (const { id, args, end } of all) {
      const outcome = await end;
      const booked = lines.flat().flatMap(([each, cents]) => (each === id ? [cents] : []));
      const what = `${args}: ${outcome}, ${booked}`;
      expect(["paid", "aborted", "BUSY", "MESH_CANCELLED"], what).toContain(outcome);
      const sum = booked.reduce((total, cents) => total + cents, 0);
      expect(isLeft(id) ? [0, -1, -10, -11] : [0], what).toContain(sum);
      expect(booked.filter((cents) => cents === -10).length, what).toBeLessThanOrEqual(1);
      if (outcome === "paid") expect(booked, what).toContain(-10);
    }
  },
);
