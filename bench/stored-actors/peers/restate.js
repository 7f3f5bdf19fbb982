// Restate's virtual objects, served over HTTP/2. The argument is the port.
import { createServer } from "node:http2";
import { createEndpointHandler, object } from "@restatedev/restate-sdk";
import { changeUnit, makeUnit } from "./unit.js";

function unitObject(kind) {
  return object({
    name: kind,
    handlers: {
      async step(ctx) {
        const unit = (await ctx.get("unit")) ?? makeUnit(kind);
        const count = changeUnit(unit);
        ctx.set("unit", unit);
        return count;
      },
    },
  });
}

const services = [unitObject("counter"), unitObject("board")];
createServer(createEndpointHandler({ services })).listen(Number(process.argv[2]), "127.0.0.1");
