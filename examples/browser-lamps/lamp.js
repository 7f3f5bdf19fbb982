// Makes this tab a lamp. serve.js prints the page's URL, whose fragment has the mesh's URL and the join token.
import { joinMesh, webKeyStore } from "./client.js";

const settings = new URLSearchParams(location.hash.slice(1));
let flashes = 0;

function show(id, text) {
  document.getElementById(id).textContent = text;
}

function flash(ctx, color = "white") {
  if (!CSS.supports("color", color)) throw new RangeError(`${color} is not a CSS color`);
  document.body.animate(
    { backgroundColor: [color, "#111"] },
    { duration: 1500, easing: "ease-in" },
  );
  const lateMs = performance.timeOrigin + performance.now() - ctx.atMs;
  const when = ctx.atMs === undefined ? "" : `, ${lateMs.toFixed(1)} ms after T`;
  show("last", `flash ${++flashes}: ${color}${when}`);
  return flashes;
}

async function join() {
  // sessionStorage belongs to one tab and survives a reload, so the tab keeps its name and its key.
  sessionStorage.lamp ??= `tab-${crypto.randomUUID().slice(0, 8)}`;
  const link = await joinMesh({
    url: settings.get("mesh") ?? "ws://127.0.0.1:7300/join",
    kind: "lamp",
    key: sessionStorage.lamp,
    joinToken: settings.get("token") ?? undefined,
    keyStore: webKeyStore(sessionStorage),
    actions: { flash },
    onStatus: (status, error) => show("status", error?.message ?? status),
  });
  show("name", link.address);
  // A duplicated tab has a copy of the storage, and takes over this name.
  if ((await link.closed)?.reason !== "replaced") return;
  sessionStorage.removeItem("lamp");
  await join();
}

join().catch((error) => show("status", error.message));
