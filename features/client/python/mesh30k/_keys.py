"""A device's Ed25519 key, and where it is kept."""

import hashlib
import os
import re
import secrets
from pathlib import Path
from typing import Protocol

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from ._errors import MeshError


class KeyStore(Protocol):
    """Keeps one secret text for each name `kind:key`. A dict is a store that forgets at exit."""

    def get(self, name: str, /) -> str | None: ...

    def __setitem__(self, name: str, secret: str, /) -> None: ...


class FileKeyStore:
    """Keeps each key in a file that only its owner can read, with the names and default directory of the Node client."""

    def __init__(self, directory: str | os.PathLike[str] | None = None) -> None:
        if directory is None:
            directory = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state", "mesh-30k/device-keys")
        self.directory = Path(directory).resolve()

    def path(self, name: str) -> Path:
        """The file of a name."""
        # JavaScript counts two characters for one beyond U+FFFF.
        readable = re.sub(r"[^\w-]", lambda found: "--" if ord(found[0]) > 0xFFFF else "-", name, flags=re.ASCII)
        return self.directory / f"{readable[:64]}.{hashlib.sha256(name.encode()).hexdigest()[:24]}.key"

    def get(self, name: str) -> str | None:
        try:
            return self.path(name).read_text()
        except FileNotFoundError:
            return None

    def __setitem__(self, name: str, secret: str) -> None:
        self.directory.mkdir(0o700, parents=True, exist_ok=True)
        part = f"{self.path(name)}.{os.getpid()}.part"
        with open(part, "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            print(secret, file=file, flush=True)
            os.fsync(file)
        os.replace(part, self.path(name))
        if os.name == "posix":
            directory = os.open(self.directory, os.O_RDONLY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)


class Identity:
    """The key of one agent. During a rotation the store has two, because the mesh may have either."""

    def __init__(self, kind: str, key: str, store: KeyStore) -> None:
        self._name, self._lines, self._store = f"{kind}:{key}", f"{kind}\n{key}", store
        if store.get(self._name) is None:
            store[self._name] = secrets.token_hex(32)
        text = (store.get(self._name) or "").strip()
        if not re.fullmatch(r"[0-9a-f]{64}( [0-9a-f]{64})?", text, re.IGNORECASE):
            raise MeshError("MESH_KEY_STORE", f"the stored key of {self._name!r} is not 64 hex digits")
        self._secrets = text.split()
        self._has_switched = False

    def prove(self, challenge: str, which: int = 0) -> dict[str, str]:
        secret = Ed25519PrivateKey.from_private_bytes(bytes.fromhex(self._secrets[which]))
        return {
            "publicKey": secret.public_key().public_bytes_raw().hex(),
            "signature": secret.sign(f"mesh-30k join 1\n{challenge}\n{self._lines}".encode()).hex(),
        }

    def begin_rotation(self, challenge: str) -> dict[str, str]:
        both = [*self._secrets, secrets.token_hex(32)][:2]
        self._store[self._name] = " ".join(both)
        self._secrets = both
        return self.prove(challenge, 1)

    def switch(self) -> bool:
        """Uses the new key of a rotation from now on. False if there is none."""
        if len(self._secrets) == 1:
            return False
        del self._secrets[0]
        self._has_switched = True
        return True

    def commit(self) -> None:
        """The mesh has accepted the current key."""
        if self._has_switched:
            self._has_switched = False
            self._store[self._name] = self._secrets[0]
