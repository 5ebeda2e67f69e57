"""Writes a program as a workflow, in the JSON that stepctl makes of YAML."""

TIMED_OUT = {"winner": "timeout"}


class Writer:
    """`setting` is what the functions get too. `suffix` names the iterations around a node."""

    def __init__(self, setting):
        self._setting = setting

    def steps(self, body, suffix=""):
        steps = []
        for node in body:
            name = node["name"]
            steps.append({"id": name, **getattr(self, f"_{node['do']}")(node, suffix)})
            if node["do"] == "choice":
                steps.append({"id": f"report_{name}", **self._request(
                    "POST", f"report/{name}{suffix}", json={"$ref": f"/steps/{name}/output"})})
        return steps

    def _request(self, method, path, **args):
        url = {"$text": f"{self._setting['url']}/{path}"}
        return {"step": "http.request", "args": {"method": method, "url": url, **args}}

    def _duration(self, node):
        return f"{round(node['periods'] * self._setting['period_ms'])}ms"

    def _book(self, node, suffix):
        path = f"{node['do']}/{node['name']}{suffix}"
        gone = {"codes": ["http_404"], "in_doubt": True, "output": "nothing was booked"}
        return {**self._request("POST", path),
                "compensate": {**self._request("DELETE", path), "catch": gone}}

    _slow_book = _cancel = _book

    def _siblings(self, node, suffix):
        return {"steps": [{"id": "slow", **self._book(node, suffix)},
                          {"id": "refused", "after": [], **self._request("GET", "refuse")}]}

    def _fail(self, _node, _suffix):
        return {"fail": {"code": "gave_up"}}

    def _scope(self, node, suffix):
        return {"steps": self.steps(node["body"], suffix),
                "catch": {"codes": ["gave_up", "http_409"], "output": "caught"}}

    def _loop(self, node, suffix):
        name, times = node["name"], node["times"]
        if node["form"] == "until":
            # The index goes through a step, because an inner body may have its own.
            body = self.steps(node["body"], f"{suffix}-${{steps.at_{name}.output}}")
            return {"until": f"output == {times - 1}", "times_max": times,
                    "steps": [{"id": f"at_{name}", "output": {"$ref": "/index"}}, *body],
                    "output": {"$ref": "/index"}}
        return {"for_each": list(range(times)), "as": name,
                "parallel": times if node["form"] == "parallel" else 1,
                "steps": self.steps(node["body"], f"{suffix}-${{{name}}}")}

    def _event(self, node, _suffix):
        return {"step": "wait.event", "args": {"key": f"{self._setting['prefix']}/{node['key']}"}}

    def _instant(self, node, _suffix):
        return {"step": "wait.until", "args": {"time": self._setting["instants"][node["number"]]}}

    def _sleep(self, node, _suffix):
        return {"step": "wait.sleep", "args": {"time": self._duration(node)}}

    def _booked_wait(self, node, suffix):
        return {"steps": self.steps([node["booking"], node["wait"]], suffix)}

    def _nested(self, node, suffix):
        return {"race": self.steps(node["racers"], suffix)}

    def _choice(self, node, suffix):
        racers = self.steps(node["racers"], suffix)
        if not node["periods"]:
            return {"race": racers}
        timeout = {"timeout": self._duration(node)}
        caught = {"catch": {"codes": ["timed_out"], "output": TIMED_OUT}}
        if node["form"] == "race":
            return {"race": racers, **timeout, **caught}
        only, = racers
        caught["output"] = {"winner": only["id"], "output": {"$ref": "/output"}}
        if node["form"] == "wait":
            return {"step": only["step"], "args": only["args"] | timeout, **caught}
        return {"steps": only.get("steps", racers), **timeout, **caught}
