"""Which packages tools/setup asks for, with scripts in place of apt, dpkg and Python."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SETUP = Path(__file__).resolve().parents[2] / "tools/setup"
REAL = "bash cat cmp comm cp dirname env fold grep mkdir readlink sed sort tail xargs"
VERSIONED = ("clang", "libclang", "llvm", "libboost", "catch2", "libcatch2")
# Each command of this apt-get finds the lock taken at its first two tries.
LOCKED_APT = """echo >>"$0.$1"; [ "$(grep -c '' "$0.$1")" -gt 2 ] && exit 0
echo "E: Could not get lock /var/lib/$1/lock. It is held by process 7 (apt)"; exit 100"""
# Its virtual environment has a copy of this script, whose pip does nothing.
PYTHON = """case "$1 $2" in
  "--version ") echo Python %s ;;
  "-m venv") mkdir -p "$4/bin"; cp "$0" "$4/bin"; cp "$0" "$4/bin/pip"; : >"$4/installed.txt" ;;
esac"""
TOOLCHAIN = {"python3": PYTHON % "3.15.1", "g++": "echo 16.2.0", "node": "echo v26.0.0",
             "cmake": "echo cmake version 4.10.0"}


def setup(offered=None, installed="", apt_get="", purpose="core-tests", toolchain=TOOLCHAIN,
          cache=None):
    """Returns the output. Without `offered`, the system has no apt."""
    scripts = toolchain | {"npm": "", "sh": "", "rm": "", "sleep": "", "sudo": 'exec "$@"'}
    if offered is not None:
        scripts |= {"apt-get": apt_get, "apt-cache": f"printf '%s\\n' {offered}",
                    "dpkg-query": f"printf 'installed %s\\n' apt {installed}"}
    with tempfile.TemporaryDirectory() as folder:
        for name in REAL.split():
            Path(folder, name).symlink_to(shutil.which(name))
        for name, text in scripts.items():
            Path(folder, name).write_text(f"#!/bin/sh\n{text}\n", "utf-8")
            Path(folder, name).chmod(0o755)
        return subprocess.check_output([SETUP, purpose], text=True, stderr=subprocess.STDOUT,
                                       env={"PATH": folder, "XDG_CACHE_HOME": cache or folder})


def versioned(output):
    return " ".join(word for word in output.split() if word.startswith(VERSIONED))


class Setup(unittest.TestCase):
    def test_without_a_default_it_takes_the_newest_version(self):
        output = setup("clang-14 clang-23 clang-22 clang-23-doc libboost-json1.81-dev catch2")
        self.assertEqual(versioned(output),
                         "catch2 clang-23 libboost-json1.81-dev libclang-rt-23-dev llvm-23")

    def test_the_default_boost_comes_first(self):
        output = setup("clang-22 libboost-json1.88-dev libboost-json-dev catch2 libcatch2-dev")
        self.assertEqual(versioned(output),
                         "clang-22 libboost-json-dev libcatch2-dev libclang-rt-22-dev llvm-22")

    def test_installed_versions_are_kept(self):
        output = setup("clang-23 libboost-json-dev", "clang-22 libboost-json1.88-dev catch2")
        self.assertEqual(versioned(output), "libclang-rt-22-dev llvm-22")

    def test_an_installed_clang_that_is_too_old_does_not_count(self):
        self.assertIn("clang-22", setup("clang-19 clang-22", "clang-19").split())

    def test_it_names_all_that_the_toolchain_lacks_before_it_installs_anything(self):
        old = {"python3": PYTHON % "3.9.2", "g++": "echo 12.2.0", "cmake": TOOLCHAIN["cmake"],
               "go": "echo go version go1.27.0 linux/amd64"}
        with self.assertRaises(subprocess.CalledProcessError) as raised:
            setup("clang-22", apt_get="echo called; exit 1", purpose="tests", toolchain=old)
        self.assertEqual(raised.exception.output.splitlines(), [
            "tools/setup: these programs must be on the PATH:",
            "  python3 3.15 or later (found 3.9.2)", "  g++ 16 or later (found 12.2.0)",
            "  node 26 or later (not found)", "To install them, run tools/install_toolchain"])

    def test_the_manual_needs_only_python(self):
        output = setup("doxygen", purpose="docs", toolchain={"python3": TOOLCHAIN["python3"]})
        self.assertIn("installing mkdocs-material into", output)

    def test_libraries_are_installed_again_only_for_another_python_or_other_pins(self):
        with tempfile.TemporaryDirectory() as cache:
            def installs(version):
                return "installing websockets" in setup(
                    toolchain=TOOLCHAIN | {"python3": PYTHON % version}, cache=cache)

            self.assertEqual([installs("3.15.1"), installs("3.15.1"), installs("3.16.0")],
                             [True, False, True])
            Path(cache, "stepd/python/constraints.txt").write_text("websockets==1", "utf-8")
            self.assertEqual([installs("3.16.0"), installs("3.16.0")], [True, False])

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
