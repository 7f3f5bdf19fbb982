import { expect, test } from "vitest";
import { proxyFor } from "./http-proxy.ts";

const hostFor = (url: string, env: Record<string, string>) => proxyFor(new URL(url), env)?.host;

test("each scheme has its own variable, in either case", () => {
  expect(hostFor("http://a.test", { HTTP_PROXY: "http://p:1" })).toBe("p:1");
  expect(hostFor("https://a.test", { HTTP_PROXY: "http://p:1" })).toBeUndefined();
  expect(hostFor("https://a.test", { https_proxy: "p:2", HTTPS_PROXY: "p:3" })).toBe("p:2");
  expect(hostFor("https://a.test", { https_proxy: "", HTTPS_PROXY: "p:3" })).toBe("p:3");
});

test.each([
  ["*", "http://a.test", true],
  ["b.test, *", "http://a.test", true],
  ["A.test", "http://api.a.test", true],
  [".a.test", "http://a.test.", true],
  ["*.a.test", "http://api.a.test", true],
  ["a.test", "http://nota.test", false],
  ["a.test:80", "http://a.test", true],
  ["a.test:8080", "http://a.test", false],
  ["192.0.2.0/24", "http://192.0.2.7:81", true],
  ["192.0.2.0/30", "http://192.0.2.7", false],
  ["192.0.2.0/99 192.0.2.0/ 2.7", "http://192.0.2.7", false],
  ["::1", "http://[::1]:81", true],
  ["[::1]:81", "http://[::1]:81", true],
  ["2001:db8::/32", "http://[2001:db8::5]", true],
  [",", "http://a.test", false],
])("NO_PROXY=%s exempts %s: %s", (list, url, isExempt) => {
  for (const name of ["NO_PROXY", "no_proxy"])
    expect(hostFor(url, { HTTP_PROXY: "p:1", [name]: list })).toBe(isExempt ? undefined : "p:1");
});

test("a bad proxy URL is reported without its login", () => {
  expect(() => hostFor("http://a.test", { HTTP_PROXY: "http://ann:se/cret@p:1" })).toThrow(
    'HTTP_PROXY: expected an http, https or socks5 URL, got "http://***@p:1"',
  );
});
