"""The Python package under asyncio. python_async_checks.py is the application, and asserts."""

import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, listen_on_port, main, require, wait_for  # noqa: E402
from postgres import Postgres  # noqa: E402
from python_projects import Project  # noqa: E402
from step_server_support import configure, tables  # noqa: E402

CHECKS = f"python3 {HERE}/python_async_checks.py"


@case("a FastAPI application follows the guide for asyncio", ("postgres",))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        url = server.new_database("shop")
        with Project(daemon, DATABASE_URL=url) as project:
            project.follow("asyncio.md", {"postgresql://stepd@localhost/shop": url})
            carts = server.sql("SELECT cart FROM orders ORDER BY cart", "shop").split()
            require(carts == ["cart-1", "cart-2", "cart-3"], carts)
            wait_for("the message from the outbox is published",
                     lambda: daemon.get("/v1/messages?type=shop.ordered")["messages"])


@case("P3 P17: AsyncClient starts a job only with its commit on each driver", ("demo", "postgres"))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        url = server.new_database("shop")
        configure(daemon, f'[database.shop]\ndriver = "postgres"\nurl = "{url}"\noutbox = true\n')
        daemon.start()
        server.sql("CREATE TABLE orders (cart text);"
                   + daemon.stepctl("database", "table", "shop").stdout, "shop", role="stepd")
        with Project(daemon, DATABASE_URL=url) as project:
            project.shell(f"{CHECKS} transactions")


@case("AsyncClient waits without threads and repeats its requests", ("demo", "remote", "wait"))
def _(daemon):
    with Project(daemon) as project:
        configure(daemon, tables(shop=f"http://127.0.0.1:{project.port}/"))
        port = listen_on_port(daemon)
        token = daemon.stepctl("-q", "token", "add", "shop", "--role", "operate").stdout.strip()
        project.environment |= {"PORT_SERVER": f"tcp:127.0.0.1:{port}", "TOKEN": token,
                                "SOCKET": str(daemon.socket), "STEPS_PORT": str(project.port)}
        project.shell(f"{CHECKS} requests")


if __name__ == "__main__":
    sys.exit(main())
