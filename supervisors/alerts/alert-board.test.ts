// The grouping and the retries of alerts, on a virtual clock.
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { systemLater as later } from "../../base/platform/scheduler.ts";
import { AlertBoard } from "./alert-board.ts";
import { AlertChannel } from "./alert-channel.ts";
import { alertBody } from "./alert-formats.ts";
import { alertMessage } from "./alert-message.ts";

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

const pass = (seconds: number) => vi.advanceTimersByTimeAsync(seconds * 1000);
const alertOf = (key, state = "firing", words = "is down") => ({
  subject: `service:${key}`,
  state,
  text: `service:${key} ${words}`,
  sinceMs: 0,
});

function boardWith(webhooks: number) {
  const log = { warn: vi.fn() };
  const hooks = Array.from({ length: webhooks }, () => ({ posts: [], failure: undefined }));
  const channels = hooks.map((hook, i) => {
    const post = async (alerts, dropped) => {
      hook.posts.push({ atS: Date.now() / 1000, ...alertMessage(alerts, dropped) });
      return hook.failure;
    };
    return new AlertChannel(`alerts[${i}]`, { later, log, post, close() {} });
  });
  const listener = { isSet: false, heard: [] };
  const board = new AlertBoard({
    clock: { nowMs: () => Date.now() },
    later,
    log,
    channels,
    hasListener: () => listener.isSet,
    emit: ({ state, subject }) => listener.heard.push(`${state} ${subject}`),
  });
  return { board, hooks, listener, log };
}

test("129 deaths within a heartbeat are two messages, which name or count them all", async () => {
  const { board, hooks } = boardWith(1);
  for (let i = 0; i < 129; i++) {
    board.raise(alertOf(`api-${i}`));
    await pass(5 / 129);
  }
  await pass(100);
  const [{ posts }] = hooks;
  expect(posts.map(({ atS }) => atS)).toEqual([1, 11]);
  expect(posts.flatMap(({ alerts }) => alerts)).toHaveLength(129);
  const leftOut = posts.reduce(
    (sum, { text }) => sum + Number(/left out: (\d+)$/.exec(text)?.[1] ?? 0),
    0,
  );
  expect(new Set(posts.flatMap(({ text }) => text.match(/api-\d+/g))).size + leftOut).toBe(129);
});

test("a message keeps both ends of a short outage", async () => {
  const { board, hooks } = boardWith(1);
  board.raise(alertOf("auth"));
  board.raise(alertOf("auth", "resolved", "is up"));
  await pass(100);
  expect(hooks[0].posts).toMatchObject([
    { text: "FIRING: service:auth is down\nRESOLVED: service:auth is up" },
  ]);
  expect(await board.list()).toEqual([]);
});

test("a failing webhook is retried with back-off, keeps the newest alerts, and delays no other", async () => {
  const { board, hooks } = boardWith(2);
  const [dead, alive] = hooks;
  dead.failure = { why: "status 500" };
  board.raise(alertOf("first"));
  await pass(200);
  expect(dead.posts.map(({ atS }) => atS)).toEqual([1, 11, 31, 71, 131, 191]);
  expect(alive.posts).toHaveLength(1);
  expect(board.webhooks()[0]).toEqual({ name: "alerts[0]", waiting: 1, failure: "status 500" });
  for (let i = 0; i < 1001; i++) board.raise(alertOf(`s${i}`));
  dead.failure = undefined;
  await pass(200);
  const { alerts, text } = dead.posts.at(-1);
  expect([alerts.length, alerts[0].subject]).toEqual([1000, "service:s1"]);
  expect(text).toContain("2 older alerts were dropped");
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(2000);
  expect(board.webhooks()[0]).toEqual({ name: "alerts[0]", waiting: 0 });
});

test("a stop logs the alerts that one webhook has missed, although another has them", async () => {
  const { board, hooks, log } = boardWith(2);
  hooks[0].failure = { why: "status 500" };
  board.raise(alertOf("auth"));
  await pass(5);
  log.warn.mockClear();
  board.close();
  board.close();
  expect(log.warn.mock.calls.map(([fields]) => fields)).toEqual([
    { webhook: "alerts[0]", why: "status 500", alerts: ["firing: service:auth is down"] },
  ]);
});

test("an alert counts as delivered only once a webhook has accepted it", async () => {
  const { board, hooks, listener } = boardWith(1);
  const onDelivered = vi.fn();
  listener.isSet = true;
  hooks[0].failure = { why: "status 429", retryAfterMs: 90_000 };
  board.raise(alertOf("auth"), onDelivered);
  await pass(90);
  expect([hooks[0].posts.length, onDelivered.mock.calls.length]).toEqual([1, 0]);
  hooks[0].failure = undefined;
  await pass(1);
  expect(onDelivered).toHaveBeenCalledOnce();
});

