import { describe, expect, test } from "vitest";
import { loginOf, withoutLogin } from "./nats-login.ts";

describe("a login in the URL of a NATS server", () => {
  test.each([
    ["nats://ann:secret@host:4222", { user: "ann", password: "secret" }],
    ["nats://ann:1234@host:4222", { user: "ann", password: "1234" }],
    ["ann:secret@host:4222", { user: "ann", password: "secret" }],
    ["tls://ann:p%40ss%3A@host:4222", { user: "ann", password: "p@ss:" }],
    ["nats://ann:p@ss%@host:4222", { user: "ann", password: "p@ss%" }],
    ["nats://s3cret@host:4222", { token: "s3cret" }],
  ])("is read from %s, and not shown", (url, login) => {
    expect(loginOf(["nats://other", url], {})).toEqual(login);
    expect(withoutLogin(url)).toMatch(/^(\w+:\/\/)?host:4222$/);
  });

  test("is overridden by a login in the options, and can take its password from them", () => {
    const servers = ["nats://ann@host"];
    expect(loginOf(servers, { user: "ben", password: "b" })).toEqual({
      user: "ben",
      password: "b",
    });
    expect(loginOf(servers, { credentials: "file" })).toEqual({ credentials: "file" });
    expect(loginOf(servers, { password: "a" })).toEqual({ user: "ann", password: "a" });
    expect(loginOf(["nats://host:4222"], {})).toEqual({});
  });
});
