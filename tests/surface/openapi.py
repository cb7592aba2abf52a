"""Routes, parameters and schemas, read from `docs/openapi.json`."""

import json
import re
from typing import Any

from .facts import REQUIRED, Surface, fact
from .release import Release

Schema = dict[str, Any]


def take(release: Release) -> Surface:
    """Empty for a release without an OpenAPI description."""
    file = release.source / "docs/openapi.json"
    return parse(json.loads(file.read_text())) if file.exists() else {}


def parse(document: Schema) -> Surface:
    """A schema is recorded once for each direction in which it is used, as the rules differ."""
    surface: Surface = {}
    used: dict[str, list[Schema]] = {"request": [], "response": []}
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            route = f"{method.upper()} {path}"
            scope = operation.get("description", "").removesuffix(".").replace(": ", " ")
            surface[route] = fact("route", f"operation {operation['operationId']}", scope)
            for parameter in operation["parameters"]:
                required = REQUIRED if parameter["required"] else None
                surface[f"{route} {parameter['in']}.{parameter['name']}"] = fact(type_of(parameter["schema"]), required)
                used["request"].append(parameter["schema"])
            for media, content in operation.get("requestBody", {}).get("content", {}).items():
                surface[f"{route} body"] = fact(type_of(content["schema"]), media, REQUIRED)
                used["request"].append(content["schema"])
            for status, response in operation["responses"].items():
                surface[f"{route} {status}"] = fact("empty")
                for media, content in response.get("content", {}).items():
                    surface[f"{route} {status}"] = fact(type_of(content["schema"]), media)
                    used["response"].append(content["schema"])
    schemas = document["components"]["schemas"]
    for direction, roots in used.items():
        for name in reachable(roots, schemas):
            surface |= members(f"{direction} {name}", schemas[name], direction == "request")
    return surface


def reachable(roots: list[Schema], schemas: Schema) -> set[str]:
    """The names of all schemas that the roots refer to, directly or not."""
    names: set[str] = set()
    pending = list(roots)
    while pending:
        found = set(re.findall(r'"#/components/schemas/(\w+)"', json.dumps(pending.pop()))) - names
        names |= found
        pending += [schemas[name] for name in found]
    return names


def members(item: str, schema: Schema, is_request: bool, *attributes: str | None) -> Surface:
    """A schema with its fields, values and variants."""
    surface: Surface = {item: fact(type_of(schema), *attributes)}
    for name, field in schema.get("properties", {}).items():
        presence = (REQUIRED if is_request else "always present") if name in schema.get("required", []) else None
        has_default = is_request and field is not True and field.get("default") is not None
        default = f"default {json.dumps(field['default'], separators=(',', ':'))}" if has_default else None
        surface |= members(f"{item} {name}", {} if field is True else field, is_request, presence, default)
    for value in schema.get("enum", []):
        surface[f"{item} ={value}"] = fact("value")
    for number, variant in enumerate(schema.get("oneOf", []) + schema.get("anyOf", [])):
        if "const" in variant or "enum" in variant:
            surface |= {f"{item} ={value}": fact("value") for value in variant.get("enum", [variant.get("const")])}
        elif "properties" in variant:
            tags = [
                field["const"] for field in variant["properties"].values() if field is not True and "const" in field
            ]
            surface |= members(f"{item} ({tags[0] if tags else number})", variant, is_request)
    return surface


def type_of(schema: Schema | bool) -> str:
    """The type in one line: `string`, `[LeaseInfo]`, `integer(uint32)|null`."""
    if isinstance(schema, bool):
        return "json"
    if "$ref" in schema:
        return str(schema["$ref"]).rpartition("/")[2]
    if variants := schema.get("oneOf", []) + schema.get("anyOf", []):
        return "|".join(sorted({type_of(variant) for variant in variants}))
    listed = schema.get("type", "json")
    names = []
    for name in [listed] if isinstance(listed, str) else listed:
        if name == "array":
            names.append(f"[{','.join(map(type_of, schema.get('prefixItems', [schema.get('items', True)])))}]")
        elif name == "object" and schema.get("additionalProperties"):
            names.append(f"{{{type_of(schema['additionalProperties'])}}}")
        else:
            names.append(f"{name}({schema['format']})" if "format" in schema and name != "null" else name)
    return "|".join(sorted(names))
