// A Durable Object with SQLite storage, called by RPC. It reads its state once, and keeps it in memory.
import { DurableObject } from "cloudflare:workers";
import { changeUnit, makeUnit } from "./unit.js";

export class Unit extends DurableObject {
  #unit;

  /** The output gate withholds the answer until the write is confirmed. */
  step(kind) {
    const { kv } = this.ctx.storage;
    this.#unit ??= kv.get("unit") ?? makeUnit(kind);
    const count = changeUnit(this.#unit);
    kv.put("unit", this.#unit);
    return count;
  }
}

export default {
  async fetch(request, env) {
    const { pathname } = new URL(request.url);
    const [, kind] = pathname.split("/");
    return Response.json(await env.UNITS.getByName(pathname).step(kind));
  },
};
