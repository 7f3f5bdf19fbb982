import asyncio
from collections.abc import Awaitable, Callable

from ._clock import now_ms

# Three quarters of the mesh's limit. A frame counts twice, and once more for each KiB.
_FRAMES_PER_SECOND = 1500


class Outbox:
    """Sends frames in order, below the mesh's rate limit. Without a connection it drops them."""

    def __init__(self) -> None:
        self.max_bytes = 0
        self._queue: asyncio.Queue[str | Callable[[], bytes] | asyncio.Event] | None = None
        self._budget = 0.0

    def send(self, frame: str | Callable[[], bytes]) -> None:
        """A heartbeat is a function, so that it is stamped when it leaves."""
        if self._queue is not None:
            self._queue.put_nowait(frame)

    async def flush(self) -> None:
        """Returns when the frames so far have been written or dropped."""
        if self._queue is not None:
            self._queue.put_nowait(written := asyncio.Event())
            await written.wait()

    def credit(self) -> None:
        """A frame of the mesh pays for its answer."""
        self._budget += 2

    async def run(self, write: Callable[[str | bytes], Awaitable[None]]) -> None:
        """Serves one connection."""
        self._queue = asyncio.Queue()
        queue = self._queue
        refilled_ms = 0.0
        try:
            while True:
                item = await queue.get()
                if isinstance(item, asyncio.Event):
                    item.set()
                    continue
                earned = (now_ms() - refilled_ms) * _FRAMES_PER_SECOND / 1000
                refilled_ms = now_ms()
                cost = 2 + len(item.encode()) / 1024 if isinstance(item, str) else 1
                self._budget = min(self._budget + earned, _FRAMES_PER_SECOND) - cost
                if self._budget < 0:
                    await asyncio.sleep(-self._budget / _FRAMES_PER_SECOND)
                await write(item if isinstance(item, str) else item())
        finally:
            self._queue = None
            while not queue.empty():
                if isinstance(item := queue.get_nowait(), asyncio.Event):
                    item.set()
