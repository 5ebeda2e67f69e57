"""Measurements, and their medians over several runs."""

import statistics
from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Figure:
    """One measurement with its baseline from the same run. A floor of 0 means no baseline."""

    name: str
    value: float
    unit: str
    floor: float = 0


@dataclass(frozen=True)
class Summary:
    """The medians of all runs of one measurement, and the ratio of each run."""

    value: float
    unit: str
    floor: float
    ratios: list[float]
    runs: int

    def ratio_text(self) -> str:
        """The ratio of the medians, followed by the range of the runs' ratios."""
        if not self.ratios:
            return ""
        digits = 3 if self.value < 0.1 * self.floor else 2
        spread = f" ({min(self.ratios):.{digits}f} to {max(self.ratios):.{digits}f})"
        return f"{self.value / self.floor:.{digits}f}{spread if self.runs > 1 else ''}"


def summarise(figures: Iterable[Figure]) -> dict[str, Summary]:
    """Groups the figures by name."""
    by_name: dict[str, list[Figure]] = {}
    for figure in figures:
        by_name.setdefault(figure.name, []).append(figure)
    return {name: Summary(value=statistics.median(run.value for run in runs), unit=runs[0].unit,
                          floor=statistics.median(run.floor for run in runs),
                          ratios=[run.value / run.floor for run in runs if run.floor],
                          runs=len(runs))
            for name, runs in by_name.items()}


def print_figures(figures: Iterable[Figure]) -> None:
    for name, summary in summarise(figures).items():
        baseline = f"floor {summary.floor:10.2f}  ratio {summary.ratio_text()}"
        print(f"{name:46} {summary.value:10.2f} {summary.unit:6} "
              f"{baseline if summary.floor else ''}".rstrip(), flush=True)
