"""Handles a device's messages, each once by its id."""

import asyncio
import inspect
import logging
import math
import statistics
import threading
import traceback
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from ._clock import now_ms
from ._errors import Conflict, MeshError
from ._outbox import Outbox
from ._values import Frame, decode, encode

_REMEMBERED = 256
_MAX_OPEN = 1024
# The event loop's clock stops while the machine sleeps, so a wait for T reads the time this often.
_POLL_MS = 250
# The innermost calls of a traceback that the caller gets.
_MAX_FRAMES = 12

handled_id: ContextVar[str] = ContextVar("handled_id", default="")


@dataclass(frozen=True)
class Context:
    """What a handler knows about its message."""

    kind: str
    key: str
    id: str
    sender: str | None
    """The agent that sent it; None if it came from outside the mesh."""
    at_ms: float | None
    """T on the device's clock; None if the message has none."""
    cancelled: threading.Event
    """Set when the caller aborts or times out. An async handler is also cancelled."""


@dataclass(frozen=True)
class TimedAction:
    """`prepare(ctx, *args)` runs early enough to finish by T, and `act(ctx, prepared)` runs at T."""

    prepare: Callable[..., Any]
    act: Callable[[Context, Any], Any]


# Type checkers infer `object` for the values of a dict whose handlers differ, so `join` checks them instead.
type Actions = Mapping[str, object]


@dataclass(eq=False)
class _Message:
    frame: Frame
    task: asyncio.Task[None] = field(init=False)
    has_begun: bool = False
    # What only prepares a timed act has no effect.
    has_effect: bool = False
    answers: list[str] = field(default_factory=list)
    changed: asyncio.Event = field(default_factory=asyncio.Event)
    cancelled: threading.Event = field(default_factory=threading.Event)


async def _do_nothing(_: Context) -> None:
    pass


