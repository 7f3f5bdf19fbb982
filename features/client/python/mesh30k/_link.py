"""Joins a mesh, and stays joined."""

import asyncio
import json
import logging
import math
import random
import secrets
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from ssl import SSLContext
from typing import Any, Literal, Self
from urllib.parse import urlsplit

from websockets.asyncio.client import connect
from websockets.exceptions import WebSocketException

from ._calls import Calls
from ._clock import now_ms
from ._connection import Connection
from ._errors import JoinError, MeshError
from ._inbox import Actions, Inbox, TimedAction
from ._keys import FileKeyStore, Identity, KeyStore
from ._outbox import Outbox
from ._values import Frame

type Status = Literal["online", "offline", "closed"]
type StatusListener = Callable[[Status, Exception | None], object]

_DRAIN_SECONDS = 5
_log = logging.getLogger("mesh30k")


async def join(
    url: str,
    *,
    kind: str,
    key: str,
    join_token: str | None = None,
    actions: Actions | None = None,
    capabilities: Sequence[str] = (),
    tags: Mapping[str, str | float | bool] | None = None,
    key_store: KeyStore | None = None,
    ssl: SSLContext | None = None,
    connect_timeout: float = 3,
    on_status: StatusListener | None = None,
) -> Link:
    """Joins a running mesh as the agent `kind:key`, and reconnects until the link is closed.

    `url` is the join address or the server's origin. An action is called with a Context and the call's arguments: an
    async function on the event loop, and any other in a thread, one at a time. A mesh that has never answered is retried
    for `connect_timeout` seconds. Raises JoinError, ValueError for a wrong argument, and the key store's errors.
    """
    _check_names(kind=kind, key=key)
    parts = urlsplit(url)
    if parts.scheme not in ("ws", "wss", "http", "https") or not parts.hostname:
        raise ValueError(f"url: expected a URL such as ws://127.0.0.1:7300/join, got {url!r}")
    parts = parts._replace(scheme=parts.scheme.replace("http", "ws"), fragment="")
    if parts.path in ("", "/"):
        # The query of a dashboard URL is an operator's token.
        parts = parts._replace(path="/join", query="")
    for name, action in (actions or {}).items():
        if not callable(action) and not isinstance(action, TimedAction):
            raise ValueError(f"actions[{name!r}]: expected a function or a TimedAction, got {action!r}")
    if isinstance(capabilities, str):
        raise ValueError(f"capabilities: expected a list of names, got {capabilities!r}")
    fields: Frame = {"kind": kind, "key": key, "joinToken": join_token or None, "capabilities": list(capabilities)}
    fields["tags"] = None if tags is None else dict(tags)
    link = Link(fields, actions or {}, FileKeyStore() if key_store is None else key_store, on_status)
    await link._start(parts.geturl(), ssl, connect_timeout)
    return link


def _check_names(**names: object) -> None:
    for field, name in names.items():
        if not isinstance(name, str) or not 0 < len(name.encode()) <= 512:
            raise ValueError(f"{field}: expected a string of 1 to 512 bytes, got {name!r}")


class Handle:
    """A named agent. Each attribute is an async function that calls the action of that name, and raises MeshError."""

    def __init__(self, calls: Calls, frame: Frame, timeout: float | None, one_way: bool) -> None:
        self._calls, self._frame, self._timeout, self._one_way = calls, frame, timeout, one_way

    def __getattr__(self, action: str) -> Callable[..., Coroutine[Any, Any, Any]]:
        if action.startswith("_"):
            raise AttributeError(action)
        _check_names(action=action)

        async def call(*args: object) -> Any:
            frame = {**self._frame, "action": action, "args": args}
            if not self._one_way:
                return await self._calls.call(frame, self._timeout)
            self._calls.send_one_way(frame)
            # A loop of such calls must let the connection run.
            return await asyncio.sleep(0)

        return call


class _Retry(JoinError):
    """A refusal after which the device connects again."""

    after_ms = 0


