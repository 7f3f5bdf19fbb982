import { describe, expect, test } from "vitest";
import { MeshError } from "../../base/api/actor/errors.ts";
import { errorIn } from "../../base/api/named/call.ts";
import { notFound } from "./calls/call-header.ts";
import { errorReply } from "./calls/calls.ts";
import { errorAbout, isErrorAbout } from "./error-subjects.ts";
import { forbidden } from "./users.ts";

const agent = "room:a";
const sent = (error: Error): Error => errorIn(errorReply(error, 65_536));

describe.each([
  ["MESH_NOT_FOUND", { agent }, "room:a does not exist, and the call has create: false"],
  ["MESH_RUN_NOT_FOUND", { agent, action: "go" }, "the signal go of room:a has no run"],
  ["MESH_FORBIDDEN", { agent, action: "go" }, 'not allowed to call "go" of "room:a"'],
] as const)("%s", (code, subject, oldText) => {
  const matches = (error: Error): boolean => isErrorAbout(sent(error), code, subject);

  test("is recognized by its fields, whatever its text", () => {
    expect(matches(errorAbout(code, subject, "reworded"))).toBe(true);
    expect(matches(errorAbout(code, { ...subject, agent: "room:b" }, oldText))).toBe(false);
    expect(matches(errorAbout(code, { agent, action: "other" }, oldText))).toBe(false);
  });

  test("without the fields is recognized by its text", () => {
    expect(matches(new MeshError(code, oldText))).toBe(true);
    expect(matches(new MeshError(code, oldText.replace(agent, "room:b")))).toBe(false);
  });

  test("is not confused with a user's error", () => {
    expect(matches(Object.assign(new Error(oldText), subject))).toBe(false);
    expect(matches(new MeshError(code, "room:a has no such file"))).toBe(false);
  });
});

test("agents whose names begin alike are told apart", () => {
  expect(isErrorAbout(sent(notFound("room:a b")), "MESH_NOT_FOUND", { agent })).toBe(false);
  const long = agent.padEnd(80, "a");
  const error = sent(forbidden(`${long}1`, "go"));
  expect(isErrorAbout(error, "MESH_FORBIDDEN", { agent: `${long}1`, action: "go" })).toBe(true);
  expect(isErrorAbout(error, "MESH_FORBIDDEN", { agent: `${long}2`, action: "go" })).toBe(false);
});
