# A stall of a second or two would fail these cases and scenarios, so no other test runs beside
# them. The list names them by their beginning.
set(about_expiry
  # A host with a lease of 6 s stops its calls after 1 s without an answered heartbeat (N4).
  "N3 N6: the jobs of a killed host"
  "N4 N2: a frozen host is killed"
  "N4 N6 N12: a host that is cut off"
  "N3 N6 N13: an outage longer than the lease"
  "N16: a host that has only the connection"
  "N16: a host whose every write stalls"
  "N2 N3: hosts work and fail over through PgBouncer"
  # A worker with a lease of 4 s stops its calls after 2 s without an answered ping (U6).
  "U1: a wrong or revoked token"
  "U5: a worker whose call ignores stop"
  "U6: calls of a killed or frozen worker"
  # A call must begin or end before a short time limit.
  "A5: a deadline that passes"
  "J11: a burst that exceeds the timeout")
