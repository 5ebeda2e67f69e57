"""Hides what differs between two runs of one build, and nothing that the filled store has fixed."""

import re
from datetime import UTC, datetime

ID = re.compile(r"\b(?:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\b"
                r"|(?<![0-9a-f.-])(?:[0-9a-f]{64}|[0-9a-f]{48})(?![0-9a-f])")
TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?")
SPAN = r"\d+(?:\.\d+)? ?(?:us|µs|ms|s|m|h|d)\b(?: \d+[smh]\b)?"
NUMBER = r"-?\d[\d.e+-]*"


def field(names):
    """Matches the numbers of these JSON fields."""
    return rf'("(?:{names})": ?){NUMBER}'


#: Each rule has a pattern of the questions that it applies to, a pattern and its replacement.
RULES = (
    ("", r"(127\.0\.0\.1:)[1-9]\d+", r"\1<port>"),
    ("", field("pid|took_us|cpu_us|cpu_unknown"), r"\1<number>"),
    # A process has no figure for its memory until the daemon has measured it.
    ("", r'("memory_bytes": ?)(?:null|\d+)', r"\1<number>"),
    (" top ", r"  (?:-|[\d.]+ [KMG]iB)$", "  <size>"),
    # stepctl knows the daemon's time in whole seconds, so a call that just began may seem due.
    ("job list", r" +\(due now\)$", ""),
    ("token", r"(?<=stepd_)[0-9a-f]{12}", "<id>"),
    ("token add|POST /v1/tokens|audit", r'("id": ?"|"object":"|token )[0-9a-f]{12}\b', r"\1<id>"),
    ("^commands", rf"{SPAN} ago|(?<=\()now(?=\))|(?<=  )now\b|(?<=from )now\b", "<age>"),
    ("^commands", rf"\bin {SPAN}", "in <span>"),
    ("doctor", r"\d+ (MB|us)\b", r"<number> \1"),
    ("status", r'(\d+(?:\.\d+)? [KMG]iB)', "<size>"),
    ("status", r"\d+ jobs in memory", "<number> jobs in memory"),
    ("status|backup", field("bytes|jobs_in_memory"), r"\1<number>"),
    (" top ", field("seconds"), r"\1<number>"),
    (" top ", rf"the last {SPAN}", "the last <span>"),
    ("job debug", rf"(?<= in ){SPAN}", "<span>"),
    (":usage", r'(\{"below_us":\d+,"calls":\d+\},?)+', "<buckets>"),
    # The command-line library orders these flags by their addresses in memory.
    ("--help", r"(?<=Excludes:)( --[\w-]+)+",
     lambda flags: " ".join(["", *sorted(flags[0].split())])),
    ("/metrics", r"^(stepd_(?:process_|uptime|http_requests|http_connections\b|jobs_in_memory|"
     r"\w+_(?:seconds|bytes))\S*) \S+$",
     r"\1 <number>"),
)


class Masks:
    """Masks the answers about one filled store.

    An id stays if `store`, which is bytes, contains it. `jobs` has ids by name, and `literals` maps
    texts such as paths and versions to their replacements.
    """

    def __init__(self, store, jobs, literals):
        self._store = store
        self._names = {job: f"<{name}>" for name, job in jobs.items()}
        self._literals = sorted(literals.items(), key=lambda pair: -len(pair[0]))
        self._filled_at = datetime.now(UTC).replace(tzinfo=None)

    def apply(self, question, text):
        for literal, replacement in self._literals:
            text = text.replace(literal, replacement)
        text = TIME.sub(self._time, ID.sub(self._id, text))
        for questions, pattern, replacement in RULES:
            if re.search(questions, question):
                text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
        # The width of a table's column depends on the text that was masked in it.
        if re.search("<(age|span|size|number|port)>\\)?  ", text):
            text = re.sub("(?<=\\S)  +", "  ", text)
        return text

    def _id(self, match):
        found = match[0]
        if found not in self._names:
            forms = found.encode(), bytes.fromhex(found.replace("-", ""))
            is_stored = any(form in self._store for form in forms)
            self._names[found] = found if is_stored else f"<new id of {len(found)}>"
        return self._names[found]

    def _time(self, match):
        """A later time keeps its format, and its distance from the filling in whole hours."""
        found = match[0]
        if found.replace(" ", "T") < self._filled_at.isoformat()[:len(found)]:
            return found
        hours = round((datetime.fromisoformat(found) - self._filled_at).total_seconds() / 3600)
        return f"<+{hours}h {re.sub(r'\d', '0', found)}>"
