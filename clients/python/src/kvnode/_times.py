"""Converts durations and points in time."""

import math
import re
from datetime import UTC, datetime, timedelta
from typing import TypeAlias

TTL: TypeAlias = str | int | timedelta
"""A number of seconds, a duration such as "30m", or "none"."""

_MILLISECOND = timedelta(milliseconds=1)
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_DURATION_PART = r"(\d+(?:\.\d+)?)(ms|s|m|h|d)"


def format_duration(duration: TTL) -> str:
    return f"{math.ceil(duration / _MILLISECOND)}ms" if isinstance(duration, timedelta) else str(duration)


def format_time(time: str | datetime) -> str:
    return _in_utc(time).isoformat() if isinstance(time, datetime) else time


def time_until(time: datetime) -> timedelta:
    """Return the time to live of a key that expires then, which is the shortest one if the time has passed."""
    return max(_in_utc(time) - datetime.now(UTC), _MILLISECOND)


def to_seconds(duration: str | float | timedelta) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if not isinstance(duration, str) or duration.isdecimal():
        return float(duration)
    if not re.fullmatch(f"({_DURATION_PART})+", duration):
        raise ValueError(f'{duration!r} is not a duration: give seconds, a timedelta, or a text such as "30s"')
    return sum(float(number) * _UNIT_SECONDS[unit] for number, unit in re.findall(_DURATION_PART, duration))


def _in_utc(time: datetime) -> datetime:
    if time.utcoffset() is None:
        raise ValueError("a datetime needs a time zone: use datetime.now(UTC), or call astimezone()")
    return time.astimezone(UTC)
