import { expect, test } from "vitest";
import { readMembers } from "./options.ts";
import { maskSecrets } from "./secrets.ts";

const [withLogin, withToken, plain] = readMembers("service", {
  http: {
    members: {
      withLogin: {
        url: "http://admin:p%40ss%2Fword@127.0.0.1:1/v1/T0123456789abcdef?key=a+b%26c-secret&tenant=7",
        health: "/ready?probe=probe-secret",
        headers: { "X-Api-Key": 'k"ey/<secret>', accept: "application/json" },
      },
      withToken: {
        url: "http://127.0.0.1:1",
        headers: { authorization: "Bearer tok.en-123", cookie: "a=first-one; b=second-one" },
      },
      plain: "http://127.0.0.1:1",
    },
  },
});

test.each([
  ['bad key k"ey/<secret>.', "bad key ***."],
  ['{"key":"k\\"ey\\/\\u003csecret\\u003e"}', '{"key":"***"}'],
  ["<p>k&quot;ey&#x2F;&lt;secret&gt;</p>", "<p>***</p>"],
  ["/v1/T0123456789abcdef/x?key=a+b%26c-secret&tenant=7", "/v1/***/x?key=***&tenant=***"],
  ["a b&c-secret, a+b&c-secret, probe-secret", "***, ***, ***"],
  [`Basic ${btoa("admin:p@ss/word")}`, "Basic ***"],
  ["admin has not the password p@ss/word", "*** has not the password ***"],
  [
    "line 172: administrators need application/json",
    "line 172: administrators need application/json",
  ],
])("%s is shown as %s", (text, shown) => {
  expect(maskSecrets(text, withLogin)).toBe(shown);
});

test("a token and a cookie are masked on their own", () => {
  expect(maskSecrets("tok.en-123 second-one", withToken)).toBe("*** ***");
  expect(maskSecrets("tok.en-123", plain)).toBe("tok.en-123");
});
