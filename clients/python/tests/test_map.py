import pytest
from devnet import TINY, open_bids, sublet, until
from sublet_client import JobError


def test_map_returns_results_in_the_order_of_its_items(node, tmp_path):
    text = tmp_path / "text"
    text.write_text("abcdefghijkl")
    items = [(text, size) for size in range(1, 13)]
    tasks = node.map(["head", "-c", "{1}", "{in}"], items, TINY, budget=5, out=tmp_path / "out", machines=2)
    assert [task.outputs[0].read_text() for task in tasks] == ["abcdefghijkl"[:size] for _, size in items]


def test_map_reports_a_failed_task_and_keeps_the_other_results(node, tmp_path):
    with pytest.raises(ValueError, match="budget"):
        node.map(["true"], [1], TINY, budget=None, out=tmp_path)
    with pytest.raises(JobError, match="task 1") as error:
        node.map(["expr", "6", "/", "{1}"], [2, 0], TINY, budget=5, out=tmp_path, retries=0)
    done, failed = error.value.tasks
    assert (done.outputs[0].read_text(), failed.state) == ("3\n", "failed")


def test_ctrl_c_cancels_the_job_of_a_map(node, tmp_path):
    def interrupt(request):
        if request.method == "GET" and request.url.path.startswith("/v1/jobs/") and open_bids():
            raise KeyboardInterrupt

    node.api.get_httpx_client().event_hooks["request"].append(interrupt)
    with pytest.raises(KeyboardInterrupt):
        node.map(["sleep", "{1}"], [9999], TINY, budget=5, out=tmp_path)
    until(lambda: sublet("job", "list")[0]["state"] == "cancelled")
