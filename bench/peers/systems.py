"""The measured programs: sends them loads, and measures their processes."""

import json
import os
import subprocess
import tempfile
from pathlib import Path


class ProgramError(Exception):
    """A program ended, or is missing."""


class Program:
    """A program that answers loads as `load.rs` or `deployed/shape.rs` describes."""

    def __init__(self, command, variables=None):
        self.command = [str(part) for part in command]
        self.environment = os.environ | (variables or {})
        self.errors = tempfile.TemporaryFile("w+")

    def __enter__(self):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": self.errors, "text": True}
        try:
            self.process = subprocess.Popen(self.command, env=self.environment, **pipes)
        except OSError as error:
            raise ProgramError(f"{self.command[0]} does not start: {error}") from error
        self.pid = self.process.pid
        try:
            self.answer()
        except ProgramError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        try:
            self.process.wait(timeout=15)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.errors.close()

    def answer(self):
        line = self.process.stdout.readline()
        if line:
            return line
        code = self.process.wait()
        self.errors.seek(0)
        last = "\n".join(self.errors.read().strip().splitlines()[-5:])
        raise ProgramError(f"`{' '.join(self.command)}` ended with {code}: {last}")

    def load(self, *words):
        """Sends a load. Returns how long all of it took, in seconds, and each run, in milliseconds."""
        try:
            print(*words, file=self.process.stdin, flush=True)
        except BrokenPipeError:
            pass
        answer = json.loads(self.answer())
        return answer["seconds"], answer["ms"]


def tree(roots):
    """These processes, and all their descendants that still run."""
    children = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            fields = stat(entry.name)
            if fields:
                children.setdefault(int(fields[1]), []).append(int(entry.name))
    found = []
    waiting = list(roots)
    while waiting:
        found.append(waiting.pop())
        waiting.extend(children.get(found[-1], []))
    return found


def stat(pid):
    """The fields of `/proc/PID/stat` after the process's name, which may contain blanks. Empty once the process has
    ended."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    except (FileNotFoundError, ProcessLookupError):
        return []


def cpu_s(roots):
    """The CPU time of these processes and their children, including those that have ended, in seconds."""
    ticks = 0
    for pid in tree(roots):
        ticks += sum(int(field) for field in stat(pid)[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")
