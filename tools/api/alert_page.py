"""Writes the reference of the alerts from their rules for Prometheus."""

import json
import re
from pathlib import Path

from .reference_pages import grid, page

TREE = Path(__file__).resolve().parents[2]
RULES = "host/features/monitoring/alerts.yml"


def alert_row(rule: str) -> list[str]:
    name = rule.partition("\n")[0]
    fields = dict(re.findall(r"\b(for|severity|description|manual): (\".*\"|\w+)", rule))
    if "description" not in fields:
        raise SystemExit(f"{RULES}: {name} needs a description, with its condition and remedy")
    meaning = json.loads(fields["description"])
    if "manual" in fields:
        meaning += f" See the [manual](../{json.loads(fields['manual']).removeprefix('docs/')})."
    return [f"`{name}`", fields["severity"], fields.get("for", "0m"), meaning]


def alerts_page() -> str:
    text = re.sub(r"(?m)^ *(#|summary:).*", "", (TREE / RULES).read_text("utf-8"))
    rows = sorted(map(alert_row, text.split("- alert: ")[1:]), key=lambda row: row[1])
    return page("Alerts", [
        "An alert fires once its condition has held for the time under *for*. "
        f"[`alerts.yml`](../../{RULES}) has the expressions, and "
        "[Monitoring](../operating/monitoring.md) sets up Prometheus.",
        grid(("alert", "severity", "for", "condition and remedy"), rows)])
