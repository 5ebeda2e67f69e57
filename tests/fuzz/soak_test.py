"""Runs tools/soak.py on a build folder whose programs are shell scripts."""

import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SOAK = Path(__file__).resolve().parents[2] / "tools/soak.py"

# Like libFuzzer, it saves the failing input, accepts such a file, and fails with status 77.
FAILING_FUZZER = """
for word; do
  case "$word" in
    -exact_artifact_path=*) echo "planted $$" | tee "${word#*=}" ;;
    *.input) cat "$word" ;;
  esac
done
exit 77"""


class SoakTest(unittest.TestCase):
    def setUp(self):
        self.build = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="stepd soak ")))
        (self.build / "bin").mkdir()

    def plant(self, name, script):
        program = self.build / "bin" / name
        program.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        program.chmod(0o755)

    def start(self, minutes, *only):
        return subprocess.Popen(
            [sys.executable, SOAK, minutes, "--dev", self.build, "--release", self.build,
             "--only", *only], stdout=subprocess.PIPE, text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))

    def output_of(self, soak, status):
        output = soak.communicate()[0]
        self.assertEqual(soak.returncode, status, output)
        return output

    def test_the_printed_command_repeats_a_failure(self):
        self.plant("sagas_test", 'echo "planted $STEPD_SEED $STEPD_SEEDS $3"; exit 1')
        self.plant("fuzz_http", FAILING_FUZZER)

        output = self.output_of(self.start("10", "story/sagas", "fuzz/http"), 1)

        failures = set(re.findall(r"log: (.*)\n  repeat: (.*)", output))
        self.assertEqual(len(failures), 2, output)
        for log, command in failures:
            again = subprocess.run(command, shell=True, capture_output=True, text=True, check=False)
            self.assertNotEqual(again.returncode, 0)
            self.assertRegex(again.stdout, r"planted \d+")
            self.assertIn(again.stdout, Path(log).read_text(encoding="utf-8"))

    def test_the_shortest_soak_runs_each_kind_and_names_the_rest(self):
        self.plant("limits_test", "")
        self.plant("fuzz_http", "")

        output = self.output_of(self.start("0", "story/limits", "fuzz/http"), 0)

        self.assertRegex(output, r"did not get a turn: story/limits\w*\nsoak: 2 passed, 0 failed")
        self.assertEqual(list((self.build / "soak/logs").iterdir()), [])

    def test_an_interrupt_also_ends_a_server_in_another_process_group(self):
        os.mkfifo(self.build / "server")
        self.plant("sagas_test", f"cd '{self.build}'\n"
                   "setsid sh -c 'echo $$ > server; exec tail -f /dev/null' & wait")
        soak = self.start("10", "story/sagas")
        server = int((self.build / "server").read_text(encoding="utf-8"))

        soak.send_signal(signal.SIGINT)

        self.assertIn("interrupted", self.output_of(soak, 130))
        self.assertFalse(Path(f"/proc/{server}").exists())


if __name__ == "__main__":
    unittest.main()
