"""`python -m stepd worker shop:worker`"""

import argparse

from . import _replay_command, _worker_command

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m stepd")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    for name, module in ("worker", _worker_command), ("replay", _replay_command):
        command = commands.add_parser(name, help=module.HELP, description=module.HELP)
        command.set_defaults(run=module.run)
        module.add_arguments(command)
    options = vars(parser.parse_args())
    options.pop("run")(options)
