import json
import math
import os
import signal
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import openai
import pytest
from fake_hub import SHA256, TOKEN

from market import ENGINE, FILE, client, containers, direct, is_market_free, run, story, sublet, until

CAPITAL = [{"role": "user", "content": "What is the capital of France?"}]


def ask(variables):
    answer = client(variables).chat.completions.create(
        model=variables["OPENAI_MODEL"], messages=CAPITAL, max_tokens=12, temperature=0
    )
    return answer.choices[0].message.content


class TestBeforeRenting:
    def test_what_cannot_be_served_is_refused_before_any_bid(self, hub, tmp_path):
        page = tmp_path / "page.gguf"
        page.write_text("<!doctype html>")
        cut = tmp_path / "cut.gguf"
        cut.write_bytes(Path(FILE).read_bytes()[:-100])
        bids = sublet("bid", "list")
        for arguments, said in [
            (["hf.co/test/gated"], "set HF_TOKEN"),
            (["hf.co/test/missing"], "check the name"),
            (["hf.co/test/open:Q4_K_M"], "one of Q8_0"),
            (["hf.co/test/huge"], "no machine on offer holds"),
            (["hf.co/test/open", "--context-length=9000"], "from 16 to 8192"),
            (["hf.co/test/open", "--memory=256MiB"], "the model needs"),
            (["hf.co/test/open", "--gpu-memory=24GiB"], "GPU"),
            ([tmp_path / "none.gguf"], "there is no file"),
            (["test/open"], "write hf.co/OWNER/REPO"),
            ([page], "no whole GGUF file"),
            ([cut], "no whole GGUF file"),
        ]:
            done = run("model", "serve", "--yes", *arguments, **hub.variables)
            assert done.returncode != 0 and said in done.stderr, (arguments, done.stderr)
        assert (sublet("bid", "list"), sublet("model", "ls")) == (bids, [])

    def test_the_quote_names_a_changed_name_and_a_budget_that_ends_before_the_day(self):
        said = run("model", "serve", FILE, "--name=Qwen2.5", "--daily-budget=18", *ENGINE).stderr
        assert "it is called qwen25-" in said and "pays for about 5h a day" in said, said

    def test_real_safetensors_are_sized_for_a_gpu(self):
        done = run("model", "serve", "--yes", "hf.co/HuggingFaceTB/SmolLM2-135M-Instruct")
        assert "(259." in done.stderr and "with 1 GPU(s) of 2GiB" in done.stderr, done.stderr


class TestALocalFile:
    @pytest.fixture(scope="class")
    @classmethod
    def served(cls):
        return sublet("model", "serve", FILE, "--yes", "--max=1", "--daily-budget=50", *ENGINE)

    def test_the_sdk_lists_the_model_and_chats(self, served):
        assert [it.id for it in client(served).models.list()] == ["smollm2-135m"] == [served["OPENAI_MODEL"]]
        assert "Paris" in ask(served)

    def test_a_stream_has_the_tokens_of_the_whole_answer(self, served):
        parts = [it.choices[0].delta.content or "" for it in story(client(served), 24, stream=True)]
        assert len(parts) > 20
        assert "".join(parts) == story(client(served), 24).choices[0].message.content

    def test_embeddings_put_similar_texts_together(self, served):
        texts = ["The cat sleeps on the sofa.", "A cat is asleep on the couch.", "SELECT id FROM users;"]
        cat, same, other = (it.embedding for it in client(served).embeddings.create(model="any", input=texts).data)
        assert len(cat) == 576 and math.dist(cat, same) < math.dist(cat, other)

    @pytest.mark.parametrize("stream", [True, False], ids=["streaming", "waiting"])
    def test_a_client_that_leaves_stops_its_generation(self, served, stream):
        engine = direct(containers()[0])

        def slots():
            return engine.get(str(engine.base_url).replace("/v1/", "/slots"), cast_to=object)

        if stream:
            with story(client(served), 900, stream=True) as answer:
                next(answer)
                assert any(it["is_processing"] for it in slots())
        else:
            with pytest.raises(openai.APITimeoutError):
                story(client(served), 900, timeout=1)
        # llama.cpp looks at a waiting client's socket only after a second without results, and /slots makes one.
        until(lambda: not any(it["is_processing"] for it in slots()), pause=3)
        last = max(slots(), key=lambda it: it.get("id_task", -1))
        assert 0 < last["next_token"][0]["n_decoded"] < 450

    @pytest.mark.usefixtures("served")
    def test_show_has_the_speed_and_the_cost_of_a_million_tokens(self):
        model = sublet("model", "show", "smollm2-135m")["model"]
        (speed,) = model["speeds"]
        (rate,) = {int(it["rate"]) for it in sublet("lease", "list") if it["state"] == "active"}
        assert int(speed["cost_per_million"]) == pytest.approx(rate * 1e6 / speed["tokens_per_second"])
        assert model["sha256"] == SHA256
        assert "tokens a second at" in run("model", "show", "smollm2-135m").stdout
        assert "listening on" in run("model", "logs", "smollm2-135m").stdout

    @pytest.mark.usefixtures("served")
    def test_the_consoles_chat_goes_through_the_node(self):
        home = Path(os.environ["SUBLET_HOME"])
        address = (home / "api.address").read_text().strip().removeprefix("http://")
        headers = {
            "authorization": f"Bearer {(home / 'api.token').read_text().strip()}",
            "content-type": "application/json",
        }
        body = json.dumps({"messages": CAPITAL}).encode()
        request = urllib.request.Request(f"http://{address}/v1/functions/smollm2-135m/chat", body, headers)
        with urllib.request.urlopen(request) as answer:
            message = json.load(answer)
        assert message["role"] == "assistant" and message["content"]

    def test_a_new_key_ends_the_old_one_and_no_machine_knows_either(self, served):
        new = sublet("model", "env", "smollm2-135m", "--new-key")
        with pytest.raises(openai.AuthenticationError, match="sublet model env"):
            ask(served)
        assert "Paris" in ask(new)
        assert direct(containers()[0]).api_key not in (served["OPENAI_API_KEY"], new["OPENAI_API_KEY"])


