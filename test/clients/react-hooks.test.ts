// What mounted hooks show, against a test mesh. The components render nothing, so they need almost no DOM.
import { Activity, createElement } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";
import { expect, onTestFinished, test, vi } from "vitest";
import { meshHooks } from "../../dist/features/client/react.js";
import { defineKind, event } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const { MeshProvider, useWatch, useFind, useAgent, useEvents } = meshHooks();
const board = defineKind({
  state: () => ({ members: [], title: "" }),
  events: { said: event() },
  index: ({ title }) => ({ title }),
  allow: (ctx, { action }) => action === "join" || ctx.state.members.includes(ctx.caller.user.id),
  actions: {
    join: (ctx) => void ctx.state.members.push(ctx.caller.user.id),
    clear: (ctx) => void ctx.state.members.splice(0),
    say: (ctx, text) => ctx.emit("said", text),
    rename: (ctx, title) => void Object.assign(ctx.state, { title }),
    title: { read: (ctx, end = "") => ctx.state.title + end },
  },
});

/** `render` mounts a component that runs `use`, and `shown` has what that returned in each render. */
async function mount(use, initial) {
  const mesh = await testMesh({ kinds: { board }, log: "silent" });
  const client = await mesh.connect({ user: { id: "ada" }, latencyMs: 5 });
  const node = { nodeType: 1, tagName: "DIV", nodeName: "DIV", addEventListener() {} };
  const window = { HTMLIFrameElement: class {}, document: {} };
  vi.stubGlobal("window", window);
  const root = createRoot({
    ...node,
    ownerDocument: { ...node, nodeType: 9, defaultView: window },
  });
  const settle = async () => {
    for (const _ of [1, 2, 3]) {
      await new Promise((resolve) => setTimeout(resolve, 5));
      await mesh.advance(100);
    }
  };
  onTestFinished(async () => {
    root.unmount();
    await settle();
    vi.unstubAllGlobals();
  });
  const shown = [];
  const Component = (props) => void shown.push(use(props));
  const render = (props, mode = "visible", provider = { client }) => {
    const child = createElement(Activity, { mode }, createElement(Component, props));
    flushSync(() => root.render(createElement(MeshProvider, { initial, ...provider }, child)));
    return settle();
  };
  const own = client.get("board", "a");
  return { mesh, client, own, render, settle, shown, seen: () => [...new Set(shown.splice(0))] };
}

const textOf = ({ status, value, error }) => `${status} ${error?.code ?? value}`;

test.each([
  [true, "loading Plans!"],
  [false, "loading undefined"],
])("keepPrevious: %s shows %s while new arguments load", async (keepPrevious, loading) => {
  const { own, render, seen } = await mount(({ end }) =>
    textOf(useWatch("board", "a", { read: "title", keepPrevious }, end)),
  );
  await Promise.all([own.join(), own.rename("Plans")]);
  await render({ end: "!" });
  seen();
  await render({ end: "?" });
  expect(seen()).toEqual([loading, "live Plans?"]);
});

test("a component that is shown or mounted again begins with its last value, not with the initial one", async () => {
  const initial = [{ watch: ["board", "a", "title"], value: "old" }];
  const { own, render, seen } = await mount(() => textOf(useWatch("board", "a", "title")), initial);
  await Promise.all([own.join(), own.rename("new")]);
  await render({ key: 1 });
  expect(seen()).toEqual(["loading old", "live new"]);
  for (const key of [1, 2]) {
    await render({ key: 1 }, "hidden");
    await render({ key });
    const texts = seen();
    expect(texts).toContain("live new");
    expect(texts.filter((text) => !text.endsWith(" new"))).toEqual([]);
  }
});

test("a refused watch opens once a call through useAgent has admitted its user", async () => {
  const { render, settle, shown } = await mount(({ timeoutMs }) => ({
    text: textOf(useWatch("board", "a", "title", "!")),
    agent: useAgent("board", "a", { timeoutMs }),
  }));
  await render({ timeoutMs: 500 });
  const { text, agent } = shown.at(-1);
  expect(text).toBe("closed MESH_FORBIDDEN");
  await Promise.all([agent.join(), settle()]);
  await settle();
  expect(shown.at(-1).text).toBe("live !");
  expect(shown.at(-1).agent === agent).toBe(true);
  await render({ timeoutMs: 1 });
  const outcome = shown
    .at(-1)
    .agent.title()
    .catch(({ code }) => code);
  await settle();
  expect(await outcome).toBe("MESH_TIMEOUT");
});

test("useFind follows the matches that its user may see, and waits without a where", async () => {
  const { mesh, own, render, settle, seen } = await mount(({ where }) => {
    const { status, value } = useFind("board", where, { orderBy: "title" });
    return `${status} ${value?.map(({ key }) => key)}`;
  });
  for (const key of ["a", "b"]) await mesh.get("board", key).rename("Plans");
  await render({});
  expect(seen()).toEqual(["loading undefined"]);
  await render({ where: { title: "Plans" } });
  await own.join();
  await settle();
  await render({ where: { title: "Plans" } });
  expect(seen()).toEqual(["loading undefined", "live ", "live a"]);
});

test("keepPrevious shows nothing of an earlier client", async () => {
  const { mesh, own, render, seen } = await mount(() =>
    textOf(useWatch("board", "a", { read: "title", keepPrevious: true })),
  );
  await Promise.all([own.join(), own.rename("Plans")]);
  for (const client of [undefined, await mesh.connect({ user: { id: "bob" } })]) {
    await render({});
    expect(seen()).toContain("live Plans");
    await render({}, "visible", { client });
    expect(seen().join()).not.toContain("Plans");
  }
});

test("a null key or where waits, and the client refuses a null where", async () => {
  const onError = vi.fn();
  const { client, render, seen } = await mount(() => {
    useEvents("board", null, { said() {} }, { onError });
    return [useWatch("board", null, "title"), useFind("board", null)].map(textOf).join();
  });
  await render({});
  expect(seen()).toEqual(["loading undefined,loading undefined"]);
  expect(onError).not.toHaveBeenCalled();
  await expect(client.watchFind("board", null)).rejects.toThrow("where: expected an object");
});

test("useFind takes its initial matches although an option is undefined", async () => {
  const initial = [{ find: ["board", {}, { orderBy: "title" }], value: [{ key: "rendered" }] }];
  const use = () => useFind("board", {}, { orderBy: "title", after: undefined }).value?.[0]?.key;
  const { render, shown } = await mount(use, initial);
  await render({});
  expect(shown[0]).toBe("rendered");
});

test("a refused useEvents reports that once, and resumes with a gap when its user is admitted", async () => {
  const log = [];
  const { mesh, own, render, settle, shown } = await mount(() => {
    const options = { onGap: () => log.push("gap"), onError: ({ code }) => log.push(code) };
    useEvents("board", "a", { said: (text) => log.push(text) }, options);
    return { agent: useAgent("board", "a") };
  });
  const server = mesh.get("board", "a");
  await render({});
  await Promise.all([shown.at(-1).agent.join(), settle()]);
  await server.say("one");
  await server.clear();
  await server.say("secret");
  await settle();
  expect(log.splice(0)).toEqual(["MESH_FORBIDDEN", "gap", "one", "MESH_FORBIDDEN"]);
  // Not through useAgent, so only the timer finds out.
  await own.join();
  await vi.waitFor(() => settle().then(() => expect(log).toEqual(["gap"])), { timeout: 20_000 });
  await server.say("two");
  await settle();
  expect(log).toEqual(["gap", "two"]);
}, 30_000);
