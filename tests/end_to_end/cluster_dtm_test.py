"""DTM's transactions on several hosts."""

import itertools
import sys

import dtm_checks as checks
import dtm_decision_checks as decisions
from case import case, main
from dtm_client import HttpWire, run_side_by_side
from postgres import Cluster


class AlternatingWire(HttpWire):
    """Sends each call to the next host, as a load balancer does."""

    def __init__(self, hosts):
        self.hosts = itertools.cycle(hosts)

    @property
    def daemon(self):
        return next(self.hosts)


@case("N7 Y3: the calls of one DTM transaction may go to different hosts", plugins=("dtm",))
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        run_side_by_side(hosts[0], AlternatingWire(hosts), [
            checks.saga_busy_or_broken, checks.message_options_at_submit, checks.message_aborted,
            checks.topics, checks.force_stop, decisions.tcc_results, decisions.tcc_races,
            decisions.workflow])


if __name__ == "__main__":
    sys.exit(main())
