import time

# On Linux only the first runs while the machine sleeps. With one that stops, an expired act could run.
_CLOCK = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))


def _monotonic() -> float:
    return time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)


_ORIGIN = time.time() - _monotonic()


def now_ms() -> float:
    """Monotonic ms since the epoch. The mesh measures this clock, and sends T in it."""
    return (_ORIGIN + _monotonic()) * 1000
