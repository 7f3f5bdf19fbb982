"""A lamp in Python that joins a mesh and flashes at T. Its secret key is kept in the working directory.

Usage: JOIN_TOKEN=... python3 lamp.py KEY [URL]
"""

import asyncio
import json
import os
import sys
from pathlib import Path
from urllib.parse import quote

# Lets the example run before `pip install`, if websockets and cryptography are there.
sys.path.append(str(Path(__file__).resolve().parents[2] / "client/python"))

import mesh30k


class KeyFile(mesh30k.FileKeyStore):
    def path(self, name):
        return self.directory / f"{quote(name.replace(':', '-', 1), safe='')}.key"


async def flash(ctx, color):
    print("flash", json.dumps(color), flush=True)
    return color


async def main(key, url="ws://127.0.0.1:7300/join"):
    link = await mesh30k.join(
        url,
        kind="lamp",
        key=key,
        join_token=os.environ.get("JOIN_TOKEN"),
        actions={"flash": flash},
        key_store=KeyFile("."),
        connect_timeout=float("inf"),
        on_status=lambda status, error: status == "offline" and print(error, file=sys.stderr),
    )
    print("joined as", link.address, flush=True)
    await link.wait_closed()


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    try:
        asyncio.run(main(*sys.argv[1:3]))
    except mesh30k.JoinError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        pass
