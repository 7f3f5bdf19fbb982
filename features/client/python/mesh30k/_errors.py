class MeshError(Exception):
    """An error of the mesh or of a called action. `code` is such as MESH_TIMEOUT, or None if the action gave none."""

    def __init__(self, code: str | None, message: str) -> None:
        super().__init__(message)
        self.code = code


class JoinError(MeshError):
    """The device could not join, or lost its connection. `reason` is such as wrong-token, revoked or unreachable."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__("MESH_UNREACHABLE" if reason == "unreachable" else "MESH_JOIN_REFUSED", message)
        self.reason = reason


class Conflict(MeshError):
    """Return or raise it in an action to answer CONFLICT. `detail` has JSON values, such as `expected` and `received`."""

    def __init__(self, type: str, **detail: object) -> None:
        super().__init__("MESH_CONFLICT", type)
        self.detail = {"type": type, **detail}
