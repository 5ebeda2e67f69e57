"""A real browser as a test holds it: Debian's chromium, spoken to in its DevTools protocol through
a pair of pipes, without a port and without any other program."""

import base64
import json
import os
import shutil
import signal
import subprocess
import tempfile

from case import Skip, Trouble, require, wait_for

PROGRAMS = ("chromium-headless-shell", "chromium")
PATIENCE = 60  # seconds


class Browser:
    """Ends with its `with`; what it keeps on disk goes, too."""

    def __init__(self):
        program = next(filter(None, map(shutil.which, PROGRAMS)), None)
        if program is None:
            raise Skip("there is no chromium; tools/setup tests installs it")
        self._profile = tempfile.mkdtemp(prefix="stepd-browser-")
        ours, self._to = os.pipe()
        self._from, theirs = os.pipe()

        def begin():
            # Chromium reads from 3 and writes to 4. Neither end may be in the way of the other.
            high = [os.dup2(end, number) for end, number in ((ours, 20), (theirs, 21))]
            os.dup2(high[0], 3)
            os.dup2(high[1], 4)

        self._process = subprocess.Popen(
            [program, "--headless", "--disable-gpu", "--hide-scrollbars",
             "--disable-features=SpareRendererForSitePerProcess,BackForwardCache",
             "--disable-background-networking", *(["--no-sandbox"] if os.geteuid() == 0 else []),
             "--remote-debugging-pipe", f"--user-data-dir={self._profile}"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            close_fds=False, preexec_fn=begin, start_new_session=True)
        os.close(ours)
        os.close(theirs)
        self._unread = b""
        self._number = 0
        self.events = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        os.close(self._to)
        os.close(self._from)
        shutil.rmtree(self._profile, ignore_errors=True)

    def _next(self):
        while b"\0" not in self._unread:
            part = os.read(self._from, 1 << 16)
            if not part:
                raise AssertionError("the browser has ended by itself")
            self._unread += part
        message, self._unread = self._unread.split(b"\0", 1)
        return json.loads(message)

    def ask(self, method, session=None, **parameters):
        """The answer to one command; what happens meanwhile is kept in `events`."""
        self._number += 1
        command = {"id": self._number, "method": method, "params": parameters}
        if session:
            command["sessionId"] = session
        sent = json.dumps(command).encode() + b"\0"
        while sent:
            sent = sent[os.write(self._to, sent):]
        while True:
            answer = self._next()
            if answer.get("id") != self._number:
                self.events.append(answer)
            elif "error" in answer:
                raise AssertionError(f"{method}: {answer['error']}")
            else:
                return answer["result"]


class Page:
    """One tab of a browser."""

    def __init__(self, browser, width=1280, dark=False, language="en-US"):
        self._browser = browser
        target = browser.ask("Target.createTarget", url="about:blank")["targetId"]
        self._session = browser.ask("Target.attachToTarget", targetId=target,
                                    flatten=True)["sessionId"]
        for part in ("Page", "Runtime", "Log"):
            self._ask(f"{part}.enable")
        self._ask("Emulation.setDeviceMetricsOverride", width=width, height=800,
                  deviceScaleFactor=1, mobile=width < 600)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self._ask("Emulation.setEmulatedMedia", features=[scheme])
        self._ask("Emulation.setUserAgentOverride", userAgent="stepd-test", acceptLanguage=language)

    def _ask(self, method, **parameters):
        return self._browser.ask(method, self._session, **parameters)

    def trust_any_certificate(self):
        self._ask("Security.setIgnoreCertificateErrors", ignore=True)

    def open(self, address):
        self._ask("Page.navigate", url=address)

    def visit(self, path):
        """Changes the view of a dashboard that has logged in. This costs far less than `open`."""
        self.value(f"history.pushState(null, '', {json.dumps(path)});"
                   "dispatchEvent(new PopStateEvent('popstate'))")
        self.wait("!document.querySelector('dialog')")

    def live_on_day_after(self, instant):
        """From the next address on, its clock runs from noon of the day after this UTC time."""
        self._ask("Emulation.setTimezoneOverride", timezoneId="UTC")
        self._ask("Page.addScriptToEvaluateOnNewDocument", source=f"""{{
          const Real = Date;
          const ahead = Real.parse("{instant[:10]}T12:00:00Z") + 86400000 - Real.now();
          globalThis.Date = class extends Real {{
            constructor(...given) {{ super(...(given.length ? given : [Date.now()])); }}
            static now() {{ return Real.now() + ahead; }}
          }};
        }}""")

    def close(self):
        self._ask("Page.close")

    def value(self, expression):
        """What a JavaScript expression comes to in the page."""
        answer = self._ask("Runtime.evaluate", expression=expression, returnByValue=True,
                           awaitPromise=True)
        if "exceptionDetails" in answer:
            raise AssertionError(f"{expression}: {answer['exceptionDetails']}")
        return answer["result"].get("value")

    def wait(self, expression):
        """Looks until it is true."""
        def holds():
            try:
                return self.value(f"Boolean({expression})")
            except AssertionError as error:
                if "target navigated" not in str(error):
                    raise
                return False

        try:
            wait_for(f"in the page: {expression}", holds, PATIENCE)
        except Trouble as trouble:
            seen = self.value("location.pathname + '\\n' + document.body.innerText.slice(0, 2000)")
            raise type(trouble)(f"{trouble}; it shows {seen}") from None

    def text(self, selector):
        return self.value(f"document.querySelector({json.dumps(selector)})?.textContent ?? ''")

    def wait_for_text(self, selector, part):
        self.wait(f"document.querySelector({json.dumps(selector)})?.textContent"
                  f".includes({json.dumps(part)})")

    def wait_for_rows(self, selector, count):
        self.wait(f"document.querySelectorAll({json.dumps(selector + ' .row')}).length === {count}")

    def click(self, selector, text=""):
        """The first such element that says exactly the text, once it is there and can be used."""
        self.wait(f"""(() => {{
          const found = [...document.querySelectorAll({json.dumps(selector)})].find((each) =>
            !each.disabled && (!{json.dumps(text)} || each.textContent === {json.dumps(text)}));
          if (found?.click) found.click();
          else found?.dispatchEvent(new MouseEvent("click", {{bubbles: true, cancelable: true}}));
          return Boolean(found);
        }})()""")

    def write(self, selector, text):
        """Into a field, as if it were typed."""
        self.wait(f"""(() => {{
          const field = document.querySelector({json.dumps(selector)});
          if (field) field.value = {json.dumps(text)};
          field?.dispatchEvent(new Event("input", {{bubbles: true}}));
          return Boolean(field);
        }})()""")

    def press(self, key):
        for kind in ("keyDown", "keyUp"):
            own = {"text": "\r"} if key == "Enter" else {"text": key} if len(key) == 1 else {}
            codes = {"windowsVirtualKeyCode": 13} if key == "Enter" else {}
            self._ask("Input.dispatchKeyEvent", type=kind, key=key, **own, **codes)

    def tab_to(self, selector, text=""):
        """Presses Tab until such an element, whose text begins with this one, has the focus."""
        fits = f"""(each) => each.matches({json.dumps(selector)}) && !each.disabled &&
          each.textContent.startsWith({json.dumps(text)})"""
        self.wait(f"[...document.querySelectorAll('body *')].some({fits})")
        for _ in range(150):
            if self.value(f"({fits})(document.activeElement)"):
                return
            self.press("Tab")
        raise AssertionError(f"the keyboard does not reach {selector} {text}")

    def type(self, text):
        for key in text:
            self.press(key)

    def lose_next_answer(self):
        """The daemon gets the next change, and the page gets a network error."""
        self.value("""{
          const real = fetch;
          globalThis.fetch = async (path, options) => {
            const answer = await real(path, options);
            if (!options.method) return answer;
            globalThis.fetch = real;
            throw new TypeError("Failed to fetch");
          };
        }""")

    def picture(self, file):
        size = self._ask("Page.getLayoutMetrics")["cssContentSize"]
        area = {"x": 0, "y": 0, "width": size["width"], "height": min(size["height"], 2000),
                "scale": 1}
        answer = self._ask("Page.captureScreenshot", captureBeyondViewport=True, clip=area,
                           optimizeForSpeed=True)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(base64.b64decode(answer["data"]))

    def log_in_as(self, token):
        """Logs out and in again. The daemon may refuse a refresh that overlaps with the logout, so
        the console's reports of status 401 until the new session has begun are dropped."""
        events = self._browser.events
        earlier = len(events)
        self.click("#leave")
        self.write("#token input", token)
        self.click("#token button")
        self.wait("!document.querySelector('#token')")
        events[earlier:] = [it for it in events[earlier:] if "401 (Unauthorized)" not in str(it)]

    def troubles(self):
        """Errors, refusals of the content policy and exceptions that the console has shown."""
        self.value("0")  # what was told before has arrived then
        return [event["params"] for event in self._browser.events
                if event.get("sessionId") == self._session
                and (event["method"] in ("Runtime.exceptionThrown", "Log.entryAdded")
                     or (event["method"] == "Runtime.consoleAPICalled"
                         and event["params"]["type"] in ("error", "warning", "assert")))]


def at(daemon, path):
    """An address of this page that logs in, as `stepctl dashboard` prints one."""
    return daemon.stepctl("dashboard").stdout.strip().replace("/#", f"{path}#")


def require_calm(page):
    require(page.troubles() == [], f"the console shows {page.troubles()}")


def look_at_all(browser, daemon, views):
    """Saves pictures of each {name: (path, selector)} in English on a light desktop and in Chinese
    on a dark phone. The browser has logged in already."""
    origin = at(daemon, "").split("#")[0]
    for language, dark, width in (("en-US", False, 1280), ("zh-CN", True, 360)):
        page = Page(browser, width, dark, language)
        page.open(origin + "/workflows")
        page.wait("document.querySelector('main h1')")
        for name, (path, part) in views.items():
            page.visit(path)
            page.wait(f"document.querySelector({json.dumps('main ' + part)})")
            look = f"{name}-{language[:2]}-{width}"
            page.picture(daemon.build / "results" / "dashboard" / f"{look}.png")
            wide = page.value("document.documentElement.scrollWidth")
            require(wide <= width, f"{look} is {wide} pixels wide")
            require(page.value("document.querySelectorAll('main img').length") == 0,
                    f"{look} has made elements of text")
        require_calm(page)
        page.close()


def search_jobs(page, terms):
    """Enters terms in the search field of the job list, and waits until the address has changed."""
    page.wait("document.querySelector('#job-search')")
    address = page.value("location.href")
    page.press("/")
    page.write("#job-search:focus", terms)
    page.press("Enter")
    page.wait(f"location.href !== {json.dumps(address)}")


def choose_action(page, verb):
    """Chooses an action from the menu above the job list."""
    page.click(".toolbar summary")
    page.click(f".toolbar .menu[open] [data-id={verb}]")


def confirm(page, **fields):
    """Fills in what a verb asks for and confirms it, more than once."""
    page.wait("document.querySelector('dialog')")
    for name, text in fields.items():
        page.write(f"dialog #field-{name}", text)
    page.value("""(() => {
      const button = document.querySelector("dialog .confirm");
      for (let click = 0; click < 3; click += 1) button.click();
    })()""")
    page.wait("!document.querySelector('dialog')")
