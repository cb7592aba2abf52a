"""The buyer of `harness models`, on the command line."""

import json
import os
import socket
import subprocess
import time

from openai import OpenAI

# Only ends a test that hangs.
PATIENCE = 600
FILE = os.environ["MODEL_FILE"]
ENGINE = ["--image", os.environ["MODEL_ENGINE"], "--send-images", "--context-length=1024"]
STORY = [{"role": "user", "content": "Tell a story about a heron."}]


def resolve_localhost():
    """Resolves the gateway's names as RFC 6761 asks, which glibc alone does not."""
    usual = socket.getaddrinfo

    def resolve(host, *rest, **options):
        return usual("127.0.0.1" if str(host).endswith(".localhost") else host, *rest, **options)

    socket.getaddrinfo = resolve
    os.environ["NO_PROXY"] = "*"


def run(*arguments, **variables):
    command = [os.environ["SUBLET_BIN"], *map(str, arguments)]
    env = os.environ | variables
    return subprocess.run(command, input="", capture_output=True, text=True, timeout=PATIENCE, check=False, env=env)


def sublet(*arguments, **variables):
    done = run("--output=json", *arguments, **variables)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def until(condition, pause=0.25):
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition never came true"
        time.sleep(pause)
    return value


def is_market_free():
    return [it["units"] for it in sublet("offer", "list", "--memory=1GiB")] == [1, 1]


def client(variables):
    return OpenAI(base_url=variables["OPENAI_BASE_URL"], api_key=variables["OPENAI_API_KEY"], max_retries=0)


def containers():
    """The running machines, as the container server lists them."""
    listed = json.loads(subprocess.check_output(["lxc", "list", "--format=json"]))
    return [it for it in listed if it["status"] == "Running"]


def direct(container):
    """A client of the engine in a machine, past the gateway."""
    start = subprocess.check_output(["lxc", "exec", container["name"], "cat", "/data/sublet-function/start"], text=True)
    key = start.split("LLAMA_API_KEY=")[1].split("'")[0]
    address = container["state"]["network"]["eth0"]["addresses"][0]["address"]
    return OpenAI(base_url=f"http://{address}:8080/v1", api_key=key, max_retries=0)


def story(openai, tokens, **options):
    body = {"ignore_eos": True, "cache_prompt": False}
    return openai.chat.completions.create(
        model="any", messages=STORY, max_tokens=tokens, temperature=0, extra_body=body, **options
    )
