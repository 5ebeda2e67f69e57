"""Which packages tools/setup asks for, with scripts in place of apt and dpkg."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SETUP = Path(__file__).resolve().parents[2] / "tools/setup"
REAL = "bash cat comm dirname env fold grep readlink sed sort tail xargs"
VERSIONED = ("clang", "libclang", "llvm", "libboost", "catch2", "libcatch2")
# Each command of this apt-get finds the lock taken at its first two tries.
LOCKED_APT = """echo >>"$0.$1"; [ "$(grep -c '' "$0.$1")" -gt 2 ] && exit 0
echo "E: Could not get lock /var/lib/$1/lock. It is held by process 7 (apt)"; exit 100"""


def setup(offered=None, installed="", apt_get=""):
    """Returns the output. Without `offered`, the system has no apt."""
    scripts = {"npm": "", "sh": "", "rm": "", "sleep": "", "sudo": 'exec "$@"'}
    if offered is not None:
        scripts |= {"apt-get": apt_get, "apt-cache": f"printf '%s\\n' {offered}",
                    "dpkg-query": f"printf 'installed %s\\n' apt {installed}"}
    with tempfile.TemporaryDirectory() as folder:
        for name in REAL.split():
            Path(folder, name).symlink_to(shutil.which(name))
        for name, text in scripts.items():
            Path(folder, name).write_text(f"#!/bin/sh\n{text}\n", "utf-8")
            Path(folder, name).chmod(0o755)
        return subprocess.check_output([SETUP, "core-tests"], env={"PATH": folder}, text=True,
                                       stderr=subprocess.STDOUT)


def versioned(output):
    return " ".join(word for word in output.split() if word.startswith(VERSIONED))


class Setup(unittest.TestCase):
    def test_without_a_default_it_takes_the_newest_version(self):
        output = setup("clang-14 clang-22 clang-19 clang-22-doc libboost-json1.81-dev catch2")
        self.assertEqual(versioned(output),
                         "catch2 clang-22 libboost-json1.81-dev libclang-rt-22-dev llvm-22")

    def test_the_default_boost_comes_first(self):
        output = setup("clang-18 libboost-json1.88-dev libboost-json-dev catch2 libcatch2-dev")
        self.assertEqual(versioned(output),
                         "clang-18 libboost-json-dev libcatch2-dev libclang-rt-18-dev llvm-18")

    def test_installed_versions_are_kept(self):
        output = setup("clang-22 libboost-json-dev", "clang-19 libboost-json1.88-dev catch2")
        self.assertEqual(versioned(output), "libclang-rt-19-dev llvm-19")

    def test_it_waits_for_the_locks_of_apt(self):
        output = setup("clang-22", apt_get=LOCKED_APT)
        self.assertRegex(output, "(?s)waiting for.*/update/lock.*waiting for.*/install/lock")
        self.assertEqual(output.count("waiting for apt"), 2)

    def test_another_failure_of_apt_ends_it_at_once(self):
        with self.assertRaises(subprocess.CalledProcessError) as raised:
            setup("clang-22", apt_get="echo 'E: no network'; exit 100")
        self.assertRegex(raised.exception.output, "^E: no network\n.*apt-get update` failed")

    def test_without_apt_it_lists_the_libraries_and_succeeds(self):
        self.assertRegex(setup(), "(?s)has no apt.*libboost-json-dev.*libpoco-dev")


if __name__ == "__main__":
    unittest.main()
