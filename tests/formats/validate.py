"""Runs other people's validators on what a node has written.

Usage: validate.py api OPENAPI_FILE ANSWERS_FILE    a list of [route, answer] of GET routes
       validate.py focus CSV_FILE                   prints the names of the rules that fail, as JSON
"""

import json
import os
import sys
from pathlib import Path

import focus_validator
from focus_validator.validator import DEFAULT_VERSION_SETS_PATH, Validator
from jsonschema import Draft202012Validator


def api(description, answers):
    described = json.loads(Path(description).read_text())
    faults = []
    for route, answer in json.loads(Path(answers).read_text()):
        schema = described["paths"][route]["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        validator = Draft202012Validator({**schema, "components": described["components"]})
        faults += [f"{route} {error.json_path}: {error.message}" for error in validator.iter_errors(answer)]
    return faults


def focus(file):
    file = Path(file).resolve()
    # It looks for its list of currencies below the working directory.
    os.chdir(Path(focus_validator.__file__).parent.parent)
    validator = Validator(
        data_filename=str(file),
        output_destination=None,
        output_type="console",
        rule_set_path=DEFAULT_VERSION_SETS_PATH,
        rules_file_prefix="model-",
        rules_version="1.2",
        rules_file_suffix=".json",
        focus_dataset="CostAndUsage",
        rules_block_remote_download=True,
    )
    results = validator.validate().by_rule_id
    assert len(results) > 100, "the rules were not loaded"
    return sorted(rule for rule, result in results.items() if not result["ok"])


if __name__ == "__main__":
    print(json.dumps({"api": api, "focus": focus}[sys.argv[1]](*sys.argv[2:])))
