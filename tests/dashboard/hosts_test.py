#!/usr/bin/env python3
"""The hosts of a shared store in the dashboard. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, listen_on_port, main, require, require_in, submit  # noqa: E402
from postgres import Cluster, host_states  # noqa: E402

from browser import Browser, Page, at, confirm, require_calm  # noqa: E402


# The request for one host waits until that host has ended, although the list still had it.
DELAY_HOST_DETAILS = """{
  const send = fetch;
  window.fetch = async (address, options) => {
    while (/^.v1.hosts.[0-9]+$/.test(address) && (await send(address, options)).ok) {
      window.isDelayed = true;
      await new Promise((wake) => setTimeout(wake, 50));
    }
    return send(address, options);
  };
}"""


@case("N9 N15: hosts are shown and drained and buried in both languages")
def _(daemon):
    results = daemon.build / "results" / "dashboard"
    with Cluster(daemon) as cluster, Browser() as browser:
        one, two = cluster.add(), cluster.add()
        listen_on_port(one)
        two.start()
        page = Page(browser)
        page.open(at(one, "/"))
        page.click("nav a", "Hosts")
        page.wait_for_text("#hosts", "host1 (this host)")
        page.click("#hosts button", "Drain")
        page.wait_for_text("dialog .typed", "stepctl host drain host1")
        confirm(page, reason="maintenance")
        page.wait_for_text("#hosts", "drained")
        job = submit(one, ("demo.sleep", {"milliseconds": 600_000}))
        page.visit(f"/jobs/{job}")
        page.wait_for_text("#holder", "Held by host host2")

        two.kill()
        page.click("#holder a", "host2")
        page.wait_for_text("#types", "demo.sleep")
        page.wait_for_text("h1", "silent for")
        for language, dark, width in (("en-US", False, 1280), ("zh-CN", True, 360)):
            other = Page(browser, width, dark, language)
            other.open(at(one, "/hosts"))
            other.wait_for_text("#hosts", "host2")
            epoch = one.get("/v1/hosts/host2")["epoch"]
            for name, path, part in (("hosts", "/hosts", ".row"), ("silent", "/", "#needs li"),
                                     ("host", f"/hosts?epoch={epoch}", "#types"),
                                     ("held", f"/jobs/{job}", "#holder")):
                other.visit(path)
                other.wait(f"document.querySelector('{part}')")
                look = f"{name}-{language[:2]}-{width}"
                other.picture(results / f"{look}.png")
                wide = other.value("document.documentElement.scrollWidth")
                require(wide <= width, f"{look} is {wide} pixels wide")
            require_calm(other)
            why = other.text("#why")
            other.close()
        require_in(["宿主已失联", "持有宿主"], why)

        require_calm(page)
        page.value(DELAY_HOST_DETAILS)
        page.wait("window.isDelayed")
        page.click("#verbs button", "Bury")
        confirm(page)
        page.click("#hosts button", "Resume")
        confirm(page)
        require(host_states(one) == {"host1": "active"}, host_states(one))
        page.log_in_as(one.stepctl("token", "add", "ann", "--role", "operate").stdout)
        page.wait("document.querySelectorAll('#hosts button:disabled').length === 1")
        troubles = [each for each in page.troubles() if f"/v1/hosts/{epoch}" not in str(each)]
        require(troubles == [], f"the console shows {troubles}")


if __name__ == "__main__":
    sys.exit(main())
