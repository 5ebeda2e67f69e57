#!/usr/bin/env python3
"""The chat recipe in a real browser, and the guide to instances."""

import contextlib
import re
import signal
import sys
import textwrap
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "dashboard"))
from browser import Browser, Page  # noqa: E402
from case import case, main, require, require_in, wait_for  # noqa: E402
from examples import TREE, blocks_of, shell, start_shell, with_openai, worker  # noqa: E402
from recipe import Recipe  # noqa: E402

RECORD_TEXTS = """(line) => {
  line.seen = [];
  new MutationObserver(() => line.seen.push(line.textContent)).observe(line, {childList: true});
}"""


@contextlib.contextmanager
def running(daemon, command, log):
    with (daemon.place / log).open("ab") as output, \
            start_shell(daemon, f"exec {command}", output) as process:
        try:
            yield process
        finally:
            process.terminate()
            process.wait(60)


def port_in(log):
    return wait_for("the server listens",
                    lambda: re.search(r"listening on port (\d+)\n", log.read_text("utf-8")))[1]


@case("I1: the chat survives a reload, a deploy and a restart in mid-answer", ("http", "wait"),
      'stop_grace = "1s"\n')
def _(daemon):
    def start_worker():
        known = {each["name"] for each in daemon.get("/v1/workers")["workers"]}
        process = stack.enter_context(running(daemon, command, "worker.log"))
        wait_for("the worker is connected", lambda: any(
            each["name"] not in known for each in daemon.get("/v1/workers")["workers"]))
        return process

    def say(text):
        page.write("input", text)
        page.click("form button")

    @contextlib.contextmanager
    def in_mid_answer(text, line):
        """The model holds its answer after its first words, and ends it after this block."""
        (daemon.place / "hold").touch()
        say(text)
        page.wait_for_text(f"#line-{line}", f"You wrote: {text}.")
        yield
        page.wait_for_text(f"#line-{line}", f"You wrote: {text}.")
        page.value(f"({RECORD_TEXTS})(document.querySelector('#line-{line}'))")
        (daemon.place / "hold").unlink()
        page.wait(f"document.querySelector('#line-{line}.assistant')")
        whole = f"You wrote: {text}. Is there anything else I can do?"
        seen = page.value(f"document.querySelector('#line-{line}').seen")
        require(seen[-1] == whole and all(map(whole.startswith, seen)), seen)
        require(any("else" in each and each != whole for each in seen), f"no stream: {seen}")

    recipe = Recipe(daemon, "agent-loop")
    with recipe.server(), contextlib.ExitStack() as stack:
        recipe.start_stepd(1, "--config stepd.toml")
        command = with_openai(recipe.block("Start", 2)[0],
                              f"http://127.0.0.1:{port_in(recipe.server_log)}")
        old_worker = start_worker()
        web = recipe.block("Start", 3)[0].rpartition("\n")[2].replace("8098", "0")
        stack.enter_context(running(daemon, web, "web.log"))
        page = Page(stack.enter_context(Browser()))
        page.open(f"http://127.0.0.1:{port_in(daemon.place / 'web.log')}/#my-chat")
        page.wait("document.querySelector('form')?.onsubmit")

        with in_mid_answer("<b>reload</b>", 2):
            page.value("window.old = true; location.reload()")
            page.wait("!window.old && document.querySelector('#line-2')")
            require(not page.value("document.querySelector('b')"), "a chunk is shown as HTML")
        with in_mid_answer("deploy", 4):
            recipe.edit("agent.py", "You help", "You assist")
            old_worker.terminate()
            start_worker()
        with in_mid_answer("restart", 6):
            daemon.signal(signal.SIGTERM)
            daemon.exit_code()
            daemon.start()

        say("mail me")
        page.wait("document.querySelector('.question.last button')")
        page.value("for (const n of [1, 2]) document.querySelector('.last button').click()")
        page.wait_for_text("#line-11.assistant", "The mail is sent")
        recipe.run("Chat")
        page.wait_for_text("#line-13.assistant", "Where is order 42?")
        page.picture(daemon.build / "pictures/chat.png")
        calls = re.findall(r"called /(\w+)", recipe.served())
        require(calls == [*["chat"] * 4, "mail", "chat", "chat"], f"calls were repeated: {calls}")
        require(not daemon.get("/v1/sagas/support.chat?correlation=my-chat")["letters"],
                "a double click has left an approval behind")
        job, = daemon.get("/v1/jobs?name=support.chat&child=false")["jobs"]
        require(not daemon.notices(job["id"]), "the job has a notice")


