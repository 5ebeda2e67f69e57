"""`python -m stepd worker shop:worker`"""

import argparse

from ._worker_command import HELP, add_arguments, run

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m stepd")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    add_arguments(commands.add_parser("worker", help=HELP, description=HELP))
    run(vars(parser.parse_args()))
