// A FUSE file system (linux/fuse.h) with one file, `disk`, that logs the order of writes and syncs. It serves /dev/fuse
// from a separate process, so that its callers may block.
//
//   node test/support/volatile-disk-server.mjs IMAGE LOG     with /dev/fuse as descriptor 3
//
// The log is a sequence of records: file offset and length in bytes, 32 bits each, then the bytes. A length of 0 is a
// sync. Each write is logged before it is answered. While a file LOG.spoilt exists, all writes fail.
import { existsSync, openSync, readFileSync, readSync, writeSync } from "node:fs";

const FUSE = 3;
const disk = readFileSync(process.argv[2]);
const log = openSync(process.argv[3], "a");

const FILE = 2n;
const [LOOKUP, FORGET, GETATTR, SETATTR, OPEN, READ, WRITE] = [1, 2, 3, 4, 14, 15, 16];
const [RELEASE, FSYNC, FLUSH, INIT, OPENDIR, RELEASEDIR] = [18, 20, 25, 26, 27, 29];
const [INTERRUPT, BATCH_FORGET] = [36, 42];
const HEADER_BYTES = 40;
const MAX_WRITE_BYTES = 128 * 1024;
const [ENOENT, EIO, ENOSYS] = [2, 5, 38];
const [INIT_BIG_WRITES, INIT_MAX_PAGES] = [1 << 5, 1 << 22];
/** For as long as the disk lives. */
const VALID_S = 86_400n;

const request = Buffer.alloc(HEADER_BYTES * 2 + MAX_WRITE_BYTES + 4096);

function attributes(node) {
  const answer = Buffer.alloc(88);
  answer.writeBigUInt64LE(node, 0);
  answer.writeBigUInt64LE(node === FILE ? BigInt(disk.length) : 0n, 8);
  answer.writeUInt32LE(node === FILE ? 0o100600 : 0o040700, 60);
  answer.writeUInt32LE(1, 64);
  answer.writeUInt32LE(4096, 80);
  return answer;
}

function entry() {
  const head = Buffer.alloc(40);
  head.writeBigUInt64LE(FILE, 0);
  head.writeBigUInt64LE(VALID_S, 16);
  head.writeBigUInt64LE(VALID_S, 24);
  return Buffer.concat([head, attributes(FILE)]);
}

function attributesFor(node) {
  const head = Buffer.alloc(16);
  head.writeBigUInt64LE(VALID_S, 0);
  return Buffer.concat([head, attributes(node)]);
}

function greeting() {
  const answer = Buffer.alloc(64);
  answer.writeUInt32LE(7, 0);
  answer.writeUInt32LE(31, 4);
  answer.writeUInt32LE(INIT_BIG_WRITES | INIT_MAX_PAGES, 12);
  answer.writeUInt32LE(MAX_WRITE_BYTES, 20);
  answer.writeUInt32LE(1, 24);
  answer.writeUInt16LE(MAX_WRITE_BYTES / 4096, 28);
  return answer;
}

/** Logs a write, or a sync if there are no bytes. */
function note(place, bytes) {
  const head = Buffer.alloc(8);
  head.writeUInt32LE(place, 0);
  head.writeUInt32LE(bytes.length, 4);
  writeSync(log, Buffer.concat([head, bytes]));
}

function write(data) {
  const place = Number(data.readBigUInt64LE(8));
  const bytes = data.subarray(40, 40 + data.readUInt32LE(16));
  note(place, bytes);
  disk.set(bytes, place);
  const answer = Buffer.alloc(8);
  answer.writeUInt32LE(bytes.length, 0);
  return answer;
}

function isSpoilt() {
  return existsSync(`${process.argv[3]}.spoilt`);
}

/** The reply to a request: bytes, or a negative error number; undefined when no reply is expected. */
function answerTo(code, node, data) {
  switch (code) {
    case INIT:
      return greeting();
    case LOOKUP:
      return data.toString("latin1", 0, data.length - 1) === "disk" ? entry() : -ENOENT;
    case GETATTR:
    case SETATTR:
      return attributesFor(node);
    case OPEN:
    case OPENDIR:
      return Buffer.alloc(16);
    case READ: {
      const place = Number(data.readBigUInt64LE(8));
      return disk.subarray(place, place + data.readUInt32LE(16));
    }
    case WRITE:
      return isSpoilt() ? -EIO : write(data);
    case FSYNC:
      if (isSpoilt()) return -EIO;
      note(0, Buffer.alloc(0));
      return Buffer.alloc(0);
    case FLUSH:
    case RELEASE:
    case RELEASEDIR:
      return Buffer.alloc(0);
    case FORGET:
    case BATCH_FORGET:
    case INTERRUPT:
      return undefined;
    default:
      return -ENOSYS;
  }
}

/** The next request; undefined once the file system is unmounted. */
function next() {
  for (;;) {
    try {
      return request.subarray(0, readSync(FUSE, request));
    } catch ({ code }) {
      if (code === "ENODEV") return undefined;
      // Not mounted yet, or cancelled.
      if (code === "EPERM") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
      else if (code !== "ENOENT" && code !== "EINTR" && code !== "EAGAIN") throw new Error(code);
    }
  }
}

for (let asked = next(); asked !== undefined; asked = next()) {
  const node = asked.readBigUInt64LE(16);
  const answer = answerTo(asked.readUInt32LE(4), node, asked.subarray(HEADER_BYTES));
  if (answer === undefined) continue;
  const bytes = typeof answer === "number" ? Buffer.alloc(0) : answer;
  const head = Buffer.alloc(16);
  head.writeUInt32LE(16 + bytes.length, 0);
  head.writeInt32LE(typeof answer === "number" ? answer : 0, 4);
  asked.copy(head, 8, 8, 16);
  writeSync(FUSE, Buffer.concat([head, bytes]));
}
