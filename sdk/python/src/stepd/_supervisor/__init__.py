"""The worker command's supervisor; see docs/reference/worker-processes.md.

    stepd <-> session <-> dispatcher <-> process <-> pipe <-> child (the user's steps)

`main` runs a `pool`, which starts and replaces the processes. All of that shares one event loop,
and imports no code of the user. Only `child` runs in a step process, and `watcher` in its own.
`isolating` is the dispatcher for Django's tasks.
"""
