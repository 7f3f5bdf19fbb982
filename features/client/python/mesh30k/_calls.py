"""A device's calls to named agents."""

import asyncio
import json
import logging
import secrets
from collections.abc import Container
from dataclasses import dataclass
from itertools import count
from typing import Any

from ._errors import MeshError
from ._inbox import handled_id
from ._outbox import Outbox
from ._values import Frame, decode, encode

_TIMEOUT_SECONDS = 30
_RETRY_SECONDS = 1
# Calls and their characters that may wait, and that may be on their way.
_MAX_CALLS, _MAX_LENGTH = 10_000, 16 * 2**20
_MAX_SENT, _MAX_SENT_LENGTH = 256, 2**20
# The fields that a frame gets when it is sent.
_HEAD_BYTES = 200
# The errors after which a one-way call would fail again.
_FINAL = tuple(f"MESH_{word}" for word in ("UNKNOWN", "INVALID", "UNSUPPORTED", "FORBIDDEN", "PAYLOAD", "STREAM"))


@dataclass(eq=False)
class _Call:
    number: int
    text: str
    # None for a one-way call.
    result: asyncio.Future[Frame] | None = None
    timer: asyncio.Timeout | None = None
    # The default timeout runs only while the call is on a connection.
    has_default_timeout: bool = False
    during: str = ""
    id: str = ""

    def set_default_deadline(self, when: float | None) -> None:
        if self.has_default_timeout and self.timer and not self.timer.expired():
            self.timer.reschedule(when)


class Calls:
    """Sends calls in order, keeps them over a reconnect, and settles them."""

    def __init__(self, outbox: Outbox, open_messages: Container[str]) -> None:
        self.one_way: dict[int, _Call] = {}
        self._outbox, self._open_messages = outbox, open_messages
        self._loop = asyncio.get_running_loop()
        self._session = secrets.token_hex(12)
        self._numbers, self._ids = count(1), count(1)
        self._unsent: dict[int, _Call] = {}
        self._sent: dict[str, _Call] = {}
        self._length = 0
        self._is_online = self._is_paused = False
        self._closed: Exception | None = None

    def send_one_way(self, frame: Frame) -> None:
        call = self._add({**frame, "oneWay": True}, "MESH_QUEUE_FULL")
        self.one_way[call.number] = call
        self._send_waiting()

    async def call(self, frame: Frame, timeout: float | None) -> Any:
        call = self._add(frame, "MESH_CALL_LIMIT")
        call.result = self._loop.create_future()
        call.has_default_timeout, call.during = timeout is None, handled_id.get()
        try:
            async with asyncio.timeout(timeout) as call.timer:
                self._send_waiting()
                answer = await call.result
        except TimeoutError:
            text = f"{frame['action']} of {frame['kind']}:{frame['key']} was not answered"
            raise MeshError("MESH_TIMEOUT", f"{text} within {timeout or _TIMEOUT_SECONDS} s") from None
        finally:
            self._remove(call)
        if error := answer.get("error"):
            raise MeshError(error.get("code"), error["message"])
        return decode(answer, "value")

    def settle(self, frame: Frame) -> None:
        call, error = self._sent.get(frame["id"]), frame.get("error")
        if call is None:
            return
        if call.result:
            if not call.result.done():
                call.result.set_result(frame)
        elif error and not error.get("code", "").startswith(_FINAL):
            self._retry_one_way()
        else:
            if error:
                logging.getLogger("mesh30k").error("a one-way call failed: %r", error["message"])
            self._remove(call)

    def online(self, is_resumed: bool) -> None:
        for call in self._sent.values():
            if is_resumed or call.result is None:
                self._send(call)
            elif not call.result.done():
                text = "the mesh restarted before it answered; the action may or may not have run"
                call.result.set_exception(MeshError("MESH_CALL_UNCERTAIN", text))
        self._is_online = True
        self._send_waiting()

    def offline(self) -> None:
        self._is_online = False
        for call in self._sent.values():
            call.set_default_deadline(None)

    def close(self, error: Exception) -> None:
        self._is_online, self._closed = False, error
        for call in [*self._sent.values(), *self._unsent.values()]:
            if call.result and not call.result.done():
                call.result.set_exception(error)

    def _add(self, frame: Frame, code_if_full: str) -> _Call:
        if self._closed:
            raise self._closed
        text = encode(frame, self._outbox.max_bytes - _HEAD_BYTES)
        if len(self._unsent) + len(self._sent) >= _MAX_CALLS or self._length + len(text) > _MAX_LENGTH:
            raise MeshError(code_if_full, f"at most {_MAX_CALLS} calls or 16 MiB can wait for the mesh")
        call = _Call(next(self._numbers), text)
        self._unsent[call.number] = call
        self._length += len(text)
        return call

    def _remove(self, call: _Call) -> None:
        self.one_way.pop(call.number, None)
        self._unsent.pop(call.number, None)
        self._sent.pop(call.id, None)
        self._length -= len(call.text)
        self._send_waiting()

    def _retry_one_way(self) -> None:
        """Starts again with the oldest, which keeps their order. Their tickets make a repeat harmless."""
        self._sent = {call.id: call for call in self._sent.values() if call.result}
        self._unsent = dict(sorted({**self._unsent, **self.one_way}.items()))
        self._is_paused = True
        self._loop.call_later(_RETRY_SECONDS, self._resume)

    def _resume(self) -> None:
        self._is_paused = False
        self._send_waiting()

    def _send_waiting(self) -> None:
        while self._unsent and self._is_online and not self._is_paused and len(self._sent) < _MAX_SENT:
            if sum(len(call.text) for call in self._sent.values()) >= _MAX_SENT_LENGTH:
                return
            call = self._unsent.pop(next(iter(self._unsent)))
            call.id = str(next(self._ids))
            self._sent[call.id] = call
            self._send(call)

    def _send(self, call: _Call) -> None:
        head: Frame = {"id": call.id}
        if call.timer is None:
            head["ticket"] = {"session": self._session, "number": call.number, "settled": next(iter(self.one_way)) - 1}
        else:
            call.set_default_deadline(self._loop.time() + _TIMEOUT_SECONDS)
            head["timeoutMs"] = max(1, round(((call.timer.when() or 0) - self._loop.time()) * 1000))
            head["during"] = call.during if call.during in self._open_messages else None
        self._outbox.send(f"{json.dumps(head)[:-1]},{call.text[1:]}")
