#!/usr/bin/env python3
"""Runs a test program with MySQL 8 in place of MariaDB, or exits with 77 if that is not installed.

    on_mysql.py BUILD databases_test|client_test [CATCH2_ARGUMENT...]
"""

import os
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import SKIPPED, Skip  # noqa: E402
from database_servers import Mysql  # noqa: E402

build, name, *arguments = sys.argv[1:]
try:
    server = Mysql(Path(build).resolve())
    os.environ.update(STEPD_TEST_MYSQL=str(server.find_program()),
                      STEPD_TEST_MYSQL_DATA=str(server.template()))
except Skip as why:
    print(f"SKIPPED {name} on MySQL 8: {why}")
    sys.exit(SKIPPED)
os.execv(f"{build}/bin/{name}", [name, *arguments])
