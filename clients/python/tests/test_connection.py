import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from devnet import TINY, new_token
from sublet_client import Node, SubletError
from sublet_client.api.bids import get_bids_id
from sublet_client.api.status import get_status


def test_another_program_at_the_homes_address_gets_no_token(home, tmp_path):
    requests = []

    class Other(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append((self.path.partition("?")[0], self.headers["authorization"]))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b'{"proof": "%s"}' % (b"0" * 64))

    with HTTPServer(("127.0.0.1", 0), Other) as server, Node(tmp_path) as node:
        with pytest.raises(SubletError, match="sublet node start"):
            node.rent(TINY)
        for name in ("api.address", "api.token"):
            shutil.copy(home / name, tmp_path)
        assert get_status.sync(client=node.api).symbol == "CTK"
        assert get_bids_id.sync("0x" + "0" * 64, client=node.api).detail

        threading.Thread(target=server.serve_forever, daemon=True).start()
        (tmp_path / "api.address").write_text(f"127.0.0.1:{server.server_port}")
        with pytest.raises(SubletError, match="not this home's node"):
            node.rent(TINY)
        server.shutdown()
    assert requests == [("/v1/hello", None)]


def test_errors_carry_the_nodes_message(home):
    address, token = (home / "api.address").read_text().strip(), new_token("poor", "--budget", "0.01")
    with Node(address=address, token=token) as node, pytest.raises(SubletError, match="of its budget left") as error:
        node.rent(TINY)
    assert error.value.code == "funds"


def test_the_homes_token_is_no_fallback(home):
    with pytest.raises(ValueError, match="needs a token"):
        Node(address=(home / "api.address").read_text().strip())
    with pytest.raises(ValueError, match="empty"):
        Node(token="")
