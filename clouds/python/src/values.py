"""Writes the values that Python programs usually return as JSON. A value arrives whole, or is refused."""

import dataclasses
import enum
import json
import os
import sys
from typing import Any


def to_json(value: Any) -> str:
    try:
        return json.dumps(value, allow_nan=False, ensure_ascii=False, default=plain)
    except TypeError:
        # The encoder does not ask about keys. Most values have none that it refuses, so they are not copied.
        return json.dumps(with_plain_keys(value), allow_nan=False, ensure_ascii=False)


def is_a(value: Any, module: str, *names: str) -> bool:
    """Like `isinstance`, but imports nothing."""
    return module in sys.modules and isinstance(value, tuple(getattr(sys.modules[module], name) for name in names))


def plain(value: Any) -> Any:
    """What stands for a value that JSON lacks. Its parts may need the same."""
    if isinstance(value, enum.Enum):
        return value.value
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, (set, frozenset)):
        return list(value)
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if is_a(value, "uuid", "UUID") or is_a(value, "decimal", "Decimal"):
        return str(value)
    if is_a(value, "datetime", "date", "time") and type(value).__name__ != "NaTType":
        return value.isoformat()
    if hasattr(value, "model_dump"):
        # pydantic would write `null` for a NaN or an infinity.
        json.dumps(value.model_dump(), allow_nan=False, skipkeys=True, default=lambda _: None)
        return value.model_dump(mode="json")
    if is_a(value, "pandas", "Series", "DataFrame"):
        return of_pandas(value)
    if is_a(value, "numpy", "ndarray", "generic") and value.dtype.kind in "Mm":
        if value.dtype.kind == "m" or sys.modules["numpy"].isnat(value).any():
            raise ValueError("a duration or a missing date of NumPy cannot be sent as JSON")
        return value.astype(str).tolist()
    if hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"a value of the type {type(value).__name__} cannot be sent as JSON")


def of_pandas(value: Any) -> Any:
    """A list of its rows if pandas has numbered them, and otherwise a map from their labels."""
    if value.ndim > 1 and not value.columns.is_unique:
        raise ValueError("a DataFrame with two columns of one name cannot be sent as JSON")
    rows = value.to_dict("records") if value.ndim > 1 else value.tolist()

    # The numbers of a table's rows mean nothing, also after a filter. Those of a series may be what it has counted.
    has_numbers = value.index.name is None and value.index.dtype.kind == "i"
    if has_numbers and (value.ndim > 1 or (value.name not in ("count", "proportion") and value.index.tolist() == [*range(len(rows))])):
        return rows
    if not value.index.is_unique:
        raise ValueError(f"a {type(value).__name__} with a repeated label cannot be sent as JSON: call `reset_index()`")
    return with_plain_keys(dict(zip(value.index.tolist(), rows)))


def with_plain_keys(value: Any) -> Any:
    if isinstance(value, dict):
        copy = {plain_key(key): with_plain_keys(item) for key, item in value.items()}
        if len(copy) < len(value):
            raise ValueError("two keys of a dict are the same in JSON")
        return copy
    if isinstance(value, (list, tuple)):
        return [with_plain_keys(item) for item in value]
    return value if value is None or isinstance(value, (str, int, float)) else with_plain_keys(plain(value))


def plain_key(key: Any) -> str:
    key = with_plain_keys(key)
    if isinstance(key, (list, dict)):
        raise TypeError("a key with several parts cannot be sent as JSON")
    return str.__str__(key) if isinstance(key, str) else json.dumps(key)
