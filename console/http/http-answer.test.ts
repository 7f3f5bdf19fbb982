import { assert, describe, test } from "vitest";
import {
  InvalidOptionError,
  MeshError,
  MeshStoppedError,
  PayloadTooLargeError,
  UndeliverableError,
  UnknownActorError,
} from "../../base/api/actor/errors.ts";
import { refuse } from "../../base/api/actor/refusal.ts";
import { ConsoleError, UsageError } from "../terminal/exit.ts";
import { errorDocument, HttpError, statusOf } from "./http-answer.ts";

const ASKED = {
  address: "s",
  readyBy: undefined,
  id: undefined,
  noHold: undefined,
  requires: ["fly", "swim"],
  message: "s",
};

describe("an error", () => {
  const cases: readonly [name: string, error: unknown, status: number, field?: string][] = [
    ["of the usage, with its field", new UsageError("x: limit: no", "x", "limit"), 400, "limit"],
    ["of the usage that names a place", new UsageError("inbox: show needs an <id>"), 400, "id"],
    ["of the usage that names a flag", new UsageError("expected --no-hold"), 400, "noHold"],
    ["of the usage that names a stranger", new UsageError("expected --else"), 400],
    ["that an agent chose, whatever its code", refuse("MESH_STOPPED", "closed today"), 422],
    ["of an option", new InvalidOptionError("windowMs", -1, "0 or more"), 400, "windowMs"],
    [
      "of an option that commands have by another name",
      new InvalidOptionError("requiresCapabilities", "fly, swim", "others"),
      400,
      "requires",
    ],
    ["of a place in a command of ours", new UsageError("status: address: no"), 400, "address"],
    ["of a console that has nothing to do", new ConsoleError("CONSOLE_X", "x"), 409],
    [
      "whose message begins with an argument",
      new MeshError("MESH_X", "readyBy: no"),
      409,
      "readyBy",
    ],
    ["for an unknown address", new UnknownActorError("s", "an address"), 404, "address"],
    ["of a thing that is not there", new MeshError("MESH_NO_ITEM", "none"), 404, "id"],
    ["for data that is not quarantined", new MeshError("MESH_NOT_QUARANTINED", "none"), 404, "id"],
    ["for a change that cannot be undone", new MeshError("CONSOLE_NO_INVERSE", "undo: no"), 409],
    ["for an undeliverable message", new UndeliverableError("a", "stopped"), 409],
    ["of a message that is too long", new PayloadTooLargeError(9, 1), 413, "message"],
    ["of too much at once", new MeshError("MESH_TOO_MANY_OPERATIONS", "x"), 429],
    ["of a mesh that has stopped", new MeshStoppedError(), 503],
    ["that is unexpected", new Error("boom"), 500],
    ["that is not an Error", "boom", 500],
    ["of HTTP", new HttpError(418, "X", "address: teapot"), 418],
  ];
  for (const [name, error, status, field] of cases) {
    test(`${name}: ${status}, ${field ?? "no field"}`, () => {
      assert.equal(statusOf(error), status);
      const { error: document } = errorDocument(error, ASKED);
      assert.equal(document.field, field);
      assert.isNotEmpty(document.message);
      assert.isNotEmpty(document.code);
    });
  }

  test("does not expose its stack", () => {
    assert.notInclude(JSON.stringify(errorDocument(new Error("boom"))), "http-answer.test");
  });
});
