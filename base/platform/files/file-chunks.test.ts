import { fstatSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { closeChunks, fileChunks, openUnnamedFile } from "./file-chunks.ts";

test("a list reads its chunks from its file, which is closed when the list is", async () => {
  const fd = openUnnamedFile(tmpdir());
  const { ino } = fstatSync(fd);
  writeSync(fd, "abcde");
  const chunks = fileChunks(fd, [Buffer.from("x"), { at: 1, length: 3 }]);
  expect(chunks.map(String)).toEqual(["x", "bcd"]);

  closeChunks(chunks);
  expect(() => chunks[1]).toThrow();
  // The descriptor's number may be given to another file.
  const isOpen = () => {
    try {
      return fstatSync(fd).ino === ino;
    } catch (error) {
      expect(error.code).toBe("EBADF");
      return false;
    }
  };
  await expect.poll(isOpen, { timeout: 20_000 }).toBe(false);
});
