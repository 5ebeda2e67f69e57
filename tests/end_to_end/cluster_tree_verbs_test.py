#!/usr/bin/env python3
"""A verb reaches the bodies that other hosts hold (B1)."""

import sys

from case import case, main
from postgres import Cluster
from trees import WITH, require_paused_tree_stands_still


@case("B1 N7: a pause and a resume reach the bodies on every host", **WITH)
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        require_paused_tree_stands_still(cluster.start(), case=daemon)


if __name__ == "__main__":
    sys.exit(main())
