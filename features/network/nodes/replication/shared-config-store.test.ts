import { beforeEach, expect, test } from "vitest";
import type { SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { createTopology } from "../../../../base/coordination/topology/topology.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import { shapeOf } from "../mesh-start.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import { SharedConfigStore } from "./shared-config-store.ts";

/** A server with one record, and the stores that watch it. Notifications are held until {@link tell}. */
class Bucket {
  readonly books: SharedConfigStore[] = [];
  #config: SharedConfig | undefined;
  #revision = 0;
  isStoreUp = true;
  /** This many writes get no reply, and only the last of them is stored. */
  electing = 0;

  readonly bus = {
    write: async ({ value, revision }: BucketWrite): Promise<LeaseWritten> => {
      if (this.electing > 1) {
        this.electing--;
        return { ok: false, why: "unknown" };
      }
      if (revision !== this.#revision) return { ok: false, why: "conflict" };
      this.#config = value as SharedConfig;
      this.#revision++;
      if (this.electing === 1) {
        this.electing = 0;
        return { ok: false, why: "unknown" };
      }
      return { ok: true, revision: this.#revision };
    },
  };

  tell(): void {
    for (const book of this.books)
      if (this.#config !== undefined) book.onEntry(this.#config, this.#revision);
  }

  /** The server restarts with no data. */
  reset(): void {
    this.#config = undefined;
    this.#revision = 0;
    for (const book of this.books) book.onServerDataLoss();
  }
}

let bucket: Bucket;
/** Sequence numbers of the config versions that each store has applied. */
let obeyed: number[][];

function open(): SharedConfigStore {
  const place = obeyed.push([]) - 1;
  const bus = Object.defineProperty({ ...bucket.bus }, "isStoreUp", {
    get: () => bucket.isStoreUp,
  }) as unknown as NodeBus;
  const wait = async (): Promise<void> => bucket.tell();
  const book = new SharedConfigStore(bus, wait, ({ number }) => obeyed[place].push(number));
  bucket.books.push(book);
  return book;
}

beforeEach(() => {
  bucket = new Bucket();
  obeyed = [];
});

test("one of two concurrent config changes is retried, and both apply", async () => {
  const [one, two] = [open(), open()];
  await Promise.all([
    one.change(() => ({ mode: "EMERGENCY" })),
    two.change(({ number }) => ({ frozen: number + 1 })),
  ]);
  bucket.tell();
  expect(one.current).toMatchObject({ number: 2, mode: "EMERGENCY", frozen: 2 });
  expect(two.current).toEqual(one.current);
  expect(obeyed).toEqual([
    [1, 2],
    [1, 2],
  ]);
});

test("config that the server lost is rewritten, and an older version is ignored", async () => {
  const one = open();
  await one.change(() => ({ mode: "DEGRADED_LIGHT" }));
  await one.change(() => ({ mode: "EMERGENCY" }));
  bucket.reset();
  await one.renew();
  const late = open();
  bucket.tell();
  expect(late.current).toMatchObject({ number: 2, mode: "EMERGENCY" });
  one.onEntry({ ...one.current, number: 1, mode: "FULL" }, 9);
  expect(one.current.mode).toBe("EMERGENCY");
});

test("while no server responds, the config is unchanged and the caller gets an error", async () => {
  const one = open();
  bucket.isStoreUp = false;
  await expect(one.change(() => ({ mode: "EMERGENCY" }))).rejects.toThrow(/no NATS server answers/);
  expect([one.current.mode, obeyed]).toEqual(["FULL", [[]]]);
});

test("a starting mesh waits for the servers' leader election, and writes its config once", async () => {
  const one = open();
  bucket.electing = 3;
  const size = shapeOf(createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }));
  await one.begin((said) => (said.size ? undefined : { size }));
  expect(one.current).toMatchObject({ number: 1, size });
});
