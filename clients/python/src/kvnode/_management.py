"""The types of what a node says about indexes, plugins and handlers, as in the HTTP API."""

from typing import Any, Literal, NotRequired, TypedDict

from ._options import MergeMode


class Index(TypedDict):
    """An index on a field of JSON values. It can be read once it is `ready`."""

    field: str
    unique: bool
    each: NotRequired[bool]
    truncated_keys: NotRequired[int]
    ready: bool
    rows: int
    bytes: int


class Job(TypedDict):
    """The build of an index, or a transform."""

    table: str
    id: str
    kind: Literal["index", "transform"]
    state: Literal["running", "done", "failed"]
    field: NotRequired[str]
    plugin: NotRequired[str]
    sha256: NotRequired[str]
    done: int  # the keys processed so far
    total: int
    code: NotRequired[str]
    message: NotRequired[str]
    existed: NotRequired[bool]


class Handler(TypedDict):
    """The plugin that resolves a table's conflicts."""

    plugin: str
    sha256: str
    number: NotRequired[int]
    epoch: str
    time: str
    limits: dict[str, Any]
    rewriter: NotRequired[int]
    disabled: NotRequired[bool]
    reason: NotRequired[str]
    merge: NotRequired[MergeMode]
    config: NotRequired[str]


class PluginInfo(TypedDict):
    """An installed WebAssembly module."""

    name: str
    sha256: str
    number: int  # among the modules of its name
    size: int
    installed: str
    limits: dict[str, Any]
    rewriter: int
    here: bool
    builtin: NotRequired[bool]
    three_way: NotRequired[bool]
    tables: NotRequired[list[str] | None]
    candidate_for: NotRequired[list[str]]
    shadows: NotRequired[list[str]]
    imports: NotRequired[list[str]]
    checked: NotRequired[dict[str, Any]]
    check: NotRequired[dict[str, Any]]
    runs: NotRequired[dict[str, Any]]
    warning: NotRequired[str]