def save(daemon, **programs):
    for name, text in programs.items():
        (daemon.place / f"{name}.py").write_text(text, "utf-8")


@case("I1 I2 I5: the guide's event loops take sends and messages", ("wait",))
def _(daemon):
    quiz, client, expected, views, test, printed, subscribe = (
        block.text for block in blocks_of(TREE / "docs/guides/event-loops.md"))
    save(daemon, quiz=quiz, client=client, views=views, try_views=test)
    require(shell(daemon, "python3 try_views.py") == printed, "the kit records other sends")
    daemon.start()
    with worker(daemon, "python3 -m stepd worker quiz"):
        require(shell(daemon, "python3 client.py") == expected, "the client prints another reply")
        shell(daemon, subscribe)
        daemon.stepctl("message", "publish", "quiz.begun", "{}", "--correlation", "bob")
        daemon.stepctl("message", "publish", "quiz.hinted", '{"player": "bob"}')
        letters = daemon.get("/v1/sagas/quiz.round?correlation=bob")["letters"]
        require([letter["type"] for letter in letters] == ["quiz.begun", "quiz.hinted"], letters)


@case("I10 I12 I13: the guide's account takes requests, messages and a loop's balance", ("wait",))
def _(daemon):
    accounts, client, expected, send, carts, test, printed, subscribe, loop, move = (
        block.text for block in blocks_of(TREE / "docs/guides/instances.md"))
    save(daemon, accounts=accounts, client=client, carts=carts, try_it=test, wallets=loop)
    require(shell(daemon, "python3 try_it.py") == printed, "the kit gives other results")
    daemon.start()

    def balance():
        return daemon.get("/v1/sagas/shop.account?correlation=customer-7")["saved"]["balance"]

    def tell_wallet(key, data):
        return daemon.stepctl("instance", "send", "shop.wallet", "customer-7", key, "--data", data,
                              "--id", key)

    with worker(daemon, "python3 -m stepd worker carts"):
        require(shell(daemon, "python3 client.py") == expected, "the client prints another reply")
        require_in(["\n300\n", "customer-7"], shell(daemon, send))
        shell(daemon, subscribe)
        wait_for("the message tops the account up", lambda: balance() == 350)
    with worker(daemon, "python3 -m stepd worker wallets"):
        tell_wallet("top_up", '{"cents": 7}')
        daemon.stepctl("message", "reply", "top_up", "--wait", "20s")
    wait = '        event = await flow.event(["top_up", "buy"])\n'
    moving = wait.replace('"buy"', '"buy", "move"') + textwrap.indent(move, " " * 8)
    save(daemon, wallets=loop.replace(wait, moving))
    with worker(daemon, "python3 -m stepd worker wallets"):
        tell_wallet("move", "null")
        wait_for("the loop ends", lambda: daemon.get("/v1/jobs?name=shop.wallet&state=succeeded"
                                                     "&child=false")["jobs"])
    with worker(daemon, "python3 -m stepd worker carts"):
        wait_for("the account gets the loop's balance", lambda: balance() == 357)

    find, repair = (block.text for block in blocks_of(TREE / "docs/operating/instances.md"))
    require_in(["357", "customer-7"], shell(daemon, find))
    (daemon.place / "account.json").write_text('{"balance": 1}', "utf-8")
    shell(daemon, repair)
    require(not daemon.get("/v1/sagas?name=shop.account")["sagas"], "the state is not deleted")


if __name__ == "__main__":
    sys.exit(main())
