"""One connection to the mesh: the greeting, pings and heartbeats."""

import asyncio
import json
import struct
from collections.abc import Callable
from functools import partial

from websockets.asyncio.client import ClientConnection

from ._clock import now_ms
from ._outbox import Outbox
from ._values import Frame

_WELCOME_SECONDS = 15.0


class Connection:
    def __init__(self, socket: ClientConnection, outbox: Outbox, processing_ms: Callable[[], float]) -> None:
        self._socket, self._outbox, self._processing_ms = socket, outbox, processing_ms
        self._ping = (0, 0.0)

    async def run(self, instance: str, patience: int, on_frame: Callable[[Frame], None]) -> None:
        """Ends only with an error, which is TimeoutError after `patience` times the mesh's longest silence."""
        features = dict.fromkeys(["schedules", "queues", "types", "keepAlive"], True)
        tasks = [asyncio.create_task(self._outbox.run(self._socket.send))]
        silence = _WELCOME_SECONDS
        try:
            await self._socket.send(json.dumps({"type": "hello", "version": 1, "instance": instance, **features}))
            while True:
                async with asyncio.timeout(silence):
                    text = await self._socket.recv()
                arrived_ms, frames = now_ms(), json.loads(text)
                for frame in frames if isinstance(frames, list) else [frames]:
                    if frame["type"] == "ping":
                        self._ping = (frame["id"], arrived_ms)
                        if frame.get("reply"):
                            self._send_heartbeat()
                    elif frame["type"] == "welcome":
                        silence = patience * frame["silenceMs"] / 1000
                        self._outbox.max_bytes = frame["maxFrameBytes"]
                        tasks.append(asyncio.create_task(self._beat(frame["heartbeatMs"] / 1000)))
                    self._outbox.credit()
                    on_frame(frame)
        finally:
            # A closing handshake would wait for a link that may be dead.
            self._socket.transport.abort()
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _beat(self, seconds: float) -> None:
        while True:
            await asyncio.sleep(seconds)
            self._send_heartbeat()

    def _send_heartbeat(self) -> None:
        # The ping as of now: its echo confirms the frames before it.
        self._outbox.send(partial(self._heartbeat, *self._ping))

    def _heartbeat(self, ping_id: int, arrived_ms: float) -> bytes:
        return struct.pack("<IIddI4xIfI4x", 1, ping_id, arrived_ms, now_ms(), 1, 0, self._processing_ms(), 0)
