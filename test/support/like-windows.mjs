// Preloaded, it gives Linux two rules of Node on Windows: a server listens on a path only if that names a pipe
// (libuv's src/win/pipe.c), and only what is open for writing can be synced (FlushFileBuffers).
import fs from "node:fs";
import { open } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { Server } from "node:net";

const failure = (code, syscall) =>
  Object.assign(new Error(`${syscall} ${code}`), { code, syscall });

function checkWritable(descriptor) {
  const [, flags] = /^flags:\s*(\d+)/m.exec(
    fs.readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8"),
  );
  if (Number.parseInt(flags, 8) % 4 === 0) throw failure("EPERM", "fsync");
}

const handle = await open(import.meta.filename);
const handles = Object.getPrototypeOf(handle);
await handle.close();
const { sync } = handles;
handles.sync = async function () {
  checkWritable(this.fd);
  return sync.call(this);
};
const { fsyncSync } = fs;
fs.fsyncSync = (descriptor) => {
  checkWritable(descriptor);
  fsyncSync(descriptor);
};
syncBuiltinESMExports();

// Linux takes a pipe's name for a socket in the working directory.
const { listen } = Server.prototype;
Server.prototype.listen = function (address, ...rest) {
  if (typeof address !== "string" || address.startsWith("\\\\.\\pipe\\"))
    return listen.call(this, address, ...rest);
  process.nextTick(() => this.emit("error", failure("EACCES", "listen")));
  return this;
};

Object.defineProperty(process, "platform", { value: "win32" });
