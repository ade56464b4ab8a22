"""Prints the public names of the package kvnode that is on PYTHONPATH, one on each line.

A line names an export, a base class, a method, an attribute, a key of a TypedDict, or a parameter.
Adding any of these only adds lines, so a later version must print every line of a release.
"""

import ast
import dataclasses
import inspect
import typing
from collections.abc import Callable, Iterator
from types import ModuleType

import kvnode
import kvnode.asyncio

PROTOCOL_METHODS = {
    "__enter__", "__exit__", "__iter__", "__next__",
    "__aenter__", "__aexit__", "__aiter__", "__anext__",
}


def package_names() -> Iterator[str]:
    yield from module_names(kvnode)
    yield from (f"asyncio.{name}" for name in module_names(kvnode.asyncio))


def module_names(module: ModuleType) -> Iterator[str]:
    for name in module.__all__:
        yield name
        export = getattr(module, name)
        if typing.is_typeddict(export):
            yield from (f"{name}[{key}]" for key in export.__annotations__)
        elif inspect.isclass(export):
            yield from class_names(name, export)
        elif inspect.isfunction(export):
            yield from parameter_names(name, export)


def class_names(name: str, cls: type) -> Iterator[str]:
    for base in cls.__mro__[1:-1]:
        if not is_own(base) or base.__name__ in kvnode.__all__:
            yield f"{name} extends {base.__name__}"
    # Only the package itself calls the constructors of other classes.
    if name == "Client" or issubclass(cls, Exception) or dataclasses.is_dataclass(cls):
        yield from parameter_names(name, cls)
    for owner in filter(is_own, cls.__mro__):
        for member in filter(is_public, [*vars(owner), *inspect.get_annotations(owner), *attributes(owner)]):
            yield f"{name}.{member}"
            method = getattr(cls, member, None)
            if inspect.isfunction(method) and member not in PROTOCOL_METHODS:
                yield from parameter_names(f"{name}.{member}", method)


def attributes(cls: type) -> Iterator[str]:
    """Yield the attributes of self that the methods of a class assign."""
    for node in ast.walk(ast.parse(inspect.getsource(cls))):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            yield node.attr


def parameter_names(name: str, function: Callable[..., object]) -> Iterator[str]:
    """Yield each way to pass an argument: at a position, and by keyword."""
    parameters = [p for p in inspect.signature(function).parameters.values() if p.name != "self"]
    for position, p in enumerate(parameters, 1):
        if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD):
            yield f"{name}({position}: {p.name})"
        if p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY):
            yield f"{name}({p.name}=)"
        if p.kind is p.VAR_KEYWORD and typing.get_origin(p.annotation) is typing.Unpack:
            yield from (f"{name}({key}=)" for key in typing.get_args(p.annotation)[0].__annotations__)


def is_own(cls: type) -> bool:
    return cls.__module__.partition(".")[0] == "kvnode"


def is_public(member: str) -> bool:
    return not member.startswith("_") or member in PROTOCOL_METHODS


if __name__ == "__main__":
    print(*sorted(set(package_names())), sep="\n")
