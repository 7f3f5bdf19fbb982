import { expect, test } from "vitest";
import { readRemoteKinds } from "../../../runtime/config/remote-kinds.ts";
import { readDocker } from "./docker-options.ts";

test.each([
  [{}, undefined, "/var/run/docker.sock"],
  [null, "unix:///run/user/1000/docker.sock", "/run/user/1000/docker.sock"],
  [{ socket: "/a.sock" }, "ssh://nas", "/a.sock"],
  [{ socket: "unix:///a.sock" }, "unix:///b.sock", "/a.sock"],
])("with %j and DOCKER_HOST=%s, the socket is %s", (given, DOCKER_HOST, socket) => {
  expect(readDocker("container", given, { DOCKER_HOST })).toEqual({
    socket,
    restart: false,
    except: [],
    startupMs: 60_000,
  });
});

test("docker is refused on several nodes", () => {
  expect(() => readRemoteKinds({ remoteKinds: { container: { docker: {} } }, nodes: {} })).toThrow(
    "no docker on several nodes",
  );
});

test.each(["ssh://ada:hunter2@nas.test", "tcp://nas.test:2375"])(
  "DOCKER_HOST=%s is refused",
  (DOCKER_HOST) => {
    const read = () => readDocker("container", {}, { DOCKER_HOST });
    expect(read).toThrow(/^DOCKER_HOST: .*TCP and SSH are not supported/);
    expect(read).not.toThrow(/hunter2/);
  },
);
