import asyncio
import hashlib
import os
import subprocess
import sys
from concurrent.futures import CancelledError
from dataclasses import replace

import pytest
from devnet import PATIENCE, TINY, end_reason, new_token, open_bids, sublet, until
from sublet_client import Node, Spec, SubletError
from sublet_client.dask import SubletCluster

WHEELS = os.environ["WORKER_WHEELS"]
DEBIAN = Spec(memory_mib=1024, duration=300)


@pytest.fixture(autouse=True)
def no_token_is_left():
    yield
    assert not [token for token in sublet("token", "list") if token["name"].startswith("dask-")]


def is_renewed(lease):
    return any("lease_topped_up" in logged["event"] for logged in sublet("lease", "show", lease)["events"])


def test_dask_computes_on_two_workers_replaces_a_lost_one_and_adapts_to_zero(node):
    def listeners():
        import psutil

        return {it.laddr.ip for it in psutil.Process().net_connections() if it.status == "LISTEN"}

    with (
        SubletCluster(spec=DEBIAN, budget=20, wheels=WHEELS, packages=["idna"], start_timeout=PATIENCE) as cluster,
        cluster.get_client() as client,
    ):
        cluster.scale(2)
        cluster.wait_for_workers(2, PATIENCE)
        leases = {name: worker.lease for name, worker in cluster.workers.items()}
        assert set(leases.values()) == open_bids()
        first, second = leases

        # Random bytes cannot be computed again, so equal digests prove a transfer.
        for source, destination in ((first, second), (second, first)):
            data = client.submit(os.urandom, 2 << 20, workers=[source], pure=False)
            digest = client.submit(lambda data: hashlib.sha256(data).digest(), data, workers=[destination])
            assert digest.result(PATIENCE) == hashlib.sha256(data.result(PATIENCE)).digest()
        assert all(client.run(lambda dask_worker: dask_worker.state.transfer_incoming_count_total).values())
        assert client.submit(sum, client.map(lambda n: n * n, range(100))).result(PATIENCE) == 328_350
        assert client.submit(lambda: __import__("idna").__version__).result(PATIENCE) == __import__("idna").__version__
        assert [listeners(), *client.run(listeners).values()] == [{"127.0.0.1"}] * 3
        del data, digest
        until(lambda: all(map(is_renewed, leases.values())))

        pid = client.submit(os.getpid, workers=[first]).result(PATIENCE)
        # The lease may end before ssh does, so its exit code says nothing.
        subprocess.run([os.environ["SUBLET_BIN"], "exec", leases[first], "--", "kill", "-KILL", str(pid)])
        assert end_reason(leases[first]) == "closed"
        until(lambda: open_bids() - set(leases.values()))
        assert client.submit(abs, -1).result(PATIENCE) == 1

        cluster.adapt(minimum=0, maximum=2, wait_count=1)
        until(lambda: not cluster.workers and not open_bids())
        assert end_reason(leases[second]) == "closed"


def test_dask_moves_results_to_a_successor_before_a_drained_worker_goes(node, home):
    with (
        SubletCluster(1, DEBIAN, budget=20, wheels=WHEELS, start_timeout=PATIENCE) as cluster,
        cluster.get_client() as client,
    ):
        cluster.wait_for_workers(1, PATIENCE)
        (old,) = open_bids()
        # Random bytes cannot be computed again.
        data = client.submit(os.urandom, 32, pure=False)
        before = data.result(PATIENCE)
        hosts = [home.with_name(name) for name in ("dora", "emil")]
        (host,) = [it for it in hosts if old in {lease["id"] for lease in sublet("--home", it, "lease", "list")}]
        # It fails while a machine is left.
        subprocess.run([os.environ["SUBLET_BIN"], "--home", host, "provider", "drain"])
        try:
            assert end_reason(old) == "closed"
        finally:
            sublet("--home", host, "provider", "resume")
        assert len(open_bids() - {old}) == 1
        assert client.submit(bytes, data).result(PATIENCE) == before


def test_dask_closes_a_cluster_whose_budget_pays_for_no_worker(node):
    with SubletCluster(spec=DEBIAN, budget=0.01, wheels=WHEELS) as cluster, cluster.get_client() as client:
        cluster.adapt()
        with pytest.raises(CancelledError):
            client.submit(abs, -1).result(PATIENCE)
        with pytest.raises(SubletError, match="of its budget left"):
            cluster.wait_for_workers(1, PATIENCE)
        until(lambda: cluster.status.name == "closed")
        assert cluster.error.code == "funds"


def test_dask_reports_a_failed_installation_and_closes_the_lease(node):
    async def start(agent):
        setup = "echo no such compiler; false"
        async with SubletCluster(1, TINY, budget=3, node=agent, wheels=WHEELS, setup=setup, asynchronous=True) as it:
            await it.wait_for_workers(1, PATIENCE)

    with Node(token=new_token("agent", "--budget", "3")) as agent:
        with pytest.raises(SubletError, match="more than the budget"):
            SubletCluster(1, TINY, budget=2, node=agent, wheels=WHEELS)
        with pytest.raises(SubletError, match="no such compiler"):
            asyncio.run(start(agent))


def test_dask_refuses_machines_that_nobody_sells(node):
    with pytest.raises(SubletError, match="net=internet"):
        SubletCluster(1, DEBIAN, budget=5)
    with pytest.raises(SubletError, match="no free offer"):
        SubletCluster(1, replace(DEBIAN, providers=["0x" + "1" * 40]), budget=5, wheels=WHEELS)


def test_dask_closes_a_forgotten_cluster_at_exit(node):
    program = f"""
from sublet_client import Spec
from sublet_client.dask import SubletCluster
cluster = SubletCluster(1, Spec("tiny"), budget=5, wheels={WHEELS!r}, setup="sleep 9999")
input()
"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as python:
        until(open_bids)
        python.communicate(b"\n")
    assert python.returncode == 0
