import type { Mesh } from "../api/mesh/mesh-api.ts";

/** With fewer agents, planning takes a few milliseconds even without compiled code. */
const MIN_AGENTS = 10_000;
/** With larger sectors, one step would hold up the main thread. */
const MAX_AGENTS_PER_STEP = 1_000;
/** Late enough that most agents have been measured, so that the same code runs as for a real operation, ms. */
const BEGIN_MS = 3_000;
const PAUSE_MS = 10;
const MAX_STEPS = 100;

/**
 * Warms up the JIT for choosing T, by forecasting one sector at a time in the background. The time that the main thread
 * takes for that is lost to the slowest agents, whose messages are due at once.
 */
export function warmUpForecasts(mesh: Pick<Mesh, "forecast" | "topology">): void {
  const { sectors, agentsPerSector } = mesh.topology;
  if (sectors * agentsPerSector < MIN_AGENTS || agentsPerSector > MAX_AGENTS_PER_STEP) return;
  const step = async (sector: number): Promise<void> => {
    try {
      await mesh.forecast({ payload: undefined }, { select: `sector-${sector}`, limit: 0 });
    } catch {
      // The mesh has stopped, or has no agent to select.
      return;
    }
    if (sector < Math.min(sectors, MAX_STEPS)) setTimeout(step, PAUSE_MS, sector + 1).unref();
  };
  setTimeout(step, BEGIN_MS, 1).unref();
}
