"""Checks Terraform modules for Alibaba Cloud against two packages that we did not write.

`pulumi-alicloud` is generated from Terraform's provider, and has the arguments of each resource. `alibabacloud-fc20230330` is
Function Compute's SDK, and has the models of the triggers, whose JSON is only a string to the provider.

The arguments are the files of the modules. The script prints one line for each error.
"""

from __future__ import annotations

import inspect
import json
import keyword
import re
import sys
from collections.abc import Iterator, Mapping
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

# These keys of a resource belong to Terraform, and not to the provider.
META_ARGUMENTS = {"count", "depends_on", "for_each", "lifecycle"}
SCALARS: dict[str, tuple[type, ...]] = {"str": (str,), "int": (int,), "float": (int, float), "bool": (bool,)}
TRIGGER_MODELS = {
    "eventbridge": "EventBridgeTriggerConfig",
    "http": "HTTPTriggerConfig",
    "oss": "OSSTriggerConfig",
    "timer": "TimerTriggerConfig",
}


def check_module(module: dict[str, Any]) -> Iterator[str]:
    for kind, resources in module.get("resource", {}).items():
        if kind == "terraform_data":
            continue

        for label, resource in resources.items():
            yield from check_resource(kind, resource, f"{kind}.{label}")


def check_resource(kind: str, resource: dict[str, Any], at: str) -> Iterator[str]:
    # For example, Pulumi has `alicloud_fcv3_trigger` in the module `fc.v3_trigger`.
    _, service, name = kind.replace("_fcv3_", "_fc_v3_").split("_", 2)
    try:
        module = import_module(f"pulumi_alicloud.{service}.{name}")
    except ModuleNotFoundError as error:
        if error.name not in (f"pulumi_alicloud.{service}", f"pulumi_alicloud.{service}.{name}"):
            raise
        yield f"{at}: there is no such resource"
        return

    arguments = getattr(module, name.title().replace("_", "") + "Args")
    fields = {key: value for key, value in resource.items() if key not in META_ARGUMENTS}
    yield from check_block(fields, arguments, module, at)

    if kind == "alicloud_fcv3_trigger":
        model = getattr(import_module("alibabacloud_fc20230330.models"), TRIGGER_MODELS[resource["trigger_type"]])
        config = json.loads(resource["trigger_config"])
        yield from check_model(config, model().from_map(config), f"{at}.trigger_config")


def check_block(block: dict[str, Any], arguments: type, module: ModuleType, at: str) -> Iterator[str]:
    """Checks a resource, or one of its nested blocks, against the parameters of Pulumi's class."""
    parameters = inspect.signature(arguments).parameters
    fields = {key: value for key, value in block.items() if key != "dynamic"}
    fields.update({key: [dynamic["content"]] for key, dynamic in block.get("dynamic", {}).items()})

    missing = {name for name, parameter in parameters.items() if parameter.default is parameter.empty}
    for key, value in fields.items():
        name = name_in_pulumi(key, parameters)
        if name is None:
            yield f"{at}: unknown argument `{key}`"
            continue

        missing.discard(name)
        yield from check_argument(value, str(parameters[name].annotation), module, f"{at}.{key}")

    yield from (f"{at}: `{name}` is missing" for name in sorted(missing))


def name_in_pulumi(key: str, parameters: Mapping[str, inspect.Parameter]) -> str | None:
    """Pulumi appends `_` to a keyword of Python, and puts the name of a list into the plural."""
    name = key + "_" if keyword.iskeyword(key) else key
    if name in parameters:
        return name

    lists = {name for name, parameter in parameters.items() if "Sequence[" in str(parameter.annotation)}
    return next((plural for plural in (key + "s", key + "es", key[:-1] + "ies") if plural in lists), None)


def check_argument(value: Any, annotation: str, module: ModuleType, at: str) -> Iterator[str]:
    nested = re.search(r"'(\w+Args)'", annotation)
    is_list = "Sequence[" in annotation

    if nested and is_blocks(value) and (is_list or len(value) == 1):
        for block in value:
            yield from check_block(block, getattr(module, nested[1]), module, at)
    elif nested or not (is_expression(value) or has_type(value, annotation)):
        yield f"{at}: {json.dumps(value)} has the wrong type"


def check_model(config: dict[str, Any], model: Any, at: str) -> Iterator[str]:
    """Checks JSON against the model that the SDK has read from it. The SDK drops the keys that it does not know."""
    known = model.to_map()
    parameters = {name.replace("_", ""): parameter for name, parameter in inspect.signature(type(model)).parameters.items()}

    for key, value in config.items():
        if key not in known:
            yield f"{at}: unknown key `{key}`"
            continue

        parameter = parameters[key.lower()]
        field = getattr(model, parameter.name)
        if hasattr(field, "to_map"):
            yield from check_model(value, field, f"{at}.{key}")
        elif not has_type(value, str(parameter.annotation)):
            yield f"{at}.{key}: {json.dumps(value)} has the wrong type"


def has_type(value: Any, annotation: str) -> bool:
    """Whether a value has the outermost type that an annotation names."""
    found = re.search(r"\b(Sequence|List|Mapping|str|int|float|bool)\b", annotation)
    containers: dict[str, tuple[type, ...]] = {"Sequence": (list,), "List": (list,), "Mapping": (dict,)}
    return found is not None and type(value) in {**SCALARS, **containers}[found[1]]


def is_blocks(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(item, dict) for item in value)


def is_expression(value: Any) -> bool:
    return isinstance(value, str) and value.startswith("${") and value.endswith("}")


if __name__ == "__main__":
    for path in sys.argv[1:]:
        for line in check_module(json.loads(Path(path).read_text(encoding="utf-8"))):
            print(line)
