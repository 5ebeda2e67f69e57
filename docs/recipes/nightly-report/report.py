"""Writes the report for the period on standard input. A repeat replaces the same file."""

import json
import sys
from pathlib import Path

period = json.load(sys.stdin)
file = Path("reports") / f"{period['name']}.txt"
file.parent.mkdir(exist_ok=True)
file.write_text(f"sales from {period['from']} to {period['to']}\n", encoding="utf-8")
print(file)
