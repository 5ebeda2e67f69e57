#!/usr/bin/env python3
"""The archive, the Debian packages and the container image, on a Debian with nothing but apt.

The base comes from this machine's apt sources, and no image is pulled. buildah runs the containers
in a chroot: they share this machine's network and process ids, and need root but no engine.
"""

import contextlib
import http.client
import json
import os
import platform
import shutil
import signal
import ssl
import sys
from pathlib import Path

from installed import (
    EXAMPLES, TREE, Installed, attempt, output_of, require_own_runtime, require_working, run,
)
from case import Skip, case, main, require, require_in, submit, wait_for_state
from database_servers import Mysql
from step_server_support import reserved_port

TOKEN = "only-for-this-test-0123456789"
USER = 10001


class Images:
    """buildah with a store of its own below `place`."""

    def __init__(self, place):
        if os.geteuid() != 0:
            raise Skip("only root can make a base system and run containers in a chroot")
        self.place = place
        self.buildah = ["buildah", "--root", place / "images", "--runroot", place / "run",
                        "--storage-driver", "vfs"]

    def bare_base(self):
        release = platform.freedesktop_os_release()["VERSION_CODENAME"]
        sources = run("apt-get", "indextargets", "--format", "deb $(REPO_URI) $(RELEASE) main",
                      "Origin: Debian", "Created-By: Packages")
        require(sources, "apt knows no source of Debian's; run: apt-get update")
        run("mmdebstrap", "--variant=apt", release, self.place / "base.tar",
            *sorted(set(sources.splitlines())))
        return self.imported(self.place / "base.tar")

    def imported(self, archive):
        container = self.container("scratch")
        run(*self.buildah, "add", container, archive, "/")
        return run(*self.buildah, "commit", "--quiet", "--rm", container).strip()

    def with_file(self, image, file, path, *variables):
        container = self.container(image)
        run(*self.buildah, "copy", container, file, path)
        run(*self.buildah, "config", *(f"--env={one}" for one in variables), container)
        return run(*self.buildah, "commit", "--quiet", "--rm", container).strip()

    def build(self, context, base, *options):
        run(*self.buildah, "build", "--isolation", "chroot", "--pull-never", "--build-arg",
            f"BASE={base}", "--iidfile", self.place / "image", *options, context)
        return (self.place / "image").read_text("utf-8").removeprefix("sha256:")

    def container(self, image):
        return run(*self.buildah, "from", "--pull-never", image).strip()

    def inside(self, container, *options):
        """The words that run a command in the container."""
        return [*self.buildah, "run", "--isolation", "chroot", *options, container, "--"]


def shared(folder):
    folder.mkdir(exist_ok=True)
    return f"--volume={folder}:{folder}"


def try_archive(images, base, packages, build):
    place = images.place / "archive"
    inside = images.inside(images.container(base), shared(place), shared(packages))
    run(*inside, "sh", "-ec", "! test -e /usr/share/zoneinfo; mkdir '/opt/a folder'; "
        f"tar -xf {packages}/stepd-*.tar.gz -C '/opt/a folder' --strip-components=1; "
        "ln -s '/opt/a folder'/bin/* /usr/local/bin")
    with contextlib.ExitStack() as stack:
        config = ""
        with contextlib.suppress(Skip):  # Only conda-forge has MySQL 8.
            url = stack.enter_context(Mysql(build)).new_database("shop")
            config = f'[database.shop]\ndriver = "mariadb"\nurl = "{url}"\n'
        daemon = stack.enter_context(
            Installed(place, [*inside, "stepd"], [*inside, "stepctl"], config))
        require_working(daemon, build)
        if config:
            inspected = output_of(daemon, "mariadb.inspect", {"database": "shop"})
            require_in("MySQL", inspected["server"])
        else:
            print("the login at MySQL 8 was not tried")


def try_debian_packages(images, base, packages, build):
    place = images.place / "debian"
    container = images.container(base)
    as_root = images.inside(container, shared(place), shared(packages),
                            "--env=DEBIAN_FRONTEND=noninteractive")
    run(*as_root, "sh", "-ec", "apt-get update; apt-get install --yes --no-install-recommends "
        f"{packages}/*.deb; install -d -o stepd {place}/state")
    inside = images.inside(container, shared(place), "--user=stepd")
    with Installed(place, [*inside, "stepd"], [*inside, "stepctl"]) as daemon:
        require_working(daemon, build, EXAMPLES)
        require_own_runtime(daemon, "/usr")
    run(*as_root, "sh", "-ec", "test -f /usr/include/stepd/plugin.hpp; "
        "apt-get purge --yes stepd stepd-dev stepd-examples; ! test -e /usr/lib/stepd")


