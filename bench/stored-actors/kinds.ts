import { defineKind, type Kind } from "../../index.ts";
import { changeUnit, makeUnit, type UnitKind } from "./unit.ts";

function unitKind(kind: UnitKind): Kind {
  return defineKind({
    state: () => makeUnit(kind),
    allow: () => true,
    actions: { step: (ctx) => changeUnit(ctx.state) },
  });
}

export const counter: Kind = unitKind("counter");
export const board: Kind = unitKind("board");
