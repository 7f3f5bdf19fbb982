"""Converts between Python's values and the tagged JSON of the join protocol."""

import json
import math
from array import array
from base64 import b64decode, b64encode
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from ._errors import MeshError

type Frame = dict[str, Any]

_MAX_DEPTH = 60
_ARRAYS = {
    "b": "Int8Array",
    "B": "Uint8Array",
    "h": "Int16Array",
    "H": "Uint16Array",
    "i": "Int32Array",
    "I": "Uint32Array",
    "q": "BigInt64Array",
    "Q": "BigUint64Array",
    "f": "Float32Array",
    "d": "Float64Array",
}
_TYPECODES = {name: typecode for typecode, name in _ARRAYS.items()}
_READERS: dict[str, Callable[[Any], Any]] = {
    "undefined": lambda _: None,
    "number": float,
    "bigint": int,
    "Date": datetime.fromisoformat,
    "Map": dict,
    "Object": dict,
    "Set": set,
    **dict.fromkeys(["Buffer", "ArrayBuffer", "DataView", "Uint8Array", "Uint8ClampedArray"], b64decode),
}


def encode(frame: Frame, max_bytes: int) -> str:
    """The text of a frame. Raises MESH_UNSUPPORTED_VALUE and MESH_PAYLOAD_TOO_LARGE."""
    values = {field: _tagged(frame[field], (field,)) for field in ("args", "value") if field in frame}
    text = json.dumps({**frame, **values, "agent": 0, "typed": True}, ensure_ascii=False, separators=(",", ":"))
    # This writes a lone surrogate as JSON does.
    data = text.encode(errors="backslashreplace")
    if len(data) > max_bytes:
        raise MeshError("MESH_PAYLOAD_TOO_LARGE", f"the frame is {len(data)} bytes, and the mesh accepts {max_bytes}")
    return data.decode()


def decode(frame: Frame, field: str) -> Any:
    """The value in a field of a frame. Raises MESH_UNSUPPORTED_VALUE."""
    return _revived(frame.get(field)) if frame.get("typed") else frame.get(field)


def _tagged(value: Any, path: tuple[object, ...]) -> Any:
    if len(path) > _MAX_DEPTH:
        raise _unsupported(path, "is circular, or nested too deeply")
    match value:
        case int() if abs(value) >= 2**53:
            return _tag("bigint", str(value))
        case float() if not math.isfinite(value):
            return _tag("number", json.dumps(value))
        case None | str() | int() | float():
            return value
        case list() | tuple():
            return [_tagged(item, (*path, index)) for index, item in enumerate(value)]
        case dict():
            is_object = all(isinstance(key, str) for key in value)
            if is_object and "$type" not in value:
                return {key: _tagged(item, (*path, key)) for key, item in value.items()}
            return _tag("Object" if is_object else "Map", _tagged(list(value.items()), (*path, "items")))
        case set() | frozenset():
            return _tag("Set", _tagged(list(value), (*path, "items")))
        case bytes() | bytearray():
            return _tag("Buffer", b64encode(value).decode())
        case array() if value.typecode in _ARRAYS:
            return _tag(_ARRAYS[value.typecode], b64encode(value.tobytes()).decode())
        case datetime():
            return _tag("Date", value.astimezone(UTC).isoformat(timespec="milliseconds"))
    raise _unsupported(path, f"is of the type {type(value).__name__}, which cannot be sent; send plain data")


def _tag(name: str, value: object) -> Frame:
    return {"$type": name, "value": value}


def _unsupported(path: tuple[object, ...], problem: str) -> MeshError:
    return MeshError("MESH_UNSUPPORTED_VALUE", f"{'.'.join(map(str, path[:8]))} {problem}")


def _revived(value: Any) -> Any:
    if isinstance(value, list):
        return [_revived(item) for item in value]
    if not isinstance(value, dict):
        return value
    if "$type" not in value:
        return {key: _revived(item) for key, item in value.items()}
    name, content = value["$type"], _revived(value.get("value"))
    try:
        return _READERS[name](content) if name in _READERS else array(_TYPECODES[name], b64decode(content))
    except (KeyError, TypeError, ValueError) as error:
        raise _unsupported((name,), f"has no equivalent in Python: {error}") from error
