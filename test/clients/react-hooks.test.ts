// What mounted hooks show, against a test mesh. The components render nothing, so they need almost no DOM.
import { Activity, createElement } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";
import { expect, onTestFinished, test, vi } from "vitest";
import { meshHooks } from "../../dist/client/react.js";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const { MeshProvider, useWatch, useFind, useAgent } = meshHooks();
const board = defineKind({
  state: () => ({ members: [], title: "" }),
  index: ({ title }) => ({ title }),
  allow: (ctx, { action }) => action === "join" || ctx.state.members.includes(ctx.caller.user.id),
  actions: {
    join: (ctx) => void ctx.state.members.push(ctx.caller.user.id),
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
  const render = (props, mode = "visible") => {
    const child = createElement(Activity, { mode }, createElement(Component, props));
    flushSync(() => root.render(createElement(MeshProvider, { client, initial }, child)));
    return settle();
  };
  const own = client.get("board", "a");
  return { mesh, own, render, settle, shown, seen: () => [...new Set(shown.splice(0))] };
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