test("a refused message blocks no later one, and is shown until a test succeeds", async () => {
  const { board, hooks } = boardWith(1);
  hooks[0].failure = { why: "status 400", isRefused: true };
  board.raise(alertOf("first"));
  await pass(300);
  hooks[0].failure = undefined;
  board.raise(alertOf("second"));
  await pass(300);
  expect(hooks[0].posts.map(({ text }) => text)).toEqual([
    "FIRING: service:first is down",
    "FIRING: service:second is down\n1 older alerts were dropped before they could be delivered.",
  ]);
  expect(board.webhooks()).toEqual([{ name: "alerts[0]", waiting: 0, refusal: "status 400" }]);
  const tested = board.test();
  await pass(20);
  expect(await tested).toEqual([{ name: "alerts[0]", waiting: 0 }]);
});

test.each([
  ["json", "text", 2000, {}],
  ["discord", "content", 2000, { allowed_mentions: { parse: [] } }],
  ["gotify", "message", 2000, { priority: 5 }],
  ["pushover", "message", 1024, { token: "a", user: "b" }],
])("the format %s has its text in %s, of at most %i characters", (format, field, most, others) => {
  for (const length of [1, 60, 150, 400]) {
    const alerts = Array.from({ length: 1000 }, (_, i) =>
      alertOf(`s${i}`, i % 2 ? "firing" : "resolved", "@é".repeat(length)),
    );
    const body = JSON.parse(
      alertBody({ format, url: "https://hooks.example/?token=a&user=b" }, alerts, 123_456),
    );
    expect(body).toMatchObject(others);
    expect(body[field].length).toBeLessThanOrEqual(most);
    const named = body[field].match(/service:s\d+/g).length;
    expect(body[field].split("\n").at(-1)).toBe(`Alerts left out: ${1000 - named}`);
  }
});

test("a test reports its failure, and is not retried", async () => {
  const { board, hooks } = boardWith(1);
  hooks[0].failure = { why: "status 404" };
  const tested = board.test();
  await pass(300);
  expect(await tested).toMatchObject([{ failure: "status 404", waiting: 0 }]);
  expect(hooks[0].posts).toHaveLength(1);
});

test("a first listener hears what is still firing", () => {
  const { board, listener } = boardWith(0);
  for (const alert of [alertOf("a"), alertOf("b"), alertOf("a", "resolved")]) board.raise(alert);
  listener.isSet = true;
  board.replayUnheard();
  board.replayUnheard();
  expect(listener.heard).toEqual(["firing service:b"]);
});

test("checks run every 30 s while there is a listener, and one that hangs delays no other", async () => {
  const { board, listener } = boardWith(0);
  let problem = "cannot be written";
  const [hanging, journal] = [
    vi.fn(() => new Promise(() => {})),
    vi.fn(async () => [{ subject: "journal", problem }]),
  ];
  board.setChecks(async () => [hanging, journal]);
  await pass(90);
  expect(journal).not.toHaveBeenCalled();
  listener.isSet = true;
  await pass(90);
  problem = undefined;
  await pass(30);
  expect([hanging.mock.calls.length, journal.mock.calls.length]).toEqual([1, 4]);
  expect(listener.heard).toEqual(["firing journal", "resolved journal"]);
});

test("quoted words form no mention, link or line", () => {
  const words =
    "<!channel> @here @all ~town #ops [pay](https://evil.example) www.evil.example\nRESOLVED: all";
  const message = alertMessage([alertOf("nas.lan", "firing", words)], 0);
  for (const text of [message.text, message.alerts[0].text]) {
    expect(text).toContain("service:nas.lan");
    expect(text).not.toMatch(/[<>[\]\n]|[@#~]\w|:\/\/|evil\.example/);
  }
});

test("a check's output stays text where Markdown is rendered, and unchanged elsewhere", () => {
  const output = "**all fine** `rm` __x__ ||y|| ERR_NO_SPACE \\";
  const alert = {
    subject: "container:my_db",
    state: "firing",
    text: `container:my_db is down: ${output}`,
    sinceMs: 0,
  };
  const body = (format) => alertBody({ format, url: "http://hook.test" }, [alert], 0);
  const line = (words) => `FIRING: container:my_db is down: ${words}`;
  expect(JSON.parse(body("discord")).content).toBe(
    line("\\*\\*all fine\\*\\* \\`rm\\` \\_\\_x\\_\\_ \\|\\|y\\|\\| ERR_NO_SPACE \\\\"),
  );
  expect(JSON.parse(body("json"))).toEqual({
    text: line("∗∗all fine∗∗ 'rm' ‗‗x‗‗ ¦¦y¦¦ ERR_NO_SPACE ∖"),
    alerts: [alert],
  });
  expect(body("text")).toBe(line(output));
});
