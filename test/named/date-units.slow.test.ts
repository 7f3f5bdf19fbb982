// A date in seconds lies in 1970, and must not be taken for one that is due.
import { expect, test } from "vitest";
import { defineKind, event } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";

const DATE_MS = Date.UTC(2030, 0, 31);
const SECONDS = DATE_MS / 1000;
const refusal = (field: string) => ({
  code: "MESH_INVALID_OPTION",
  message: expect.stringMatching(`${field}: ${SECONDS} is a date in 1970.*seconds by 1000`),
});

const plan = defineKind({
  state: () => ({ ends: 0 }),
  events: { ended: event() },
  actions: {
    endAt: (ctx, time: number | Date) => void ctx.schedule.at(time, "end"),
    emitAt: (ctx, at: number | Date) => ctx.emit("ended", null, { at }),
    async sleepUntil(ctx, time: Date) {
      await ctx.sleep(time);
      ctx.state.ends++;
    },
    allAt: async (ctx, at: number | Date) => void (await ctx.all("plan", { at }).end()),
    end: (ctx) => void ctx.state.ends++,
    ends: { read: (ctx) => ctx.state.ends },
  },
});

async function start(startMs?: number) {
  const mesh = await testMesh({ kinds: { plan }, log: "silent", ...(startMs && { startMs }) });
  return { mesh, ada: mesh.get("plan", "ada") };
}

test.each([SECONDS, new Date(SECONDS)])(
  "seconds are refused wherever a date is due: %s",
  async (time) => {
    const { mesh, ada } = await start();
    await expect(ada.endAt(time)).rejects.toMatchObject(refusal("schedule.at: time"));
    await expect(ada.emitAt(time)).rejects.toMatchObject(refusal("emit: at"));
    await expect(ada.sleepUntil(new Date(time))).rejects.toMatchObject(refusal("sleep: time"));
    await expect(ada.allAt(time)).rejects.toMatchObject(refusal("at"));
    await expect(async () => mesh.all("plan", { at: time }).end()).rejects.toMatchObject(
      refusal("at"),
    );
    await mesh.advance(60_000);
    expect(await ada.ends()).toBe(0);
  },
);

test("0 and a date that has passed are due at once, and a later one waits", async () => {
  const { mesh, ada } = await start();
  for (const time of [0, mesh.wallMs - 86_400_000, DATE_MS]) await ada.endAt(time);
  await mesh.advance(1000);
  expect(await ada.ends()).toBe(2);
});

test("a virtual clock that begins in 1970 keeps its dates", async () => {
  const { mesh, ada } = await start(5000);
  await ada.endAt(65_000);
  await mesh.advance(30_000);
  expect(await ada.ends()).toBe(0);
  await mesh.advance(31_000);
  expect(await ada.ends()).toBe(1);
});