class TestTheHub:
    def test_only_the_key_starts_a_machine_which_downloads_gated_weights_and_ends_when_idle(self, hub):
        options = ["--yes", "--min=0", "--idle=10s", *ENGINE]
        served = sublet("model", "serve", "hf.co/test/gated:q8_0", *options, **hub.variables | {"HF_TOKEN": TOKEN})
        for _ in range(20):
            with pytest.raises(openai.AuthenticationError):
                ask(served | {"OPENAI_API_KEY": "sk-guessed"})
        shown = sublet("model", "show", "gated")
        assert (shown["machines"], shown["spent"], shown["waiting"]) == (0, "0", 0)
        assert "Paris" in ask(served)
        assert hub.agents == ["sublet", "curl"]
        until(lambda: sublet("model", "show", "gated")["machines"] == 0)
        assert sublet("model", "show", "gated")["invocations"]["count"] == 1

    def test_weights_that_differ_from_their_hash_are_never_served(self, hub):
        sent = run("model", "serve", "hf.co/test/changed", "--yes", "--send-weights", *ENGINE, **hub.variables)
        assert "differs from the hash" in sent.stderr and "changed" not in run("model", "ls").stdout
        downloaded = run("model", "serve", "hf.co/test/changed", "--yes", *ENGINE, **hub.variables)
        assert downloaded.returncode != 0 and "differ from those that were pinned" in downloaded.stderr


class TestBatches:
    def test_a_file_of_prompts_is_answered_in_order_by_two_machines(self, tmp_path):
        prompts = tmp_path / "my prompts.jsonl"
        countries = {"France": "Paris", "Italy": "Rome", "Japan": "Tokyo", "Germany": "Berlin"}
        bodies = {
            name: {"messages": [{"role": "user", "content": f"What is the capital of {name}?"}]} for name in countries
        } | {'a "wrong"\t$(one)': {"messages": 1}}
        limits = {"max_tokens": 12, "temperature": 0}
        prompts.write_text(
            "".join(json.dumps({"custom_id": id_, "body": it | limits}) + "\n" for id_, it in bodies.items())
        )
        options = ["--name=two", "--yes", "--budget=5", "--machines=2", "--out", tmp_path / "out", *ENGINE]
        done = run("model", "batch", FILE, prompts, *options)
        assert done.returncode == 0, done.stderr + run("job", "logs", "two").stdout
        results = [json.loads(line) for path in sorted(tmp_path.glob("out/*.jsonl")) for line in path.open()]
        assert [it["custom_id"] for it in results] == list(bodies)
        for result, capital in zip(results, countries.values(), strict=False):
            assert capital in result["response"]["body"]["choices"][0]["message"]["content"]
        assert results[-1]["response"]["status_code"] >= 400
        assert sorted(it.name for it in tmp_path.iterdir()) == ["my prompts.jsonl", "out"]

    def test_a_batchs_machine_downloads_the_weights(self, hub, tmp_path):
        until(is_market_free)
        (tmp_path / "prompts.txt").write_text("What is the capital of France?\n")
        options = ["--yes", "--budget=5", "--out", tmp_path / "out", *ENGINE, "--", "--n-predict", "12", "--temp", "0"]
        sublet("model", "batch", "hf.co/test/open", tmp_path / "prompts.txt", *options, **hub.variables)
        assert "Paris" in (tmp_path / "out/00001.jsonl").read_text()
        assert hub.agents == ["sublet", "curl"]


class TestFailures:
    """The last, because a provider stays dead."""

    def test_killing_one_of_two_providers_fails_only_the_requests_in_it(self):
        served = sublet("model", "serve", FILE, "--name=pair", "--yes", "--min=2", "--max=2", *ENGINE)
        until(lambda: sublet("model", "show", "pair")["ready"] == 2)
        # The gateway gives each to the machine with the fewest.
        streams = [story(client(served), 200, stream=True) for _ in range(2)]
        for stream in streams:
            next(stream)
        os.kill(int(os.environ["PROVIDER_PID"]), signal.SIGKILL)

        def is_whole(stream):
            try:
                return [it.choices[0].finish_reason for it in stream][-1] == "length"
            except Exception:  # The SDK passes its transport's errors on
                return False

        with ThreadPoolExecutor(8) as pool:
            running = [pool.submit(is_whole, stream) for stream in streams]
            assert all("Paris" in answer for answer in pool.map(ask, [served] * 12))
            assert sorted(it.result() for it in running) == [False, True]
