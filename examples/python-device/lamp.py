"""A lamp in Python that joins a mesh and flashes at T. docs/join-protocol.md describes the frames.

Usage: JOIN_TOKEN=... python3 lamp.py KEY [URL]
Needs the packages websockets and cryptography (Debian: python3-websockets, python3-cryptography).
Its secret key is kept in the working directory. It does not rotate keys or call other agents.
"""
import asyncio
import json
import os
import random
import secrets
import statistics
import struct
import sys
import time
from collections import deque
from urllib.parse import quote

import websockets
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

KIND = "lamp"
REMEMBERED = 256
# On Linux only the first runs on while the machine sleeps. With one that stops, an expired act could run.
CLOCK = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
monotonic = time.monotonic if CLOCK is None else lambda: time.clock_gettime(CLOCK)
ORIGIN = time.time() - monotonic()


def prepare(message):
    """Does the slow work before T. A call has `action` and `args`; any other message has `payload`."""
    call = [message["action"], *message.get("args", [])] if "action" in message else message.get("payload")
    if not isinstance(call, list) or len(call) != 2 or call[0] != "flash":
        raise ValueError(f"expected flash and a color, got {json.dumps(call)[:80]}")
    return call[1]


def act(color):
    """Runs at T."""
    print("flash", json.dumps(color), flush=True)
    return color


def now():
    """Monotonic ms. The mesh measures this clock, and sends T in it."""
    return (ORIGIN + monotonic()) * 1000


def load_key(path):
    if not os.path.exists(path):
        with open(f"{path}.part", "w", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(secrets.token_hex(32))
            file.flush()
            os.fsync(file.fileno())
        os.replace(f"{path}.part", path)
    with open(path) as file:
        return Ed25519PrivateKey.from_private_bytes(bytes.fromhex(file.read().strip()))


class Lamp:
    def __init__(self, key, url, token):
        self.key, self.url, self.token = key, url, token
        self.secret = load_key(f"{KIND}-{quote(key, safe='')}.key")
        self.instance = secrets.token_hex(16)
        self.socket = None  # set while joined
        self.ping = (0, 0.0)  # the last ping's id and arrival time
        self.attempt = 0
        self.answers = {}  # by message id, so that a message which is sent again is handled once
        self.open = {}  # unfinished messages and their tasks, by id
        self.durations = deque(maxlen=15)

    async def run(self):
        while True:
            asked_ms = 0
            try:
                async with websockets.connect(self.url, compression=None, ping_interval=None) as socket:
                    asked_ms = await self.converse(socket)
            except (OSError, asyncio.TimeoutError, websockets.WebSocketException) as error:
                print(f"offline from {self.url}: {error!r}", file=sys.stderr, flush=True)
            self.socket = None
            self.attempt = min(self.attempt + 1, 6)
            await asyncio.sleep(asked_ms / 1000 + 0.125 * 2**self.attempt * random.uniform(0.25, 1))

    async def converse(self, socket):
        """Handles one connection. Returns how long the mesh asks to wait before the next, in ms."""
        self.ping, silence_ms, heartbeats = (0, 0.0), 15_000, None
        hello = {"type": "hello", "version": 1, "instance": self.instance, "schedules": True}
        await socket.send(json.dumps(hello))
        try:
            while True:
                text = await asyncio.wait_for(socket.recv(), silence_ms / 1000)
                arrived, frames = now(), json.loads(text)
                for frame in frames if isinstance(frames, list) else [frames]:
                    if frame["type"] == "welcome":
                        silence_ms = frame["silenceMs"]
                        heartbeats = asyncio.create_task(self.beat(socket, frame["heartbeatMs"]))
                        await socket.send(json.dumps(self.join_frame(frame["challenge"])))
                    elif frame["type"] == "ping":
                        self.ping = (frame["id"], arrived)
                        if frame.get("reply"):
                            await socket.send(self.heartbeat([]))
                    elif frame["type"] == "joined":
                        self.socket, self.attempt = socket, 0
                        print(f"joined as {KIND}:{self.key}", flush=True)
                    elif frame["type"] == "message":
                        await self.deliver(frame)
                    elif frame["type"] == "cancel" and frame["id"] in self.open:
                        self.open.pop(frame["id"])[1].cancel()
                        if not self.answers[frame["id"]]:
                            del self.answers[frame["id"]]  # a retry has the same id
                    elif frame["type"] in ("refused", "close"):
                        if not frame["retry"]:
                            sys.exit(f"refused ({frame['reason']}): {frame['message']}")
                        return frame.get("retryAfterMs", 0)
        finally:
            if heartbeats:
                heartbeats.cancel()

    def join_frame(self, challenge):
        proof = f"mesh-30k join 1\n{challenge}\n{KIND}\n{self.key}".encode()
        public = self.secret.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        frame = {"type": "join", "agent": 0, "kind": KIND, "key": self.key}
        frame.update(publicKey=public.hex(), signature=self.secret.sign(proof).hex())
        return {**frame, "joinToken": self.token} if self.token else frame

    def heartbeat(self, records):
        return struct.pack("<BxxxIddIxxxx", 1, *self.ping, now(), len(records)) + b"".join(records)

    async def beat(self, socket, period_ms):
        while True:
            await asyncio.sleep(period_ms / 1000)
            processing_ms = statistics.median(self.durations) if self.durations else float("nan")
            record = struct.pack("<IfIxxxx", 0, processing_ms, 0)
            try:
                await socket.send(self.heartbeat([record] if self.socket else []))
            except websockets.ConnectionClosed:
                return

    async def deliver(self, message):
        id = message["id"]
        if id in self.answers:
            if id in self.open:
                self.open[id][0].update({"prepareAt": 0, **message})  # its times may have moved
            for text in self.answers[id]:
                await self.send(text)
            return
        self.answers[id] = []
        for old in [known for known in self.answers if known not in self.open][:-REMEMBERED]:
            del self.answers[old]
        self.open[id] = (message, asyncio.create_task(self.handle(message)))

    async def handle(self, message):
        try:
            began = await self.begin(message, "prepareAt")
            prepared = prepare(message)
            self.durations.append(now() - began)
            if not message.get("act"):
                await self.answer(message, "ready", value=act(prepared))
                return
            await self.answer(message, "ready", processingMs=self.durations[-1])
            began = await self.begin(message, "at")
            await self.answer(message, "acted", at=began, value=act(prepared))
        except Exception as error:
            details = {"name": type(error).__name__, "message": str(error)[:1000]}
            if isinstance(error, TimeoutError):
                details["code"] = "MESH_EXPIRED"
            await self.answer(message, "failed", error=details)
        self.open.pop(message["id"], None)

    async def begin(self, message, step):
        """Waits for the time of a step, and returns the time."""
        while (left_ms := message.get(step, 0) - now()) > 0:
            await asyncio.sleep(min(left_ms, 100) / 1000)
        if now() > message.get("until", float("inf")):
            raise TimeoutError("the message has expired")
        return now()

    async def answer(self, message, type, **fields):
        text = json.dumps({"type": type, "agent": 0, "id": message["id"], **fields})
        self.answers[message["id"]].append(text)
        await self.send(text)

    async def send(self, text):
        try:
            if self.socket:
                await self.socket.send(text)
        except websockets.ConnectionClosed:
            pass  # After the next join the mesh sends the message again, and gets this answer.


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    url = sys.argv[2] if len(sys.argv) > 2 else "ws://127.0.0.1:7300/join"
    try:
        asyncio.run(Lamp(sys.argv[1], url, os.environ.get("JOIN_TOKEN")).run())
    except KeyboardInterrupt:
        pass
