import os
import signal
import subprocess
import sys
from dataclasses import replace

import pytest
from devnet import TINY, end_reason, open_bids, sublet
from sublet_client import CommandError, SubletError


def test_run_closes_its_machine_after_success_and_failure(node):
    assert node.run(["tr", "a-z", "A-Z"], TINY, input="hello").text == "HELLO"
    with pytest.raises(CommandError, match="exited with 3: broken"):
        node.run("echo broken >&2; exit 3", TINY)


def test_exec_streams_output_before_the_command_ends(node):
    with node.rent(TINY) as machine:
        outputs = machine.exec("mkfifo /tmp/go; echo first; cat /tmp/go >&2; exit 4")
        assert next(outputs).stdout == b"first\n"
        machine.run("echo second >/tmp/go")
        *pieces, last = outputs
        assert (b"".join(piece.stderr for piece in pieces), last.exit_code) == (b"second\n", 4)
        assert machine.run(["sleep", "9999"], timeout=1, check=False).exit_code == 137
    assert end_reason(machine.id) == "closed"


def test_files_go_both_ways(node, tmp_path):
    content, path = os.urandom(1 << 20), "/data/a b/ü&+#.bin"
    (tmp_path / "sent").write_bytes(content)
    with node.rent(TINY) as machine:
        machine.upload(tmp_path / "sent", path)
        machine.download(path, tmp_path / "received")
        with pytest.raises(SubletError, match="missing"):
            machine.download("/data/missing", tmp_path / "received")
        machine.write("/data/hello", "#!/bin/sh\necho hello", mode=0o755)
        assert machine.run(["/data/hello"]).text == "hello\n"
        machine.write("/data/empty", b"")
        assert machine.read("/data/empty") == b""
    assert {file.name: file.read_bytes() for file in tmp_path.iterdir()} == {"sent": content, "received": content}


def test_only_the_named_providers_and_prices_are_used(node):
    with pytest.raises(SubletError, match="no free offer"):
        node.rent(replace(TINY, providers=[]))
    with pytest.raises(SubletError, match="raise max_rate"):
        node.rent(replace(TINY, max_rate=0.1))
    dearest = [offer for offer in sublet("offer", "list") if "image=tiny" in offer["traits"]][-1]["provider"]
    with node.rent(replace(TINY, providers=[dearest])) as machine:
        assert sublet("lease", "show", machine.id)["provider"] == dearest
        sublet("lease", "close", machine.id, "--yes")
        machine.close()


def test_ctrl_c_before_the_bids_response_leaves_no_lease(node):
    posted = set()

    def interrupt(response):
        if response.request.method == "POST" and response.request.url.path == "/v1/bids" and not posted:
            posted.update(open_bids())
            signal.raise_signal(signal.SIGINT)

    # A shell's background job starts with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    node.api.get_httpx_client().event_hooks["response"].append(interrupt)
    with pytest.raises(KeyboardInterrupt):
        node.rent(TINY)
    assert len(posted) == 1


def test_a_forgotten_machine_is_closed_at_exit(node):
    program = "from sublet_client import *; print(Node().rent(Spec('tiny')).id); raise KeyboardInterrupt"
    done = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True)
    assert end_reason(done.stdout.strip()) == "closed"