class Link:
    """A joined agent, as `join` returns it. `async with` closes it."""

    def __init__(self, fields: Frame, actions: Actions, store: KeyStore, on_status: StatusListener | None) -> None:
        self.address: str = f"{fields['kind']}:{fields['key']}"
        self.status: Status = "offline"
        self.capabilities: Sequence[str] = ()
        """Those that the mesh granted."""
        self._fields, self._on_status = fields, on_status
        self._identity = Identity(fields["kind"], fields["key"], store)
        self._outbox = Outbox()
        self._inbox = Inbox(fields["kind"], fields["key"], actions, self._outbox)
        self._calls = Calls(self._outbox, self._inbox.open)
        self._started = asyncio.Event()
        self._error: Exception | None = None
        self._challenge = ""
        self._attempt = 0
        self._heard_ms = 0.0

    def get(self, kind: str, key: str, *, timeout: float | None = None, one_way: bool = False) -> Handle:
        """A handle of a named agent.

        Without a `timeout` in seconds, a call waits while the link is offline, and 30 s once it is sent. With
        `one_way`, it returns once it is queued in memory.
        """
        _check_names(kind=kind, key=key)
        if timeout is not None and (one_way or not 0 < timeout < math.inf):
            raise ValueError(f"timeout: expected seconds above 0, and none with one_way, got {timeout!r}")
        return Handle(self._calls, {"type": "call", "kind": kind, "key": key}, timeout, one_way)

    async def wait_closed(self) -> None:
        """Returns after `close`. Raises JoinError if the mesh ends the link, as it does for a revoked key."""
        await asyncio.wait([self._task])
        if self._error:
            raise self._error

    async def close(self) -> None:
        """Gives one-way calls up to 5 s, leaves the mesh, and drops the acts that wait for T."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_DRAIN_SECONDS):
                while self._calls.one_way and self.status == "online":
                    await asyncio.sleep(0.01)
                await self._outbox.flush()
        self._task.cancel()
        await asyncio.wait([self._task])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _start(self, url: str, ssl: SSLContext | None, connect_timeout: float) -> None:
        self._task = asyncio.create_task(self._run(url, ssl, now_ms() + connect_timeout * 1000))
        try:
            await self._started.wait()
        except asyncio.CancelledError:
            self._task.cancel()
            raise
        if self._error:
            raise self._error

    async def _run(self, url: str, ssl: SSLContext | None, give_up_ms: float) -> None:
        try:
            await self._reconnect(url, {"ssl": ssl} if ssl else {}, give_up_ms)
        except Exception as error:  # noqa: BLE001 - `join` or `wait_closed` raises it to the caller.
            self._error = error
            if self._started.is_set() and not self._on_status:
                _log.error("%s", error)
        finally:
            self._calls.close(self._error or MeshError("MESH_LINK_CLOSED", f"the link of {self.address} is closed"))
            for message_id in list(self._inbox.open):
                self._inbox.cancel(message_id)
            self._report("closed", self._error)
            self._started.set()

    async def _reconnect(self, url: str, options: Frame, give_up_ms: float) -> None:
        instance, patience = secrets.token_hex(16), 1
        while True:
            began_ms, asked_ms = now_ms(), 0
            lost: JoinError
            try:
                socket = await connect(url, compression=None, ping_interval=None, **options)
                connection = Connection(socket, self._outbox, lambda: self._inbox.processing_ms)
                await connection.run(instance, patience, self._on_frame)
            except _Retry as refusal:
                lost, asked_ms = refusal, refusal.after_ms
            except (OSError, EOFError, WebSocketException, json.JSONDecodeError) as cause:
                host = urlsplit(url).netloc.rpartition("@")[2]
                lost = JoinError("unreachable", f"cannot reach a mesh at {host}: {str(cause) or 'nothing arrived'}")
                if not self._challenge and now_ms() >= give_up_ms:
                    raise lost from cause
                if self.status == "online":
                    # Silence right after a join may be a large frame on a slow link, which is sent again each time.
                    is_stuck = isinstance(cause, TimeoutError) and self._heard_ms - began_ms < 4000
                    patience = min(2 * patience, 16) if is_stuck else 1
            self._calls.offline()
            if self.status == "online" or not self._started.is_set():
                self._report("offline", lost)
            self._attempt = min(self._attempt + 1, 7)
            await asyncio.sleep(asked_ms / 1000 + min(0.125 * 2**self._attempt, 10) * random.uniform(0.25, 1))

    def _on_frame(self, frame: Frame) -> None:
        self._heard_ms = now_ms()
        match frame["type"]:
            case "message":
                self._inbox.deliver(frame)
            case "cancel":
                self._inbox.cancel(frame["id"])
            case "result":
                self._calls.settle(frame)
            case "welcome":
                if not frame.get("types"):
                    raise JoinError("unsupported-version", "the mesh is older than this client; upgrade it")
                self._challenge = frame["challenge"]
                self._send(type="join", **self._fields, **self._identity.prove(self._challenge))
            case "joined":
                self._identity.commit()
                self.capabilities, self._attempt = frame["capabilities"], 0
                self._report("online", None)
                self._calls.online(frame["resumed"])
                self._started.set()
            case "rotate":
                try:
                    self._send(type="rekey", **self._identity.begin_rotation(self._challenge))
                except Exception as error:  # noqa: BLE001 - a user's key store can raise anything.
                    _log.error("key rotation failed: %s", error)
            case "rekeyed":
                self._identity.switch()
                self._identity.commit()
            case "refused" | "close":
                reason = frame["reason"]
                text = f"the mesh refused {self.address!r} ({reason}): {frame['message']}"
                if not frame["retry"] and not (reason == "wrong-key" and self._identity.switch()):
                    raise JoinError(reason, text)
                retry = _Retry(reason, text)
                retry.after_ms = frame.get("retryAfterMs", 0)
                raise retry

    def _send(self, **frame: object) -> None:
        self._outbox.send(json.dumps({"agent": 0, **frame}))

    def _report(self, status: Status, error: Exception | None) -> None:
        self.status = status
        if self._on_status:
            asyncio.get_running_loop().call_soon(self._on_status, status, error)
