"""Joins a Python program to a mesh-30k mesh as a device. Start with `join`."""

from ._errors import Conflict, JoinError, MeshError
from ._inbox import Context, TimedAction
from ._keys import FileKeyStore, KeyStore
from ._link import Handle, Link, join

__all__ = [
    "Conflict",
    "Context",
    "FileKeyStore",
    "Handle",
    "JoinError",
    "KeyStore",
    "Link",
    "MeshError",
    "TimedAction",
    "join",
]
