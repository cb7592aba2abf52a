// Run by test_1_sdks.py, which sets the variables.
import assert from "node:assert/strict";
import { after, test } from "node:test";

import { Sandbox } from "@e2b/code-interpreter";

const box = await Sandbox.create({ timeoutMs: 600_000, metadata: { from: "a b&c" } });
after(() => box.kill());

test("commands stream, fail and take input", async () => {
  assert.equal((await box.commands.run("echo $A", { envs: { A: "ä" } })).stdout, "ä\n");
  await assert.rejects(box.commands.run("exit 7"), { exitCode: 7 });
  const head = await box.commands.run("head -n 1", { background: true, stdin: true });
  await box.commands.sendStdin(head.pid, "in\n");
  assert.equal((await head.wait()).stdout, "in\n");
});

test("a terminal has its size", async () => {
  let shown = "";
  const terminal = await box.pty.create({ rows: 31, cols: 91, onData: (data) => (shown += Buffer.from(data)) });
  await box.pty.sendInput(terminal.pid, Buffer.from("stty size; exit\n"));
  await terminal.wait();
  assert.match(shown, /31 91/);
});

test("files are written, read and watched", async () => {
  const { promise, resolve } = Promise.withResolvers();
  const watch = await box.files.watchDir("/tmp", resolve);
  await box.files.write("/tmp/ä b", "text");
  assert.equal((await promise).name, "ä b");
  await watch.stop();
  assert.equal(await box.files.read("/tmp/ä b"), "text");
});

test("cells keep their state", async () => {
  await box.runCode("x = 21");
  assert.equal((await box.runCode("x * 2")).text, "42");
});

test("it is listed, paused and resumed", async () => {
  const found = await Sandbox.list({ query: { metadata: { from: "a b&c" } } }).nextItems();
  assert.equal(found[0].sandboxId, box.sandboxId);
  await box.pause();
  assert.equal(await box.isRunning(), false);
  const again = await Sandbox.connect(box.sandboxId);
  assert.equal(await again.files.read("/tmp/ä b"), "text");
});