class Container(Installed):
    """The image as an engine runs it: its entry point and user, variables, and a volume."""

    def __init__(self, images, image, port, **variables):
        self.port = port
        volume = images.place / "container/state"
        settings = json.loads(run(*images.buildah, "inspect", "--type=image", image))
        variables["STEPD_CONFIG_LISTEN"] = json.dumps(
            ["unix:/var/lib/stepd/stepd.sock", f"tls:127.0.0.1:{port}"])
        variables["STEPD_CONFIG_PLUGIN__PROGRAM__COMMANDS__ENV__RUN"] = '["env"]'
        container = images.container(image)
        # With both, buildah 1.28 mounts either the image's anonymous volume or ours, at random.
        run(*images.buildah, "config", "--volume=/var/lib/stepd-", container)
        inside = images.inside(container, f"--volume={volume}:/var/lib/stepd",
                               *(f"--env={name}={value}" for name, value in variables.items()))
        super().__init__(volume.parent, [], [])
        (volume / "stepd.toml").unlink()
        os.chown(volume, USER, USER)
        self.command = [*map(str, inside), *settings["OCIv1"]["config"]["Entrypoint"]]
        self.client = [*inside, "stepctl"]

    def status_over_tls(self, path, token=None):
        trust = ssl.create_default_context(cafile=self.state / "container/certificate.pem")
        with contextlib.closing(
                http.client.HTTPSConnection("127.0.0.1", self.port, context=trust)) as connection:
            connection.request("GET", path,
                               headers={"Authorization": f"Bearer {token}"} if token else {})
            return connection.getresponse().status

    def stop_like_an_engine(self):
        status = Path(f"/proc/{self.daemon_process()}/status").read_text("utf-8")
        require_in(f"Uid:\t{USER}\t{USER}", status)
        init = int(status.split("PPid:")[1].split()[0])
        require(Path(f"/proc/{init}/comm").read_text("utf-8") == "tini\n", "there is no init")
        os.kill(init, signal.SIGTERM)
        require(self.exit_code() == 0, self.last_words())


def try_image(images, image, port, build):
    with Container(images, image, port, STEPD_ADMIN_TOKEN=TOKEN) as first:
        require_working(first, build)
        statuses = [first.status_over_tls("/v1/tokens", TOKEN), first.status_over_tls("/v1/jobs"),
                    *(first.status_over_tls(f"/v1/health/{name}") for name in ("live", "ready"))]
        require(statuses == [200, 401, 200, 200], statuses)
        first.stepctl("health", "ready")
        first.stepctl("host", "drain", "--self", "--wait", "--timeout", "90s")
        job = submit(first, ("wait.event", {"key": "go"}))
        certificate = (first.state / "container/certificate.pem").read_bytes()
        first.stop_like_an_engine()

    with Container(images, image, port) as second:
        require((second.state / "container/certificate.pem").read_bytes() == certificate,
                "the certificate has changed")
        require(second.status_over_tls("/v1/jobs", TOKEN) == 401, "the removed token still works")
        token = second.stepctl("token", "add", "shop", "--role", "read").stdout.strip()
        require(second.status_over_tls("/v1/jobs", token) == 200, "the new token is refused")
        second.stepctl("event", "send", "go")
        wait_for_state(second, job, "succeeded")
        second.stop_like_an_engine()

    for name, value in (("STEPD_ADMIN_TOKEN", "short"), ("STEPD_TLS_NAMES", "https://stepd"),
                        ("STEPD_CONFIG_WORKRES", "8")):
        refused = attempt(*Container(images, image, port, **{name: value}).command)
        require(refused.returncode == 2 and name in refused.stderr, refused)


@case("the archive and the packages and the image run on a bare Debian", ())
def _(daemon):
    images = Images(daemon.place)
    packages = daemon.place / "packages"
    run(TREE / "tools/package", "--from", daemon.build, "--output", packages)
    base = images.bare_base()

    try_archive(images, base, packages, daemon.build)
    try_debian_packages(images, base, packages, daemon.build)
    with reserved_port() as port:
        try_image(images, images.build(packages, base), port, daemon.build)


@case("the image builds from the clone and its first stage compiles a plugin", ())
def _(daemon):
    images = Images(daemon.place)
    if not (program := shutil.which("micromamba")):
        raise Skip("the first stage needs micromamba")
    run("mmdebstrap", "--variant=apt", "trixie", daemon.place / "base.tar")
    # The build trusts the certificates of this machine's proxies.
    trusted = "/usr/local/share/ca-certificates/outer.crt"
    base = images.with_file(images.imported(daemon.place / "base.tar"),
                            "/etc/ssl/certs/ca-certificates.crt", trusted, f"PIP_CERT={trusted}")
    micromamba = images.with_file("scratch", Path(program).resolve(), "/bin/micromamba")
    from_clone = (TREE, base, "--layers", "--file", TREE / "deploy/Containerfile",
                  "--build-arg", f"MICROMAMBA={micromamba}")
    project = daemon.place / "shop"
    run(daemon.build / "bin/stepctl", "plugin", "new", "shop", cwd=daemon.place)
    page = (TREE / "docs/operating/containers.md").read_text("utf-8")
    (project / "Dockerfile").write_text(page.split("```dockerfile\n")[1].split("```")[0], "utf-8")

    image = images.build(*from_clone, "--tag=stepd")
    images.build(*from_clone, "--tag=stepd-build", "--target=build")
    with_plugin = images.build(project, base)

    with reserved_port() as port:
        try_image(images, image, port, daemon.build)
        with Container(images, with_plugin, port) as container:
            listed = container.get("/v1/plugins")["plugins"]
            require(("shop", "loaded") in {(one.get("id"), one["state"]) for one in listed}, listed)
            container.stop_like_an_engine()


if __name__ == "__main__":
    sys.exit(main())
