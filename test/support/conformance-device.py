"""The device of the conformance suite. `conformance-device.mjs` does the same."""

import asyncio
import os
import sys
import time

import mesh30k

url, key, token, directory = sys.argv[1:]


def say(line):
    # One write, because a blocking handler writes from another thread.
    os.write(1, f"{line}\n".encode())


def fail(ctx):
    raise mesh30k.MeshError("TOO_HOT", "too hot")


def disagree(ctx, received):
    return mesh30k.Conflict("DATA_CONTRADICTION", expected=1, received=received)


def note(ctx, text, delay_ms=0):
    say(f"begin {text}")
    time.sleep(delay_ms / 1000)
    say(f"end {text}")


def crash(ctx):
    return {}["celsius"]


async def give_up(ctx):
    asyncio.current_task().cancel()
    await asyncio.sleep(1)


def block(ctx):
    say("blocking")
    ctx.cancelled.wait()
    note(ctx, "late", 300)


async def hang(ctx, text):
    say(f"hanging {text}")
    try:
        await asyncio.Event().wait()
    finally:
        if ctx.cancelled.is_set():
            say(f"cancelled {text}")


async def main():
    async def ask(ctx, action, *args):
        await asyncio.sleep(0.001)
        return await getattr(link.get("twin", key), action)(*args)

    async def burst(ctx, length):
        return await asyncio.gather(*(link.get("twin", key).length("x" * 50_000) for _ in range(length)))

    def on_status(status, error):
        say(f"closed {getattr(error, 'reason', 'undefined')}" if status == "closed" else status)

    actions = {
        "echo": lambda ctx, value: value,
        "unsendable": lambda ctx: {"inner": print},
        "large": lambda ctx: "x" * 300_000,
        "fade": mesh30k.TimedAction(
            prepare=lambda ctx, to: [to, time.time() * 1000],
            act=lambda ctx, prepared: [*prepared, time.time() * 1000],
        ),
        "reboot": lambda ctx: os._exit(10),
        **{action.__name__: action for action in (fail, disagree, note, hang, ask, burst, crash, give_up, block)},
    }
    link = await mesh30k.join(
        url,
        kind="lamp",
        key=key,
        join_token=token,
        actions=actions,
        tags={"floor": 2},
        key_store=mesh30k.FileKeyStore(directory),
        on_status=on_status,
    )
    async with link:
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            await link.get("twin", key, one_way=line.startswith("one-way")).report(line)
            say(f"reported {line}")


asyncio.run(main())
