// Run with `mesh-30k simulate --kinds kinds.js --scenario scenario.js --seeds 1..100`.
import assert from "node:assert/strict";

/** With `--faults storm` the process crashes, and open calls fail. A report is safe to repeat. */
const retried = (call) =>
  call().catch((error) => (error.code === "MESH_STOPPED" ? retried(call) : Promise.reject(error)));

/** Ten devices move between three rooms. Whatever crashes, the building ends up with their last readings. */
export default async function (mesh, { random }) {
  const below = (count) => Math.floor(random.next() * count);
  const move = async (_, id) => {
    let reading = { room: "", celsius: 0 };
    for (let i = 0; i < 5; i++) {
      reading = { room: `room-${below(3)}`, celsius: below(30) };
      await retried(() => mesh.get("device", `t-${id}`).report(reading.room, reading.celsius));
      await mesh.advance(below(100));
    }
    return reading;
  };
  const last = await Promise.all(Array.from({ length: 10 }, move));
  await mesh.endFaults();

  const expected = {};
  for (const { room } of last) {
    const inRoom = last.filter((reading) => reading.room === room);
    expected[room] = inRoom.reduce((sum, { celsius }) => sum + celsius, 0) / inRoom.length;
  }
  assert.deepEqual((await mesh.get("building", "main").summary()).rooms, expected);
}