class Inbox:
    def __init__(self, kind: str, key: str, actions: Mapping[str, Any], outbox: Outbox) -> None:
        self.open: dict[str, _Message] = {}
        self._kind, self._key, self._actions, self._outbox = kind, key, actions, outbox
        self._finished: dict[str, list[str]] = {}
        # The open messages that run one at a time.
        self._queue: list[_Message] = []
        self._durations_ms: deque[float] = deque(maxlen=15)
        # The latest blocking handler. Its thread outlasts a cancellation.
        self._blocking: asyncio.Future[Any] | None = None

    @property
    def processing_ms(self) -> float:
        return statistics.median(self._durations_ms) if self._durations_ms else math.nan

    def deliver(self, frame: Frame) -> None:
        """Handles a new message. For a known one, repeats the answers so far and takes the new times."""
        known = self.open.get(frame["id"])
        if known:
            known.frame = frame
            known.changed.set()
        answers = known.answers if known else self._finished.get(frame["id"])
        if answers is not None:
            for text in answers:
                self._outbox.send(text)
            return
        self.open[frame["id"]] = message = _Message(frame)
        if frame.get("queued"):
            self._queue.append(message)
        elif "at" not in frame and not frame.get("urgent"):
            self._queue = [*(each for each in self._queue if not each.has_begun), message]
            self._queue[0].changed.set()
        message.task = asyncio.create_task(self._handle(message))

    def cancel(self, message_id: str) -> None:
        if message := self.open.get(message_id):
            self._finish(message)
            message.cancelled.set()
            message.task.cancel()
            # A retry of its operation has the same id, and so has an occurrence that replaces it.
            if not message.has_effect:
                del self._finished[message_id]

    async def _handle(self, message: _Message) -> None:
        handled_id.set(message.frame["id"])
        try:
            if len(self.open) > _MAX_OPEN:
                raise MeshError("MESH_DEVICE_BUSY", f"the device has {_MAX_OPEN} unfinished messages")
            while message in self._queue[1:]:
                message.changed.clear()
                await message.changed.wait()
            try:
                await self._run_steps(message)
            except Conflict as conflict:
                details = {"code": conflict.code, "message": str(conflict)}
                self._answer(message, type="failed", error=details, conflict=conflict.detail)
        except (Exception, asyncio.CancelledError) as error:
            # Otherwise a CancelledError is the handler's own, and fails its message like any other error.
            if message.task.cancelling():
                raise
            self._fail(message, error)
        # The next message may end the program.
        await self._outbox.flush()
        if not message.cancelled.is_set():
            self._finish(message)

    def _fail(self, message: _Message, error: BaseException) -> None:
        if not isinstance(error, MeshError):
            name = message.frame.get("action")
            logging.getLogger("mesh30k").error("%r of %r failed", name, f"{self._kind}:{self._key}", exc_info=error)
        frames = traceback.extract_tb(error.__traceback__)[::-1][:_MAX_FRAMES]
        stack = "\n".join(f"    at {each.name} ({each.filename}:{each.lineno})" for each in frames)
        details = {"name": type(error).__name__[:32], "message": str(error)[:1000], "stack": stack[:2000]}
        if isinstance(code := getattr(error, "code", None), str):
            details["code"] = code.encode()[:64].decode(errors="ignore")
        self._answer(message, type="failed", error=details)

    async def _run_steps(self, message: _Message) -> None:
        action, args = self._action_of(message.frame)
        prepare, act = (action.prepare, action.act) if isinstance(action, TimedAction) else (None, action)
        began_ms = await self._wait(message, "prepareAt", prepare if "at" in message.frame else prepare or act)
        message.has_begun = True
        message.has_effect = "at" not in message.frame
        if prepare:
            args = [await self._call(message, prepare, args)]
        self._durations_ms.append(now_ms() - began_ms)
        if "at" in message.frame and (prepare or not message.frame.get("skipReady")):
            self._answer(message, type="ready", processingMs=self._durations_ms[-1])
        began_ms = await self._wait(message, "at", act)
        message.has_effect = True
        report = {"type": "acted", "at": began_ms} if message.frame.get("act") else {"type": "ready"}
        self._answer(message, **report, value=await self._call(message, act, args))

    def _action_of(self, frame: Frame) -> tuple[Callable[..., Any] | TimedAction, list[Any]]:
        call = [frame["action"], *(decode(frame, "args") or [])] if "action" in frame else decode(frame, "payload")
        name, *args = call if isinstance(call, list) and call else [call]
        if isinstance(name, str) and name in self._actions:
            return self._actions[name], args
        # A cascade without a message asks only for the report.
        if call is None and frame.get("act"):
            return _do_nothing, []
        known = ", ".join(self._actions) or "none"
        raise MeshError("MESH_UNKNOWN_ACTION", f"action: expected one of {self._kind} ({known}), got {name!r}")

    async def _call(self, message: _Message, handler: Callable[..., Any], args: list[Any]) -> Any:
        frame = message.frame
        if message.cancelled.is_set():
            raise asyncio.CancelledError
        ctx = Context(self._kind, self._key, frame["id"], frame.get("from"), frame.get("at"), message.cancelled)
        if inspect.iscoroutinefunction(handler):
            result = handler(ctx, *args)
        else:
            # In a thread, so that a long computation does not stop the heartbeats.
            thread = asyncio.ensure_future(asyncio.to_thread(handler, ctx, *args))
            if not frame.get("urgent"):
                self._blocking = thread
            result = await asyncio.shield(thread)
        # In its own task, which the program may cancel without cancelling the message.
        value = await asyncio.ensure_future(result) if inspect.isawaitable(result) else result
        if isinstance(value, Conflict):
            raise value
        return value

    async def _wait(self, message: _Message, step: str, handler: Callable[..., Any] | None) -> float:
        """Waits for the time of a step and until its handler may run, and returns the time. Raises MESH_EXPIRED."""
        while (left_ms := message.frame.get(step, 0) - now_ms()) > 0:
            message.changed.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(min(left_ms, _POLL_MS) / 1000):
                    await message.changed.wait()
        if handler and not inspect.iscoroutinefunction(handler) and not message.frame.get("urgent"):
            while self._blocking and not self._blocking.done():
                await asyncio.wait([self._blocking])
        if now_ms() > message.frame.get("until", math.inf):
            raise MeshError("MESH_EXPIRED", "the message has expired")
        return now_ms()

    def _answer(self, message: _Message, **fields: object) -> None:
        if not message.cancelled.is_set():
            message.answers.append(encode({"id": message.frame["id"], **fields}, self._outbox.max_bytes))
            self._outbox.send(message.answers[-1])

    def _finish(self, message: _Message) -> None:
        del self.open[message.frame["id"]]
        self._finished[message.frame["id"]] = message.answers
        if len(self._finished) > _REMEMBERED:
            del self._finished[next(iter(self._finished))]
        self._queue = [each for each in self._queue if each is not message]
        if self._queue:
            self._queue[0].changed.set()
