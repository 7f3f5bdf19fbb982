import { expect, test } from "vitest";
import { readRemoteKinds } from "../../../runtime/config/remote-kinds.ts";

const URL = "http://ann:hunter2@127.0.0.1:1";
const member = (auth: unknown) => ({ http: { members: { auth } } });

test.each([
  [{ http: URL }, "service.http: expected an object with members, health"],
  [{ http: { members: [URL] } }, "http.members: expected URLs by name"],
  [{ http: { members: { "*": URL } } }, "http.members: expected a name"],
  [{ http: { helth: "/", members: {} } }, '"helth"'],
  [{ http: { health: "health", members: {} } }, "http.health: expected a path under the URL"],
  [{ ...member(URL), joinToken: "hunter2" }, "expected no joinToken with http"],
  [{ http: { members: { a: URL, b: URL } }, maxDevices: 1 }, "expected at most 1 (maxDevices)"],
  [member(null), "members.auth: expected an object with url"],
  [member("ann:hunter2@localhost:3067"), "members.auth.url: expected an http or https URL"],
  [member("localhost:3067/?token=hunter2"), "members.auth.url: expected an http or https URL"],
  [member({ url: URL, health: "/../other" }), "auth.health: expected a path under the URL"],
  [member({ url: URL, headers: { authorization: "hunter2" } }), "a URL without a login"],
  [member({ url: URL, headers: { "x-key": "hunter2\nx" } }), "one line of Latin-1 text"],
  [member({ url: URL, headers: { "Content-Length": "1" } }), "no header that the mesh sets"],
  [member({ url: URL, tags: { room: ["lab"] } }), "members.auth.tags.room: expected"],
  [member({ url: URL, capabilities: "gpu" }), "auth.capabilities: expected a list of names"],
  [member({ url: URL, impedanceClass: "GPU" }), "auth.impedanceClass: expected CLASS_A_EDGE"],
  [member("tcp://ann:hunter2@db:5432"), "or tcp://host:port"],
  [member("tcp://db"), "or tcp://host:port"],
  [member(`http://db:$\{PORT}`), "write { env: PORT }"],
  [member({ env: "NO_SUCH_URL" }), "auth.url: expected a variable that is set"],
  [member({ url: "tcp://db:5432", expect: [200] }), "no expect with a tcp:// URL"],
  [member({ url: URL, expect: [] }), "auth.expect: expected a list of statuses"],
  [member({ url: URL, expect: ["2xx"] }), "auth.expect: expected a list of statuses"],
  [
    member({ url: URL, restart: "ssh -p hunter2 nas" }),
    "auth.restart: expected false, or a program",
  ],
  [member({ url: URL, restart: ["hunter2", { key: null }] }), 'write "{key}" with its quotes'],
  [member({ url: URL, restart: [] }), "auth.restart: expected false, or a program"],
  [member({ url: URL, startupMs: "1m" }), "auth.startupMs: expected 0 to"],
])("%j is refused, without its secrets", (service, message) => {
  const read = () => readRemoteKinds({ remoteKinds: { service } } as never);
  expect(read).toThrow(message);
  expect(read).not.toThrow("hunter2");
});
