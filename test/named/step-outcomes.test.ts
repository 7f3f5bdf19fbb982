// What an action gets of a step's result or error, in the first attempt and in a replay, and what is stored of it.
import { inspect } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { defineKind, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { axiosResponse, LIBRARY_ERRORS } from "../support/http-client-shapes.ts";

const HOUR_MS = 3_600_000;

const kindsOf = (work) => ({
  job: defineKind({
    state: () => ({}),
    actions: { work, later: (ctx) => void ctx.schedule.after(0, "work") },
  }),
});

async function start(work, options = {}) {
  const mesh = await testMesh({ kinds: kindsOf(work), log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  const stored = async (): Promise<string> => {
    await mesh.named.flush();
    const range = { from: "", to: "\xff", reverse: false, limit: 99 };
    return Buffer.from(await mesh.named.store.rows("job:a", range)).toString("latin1");
  };
  return {
    mesh,
    stored,
    job: mesh.get("job", "a"),
    oneWay: mesh.get("job", "a", { oneWay: true }),
  };
}

/** What `look` returns in the first attempt and in each replay after a crash, and the stored history. */
async function seenBy(look) {
  const seen: unknown[] = [];
  const { mesh, oneWay, stored } = await start(async (ctx) => {
    seen.push(await look(ctx));
    await ctx.sleep(HOUR_MS);
  });
  await oneWay.work();
  await mesh.advance(5000);
  const history = await stored();
  await mesh.crash();
  await mesh.advance(HOUR_MS);
  expect(seen.length).toBeGreaterThan(1);
  expect(await mesh.deadLetters.list()).toEqual([]);
  return { first: seen[0], replayed: seen.at(-1), history };
}

const failing = (ctx, error, options = {}) =>
  ctx.step("send", () => Promise.reject(error), options).catch((caught) => caught);

describe("the error of a step", () => {
  test.each(Object.keys(LIBRARY_ERRORS))(
    "of %s has no secret, before or after a crash",
    async (name) => {
      const { first, replayed, history } = await seenBy(async (ctx) =>
        inspect(await failing(ctx, LIBRARY_ERRORS[name]()), { depth: 9, showHidden: true }),
      );
      expect(history).toContain("[redacted]");
      expect(history + first).not.toContain("SECRET");
      expect(replayed).toBe(first);
    },
  );

  const send = () => Promise.reject(LIBRARY_ERRORS.ky());
  test.each([
    ["in a step", (ctx) => ctx.step("send", send, { attempts: 2 })],
    ["after a step", (ctx) => ctx.step("first", () => 1).then(send)],
    ["in an action without steps", send],
  ])("thrown %s has no secret in the log, the run's record or a dead letter", async (_, work) => {
    const { mesh, oneWay, stored } = await start(work, { log: undefined });
    await oneWay.work();
    await mesh.advance(HOUR_MS);
    const all = [await mesh.logs(), await mesh.named.runs.list(), await mesh.deadLetters.list()];
    const text = inspect(all, { depth: 9 }) + (await stored());
    expect(text).toContain("https://api.test/send?[redacted]");
    expect(text).not.toContain("SECRET");
  });

  test("keeps the response, and retryIf gets the original", async () => {
    const original = LIBRARY_ERRORS.axios();
    const tested: unknown[] = [];
    const retryIf = (error) => tested.push(error) < 0;
    const { first, replayed } = await seenBy(async (ctx) => {
      const axios = await failing(ctx, original, { attempts: 2, retryIf });
      const ky = await failing(ctx, LIBRARY_ERRORS.ky());
      const got = await failing(ctx, LIBRARY_ERRORS.got());
      const { status, data } = axios.response;
      return [status, data.reason, ky.response.headers.get("retry-after"), got.response.body];
    });
    expect(first).toEqual([422, "no such address ada@example.com", "3", "no"]);
    expect(replayed).toEqual(first);
    expect(tested[0]).toBe(original);
  });

  test("keeps the program's own fields, also those named as a request is", async () => {
    const fields = {
      options: { headers: ["Name", "Age"], strict: true },
      request: { id: 7, amount: 500 },
      config: "eu",
      query: "shoes",
      params: { id: 3 },
      url: "https://pay.test/confirm?session=abc123456",
    };
    const { first, replayed } = await seenBy(async (ctx) => ({
      ...(await failing(ctx, Object.assign(new Error("confirm"), fields))),
    }));
    expect([first, replayed]).toEqual([fields, fields]);
  });

  test("that is a refusal is kept as it is", async () => {
    const message = "pay at https://pay.test/confirm?session=abc123456";
    const { first, replayed } = await seenBy(
      async (ctx) => (await failing(ctx, refuse("UNPAID", message))).message,
    );
    expect([first, replayed]).toEqual([message, message]);
  });

  /** Each deploy loads the library again. */
  function paymentLibrary() {
    class PaymentError extends Error {}
    class CardError extends PaymentError {
      #reason = "expired";
      [Symbol.for("payments.error")] = true;
      get reason(): string {
        return this.#reason;
      }
      isFinal(): boolean {
        return true;
      }
    }
    class NetworkError extends PaymentError {}
    const Unrelated = class CardError extends Error {};
    return { PaymentError, CardError, NetworkError, Unrelated };
  }

  async function afterDeploy(look) {
    const seen: unknown[] = [];
    const load = () => {
      const library = paymentLibrary();
      return async (ctx) => {
        // The outer step stores the error that the inner one has restored.
        const charge = () => ctx.step("card", () => Promise.reject(new library.CardError("no")));
        seen.push(look(await ctx.step("pay", charge).catch((error) => error), library));
        await ctx.sleep(HOUR_MS);
      };
    };
    const { mesh, oneWay } = await start(load());
    await oneWay.work();
    await mesh.advance(5000);
    await mesh.redeploy({ kinds: kindsOf(load()) });
    await mesh.advance(HOUR_MS);
    return { seen, runs: await mesh.named.runs.list() };
  }

  test("keeps its class, getters and brands after a deploy", async () => {
    const { seen } = await afterDeploy((error, library) => [
      error.reason,
      error.constructor.name,
      error[Symbol.for("payments.error")],
      ...Object.values(library).map((type) => error instanceof type),
      error instanceof TypeError,
      error.isFinal(),
    ]);
    const expected = ["expired", "CardError", true, true, true, false, false, false, true];
    expect(seen).toEqual([expected, expected]);
  });

  test("fails the run if a replay calls a method of a class that it does not know yet", async () => {
    const { runs } = await afterDeploy((error) => error.isFinal());
    expect(runs).toMatchObject([
      { error: expect.stringMatching(/isFinal is a method of CardError/) },
    ]);
  });
});

class Decimal {
  digits = [5];
  valueOf(): string {
    return "5";
  }
}
class Order {
  cents = 500;
  get total(): number {
    return this.cents / 100;
  }
  isLarge(): boolean {
    return false;
  }
}

describe("the result of a step", () => {
  test("has every part that can be stored, and no secret", async () => {
    class Client {
      rows = [1];
      options = { url: "redis://ada:SECRET-login@db.test" };
      password = "SECRET-password";
      onError = (): void => {};
    }
    const { first, replayed, history } = await seenBy(async (ctx) => {
      const mail = await ctx.step("mail", () => axiosResponse(202, { id: "m-1" }));
      const page = await ctx.step("page", () => new Response("", { headers: { etag: "7" } }));
      const { row, byId, client, settled } = await ctx.step("read", () => {
        const shared = { id: 1, price: new Decimal(), order: new Order() };
        const settled = { reason: LIBRARY_ERRORS.axios() };
        return { row: shared, byId: new Map([[1, shared]]), client: new Client(), settled };
      });
      const outer = await ctx.step("outer", () => ctx.step("inner", () => [2, new Decimal()]));
      const { status } = settled.reason.response;
      const isShared = byId.get(1) === row;
      const { cents } = row.order;
      return [
        mail.data,
        page.ok,
        page.headers.get("etag"),
        isShared,
        cents,
        client.rows,
        status,
        outer[0],
      ];
    });
    expect(first).toEqual([{ id: "m-1" }, true, "7", true, 500, [1], 422, 2]);
    expect(replayed).toEqual(first);
    expect(history).not.toContain("SECRET");
  });

  test("keeps a request of plain data, which the program has built", async () => {
    const value = { request: { method: "PUT", url: "/up?sig=1", headers: { a: "b" } } };
    const { first, replayed } = await seenBy((ctx) => ctx.step("sign", () => value));
    expect([first, replayed]).toEqual([value, value]);
  });

  const cycle = { id: 1, self: {} };
  cycle.self = cycle;
  const USES = [
    [
      "a decimal",
      () => ({ price: new Decimal() }),
      (it) => it.price > 1,
      /"get"\)\.price is an instance of Decimal/,
    ],
    ["a decimal's class", () => new Decimal(), (it) => it instanceof Decimal, /convert it/],
    ["a getter", () => new Order(), (it) => it.total, /total is a getter of Order/],
    ["a method", () => new Order(), (it) => it.isLarge(), /isLarge is a method of Order/],
    ["a function", () => () => 1, (it) => it(), /is a function/],
    ["a cycle", () => cycle, (it) => it.self.id, /self is circular/],
    ["a body", () => new Response("{}"), (it) => it.json(), /read the body inside the step/],
    ["a request", () => axiosResponse(200, 1), (it) => it.config.url, /config is a request/],
    ["too much", () => "x".repeat(16 * 2 ** 20), (it) => it.length, /the limit is 15728640/],
  ] as const;

  describe.each(["the first attempt", "a replay"])("in %s", (when) => {
    test.each(USES)(
      "fails the run at the use of %s, past a catch",
      async (_, make, use, problem) => {
        const effects: string[] = [];
        const { mesh, job } = await start(async (ctx) => {
          const get = () => effects.push("get") && make();
          const result = await ctx.step("get", get, { attempts: 3 });
          if (when === "a replay") await ctx.sleep(HOUR_MS);
          try {
            await use(result);
          } catch {
            await ctx.step("undo", () => effects.push("undo"));
          }
        });
        await job.later();
        await mesh.advance(5000);
        await mesh.crash();
        await mesh.advance(3 * HOUR_MS);
        expect(effects).toEqual(["get"]);
        const failed = { status: "failed", failures: 1, error: expect.stringMatching(problem) };
        expect(await mesh.named.runs.list()).toMatchObject([failed]);
      },
    );
  });

  test.each([
    ["returned", (_, result) => result],
    ["stored", (ctx, result) => void Object.assign(ctx.state, { result })],
  ])("fails the run if a part that was left out is %s", async (_, use) => {
    const { job } = await start(async (ctx) =>
      use(ctx, await ctx.step("get", () => ({ price: new Decimal() }))),
    );
    await expect(job.work()).rejects.toMatchObject({
      code: "MESH_UNSUPPORTED_VALUE",
      message: expect.stringMatching(/price is an instance of Decimal/),
    });
  });

  test("may be the result of a scheduled action, which has no caller", async () => {
    let mails = 0;
    const { mesh, job } = await start((ctx) => ctx.step("mail", () => axiosResponse(202, ++mails)));
    await job.later();
    await mesh.advance(HOUR_MS);
    expect([mails, await mesh.deadLetters.list()]).toEqual([1, []]);
  });
});

test("a model gets the result and the error of a tool without the request", async () => {
  const requests = [];
  const toolCalls = [{ name: "mail" }, { name: "fail" }];
  const script = (request) => (requests.push(request) === 1 ? { toolCalls } : "Done.");
  const tools = {
    mail: () => axiosResponse(202, { id: "m-1" }),
    fail: () => Promise.reject(LIBRARY_ERRORS.ky()),
  };
  const work = async (ctx) => (await ctx.llm.complete({ prompt: "Go", tools })).text;
  const { job } = await start(work, { llm: { script } });
  await job.work();
  expect(requests[1].messages.slice(-2).map(({ content }) => content)).toEqual([
    '{"status":202,"data":{"id":"m-1"},"headers":{},"config":"[left out]","request":"[left out]"}',
    "Error: Request failed: POST https://api.test/send?[redacted]",
  ]);
});
