"""200 accounts and their sagas live for 400 days on PostgreSQL, with a shifted clock. Every balance must equal the ledger.

The application is a package outside the checkout. Each release edits it, runs `lock`, and kills the workers in the middle of
their work. No worker runs while days pass. The operator does only what `doctor` says. The last line has the counts.
"""

from __future__ import annotations

import contextlib
import glob
import random
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import old_build
from harness import (
    BUILT,
    CHECKOUT,
    ENV,
    PROFILE,
    TARGET,
    Json,
    Postgres,
    call,
    call_for_json,
    free_port,
    must,
    request,
    running,
    together,
    until,
)

ACCOUNTS = 200
DAYS = range(0, 400, 20)
# Nobody pays on these days, and every third account pays on none but the first.
QUIET_DAYS = 140, 160, 180, 320, 340
MAX_ROUNDS = 6
NOW_MS = "(extract(epoch from now()) * 1000)::int8"

# An edit replaces some texts of the source. `None` rolls the last release back.
Edit = dict[str, str] | None


def insert(place: str, code: str) -> dict[str, str]:
    return {f"// edit: {place}": f"{code}\n// edit: {place}"}


def step(workflow: str, name: str, body: str = "") -> dict[str, str]:
    return insert(workflow, f"{name}().await;") | insert("items", f"#[function] async fn {name}() {{ {body} }}")


def upgrade(workflow: str, key: str, function: str) -> dict[str, str]:
    return insert("items", f'#[upgrade(workflow = {workflow}, from = "<{workflow}>", {key})] {function}')


RELEASES: dict[int, Edit] = {
    20: insert("state", "nickname: Option<String>,"),
    40: step("account", "audit"),
    60: step("transfer", "screen"),
    80: insert("payment", "memo: Option<String>,"),
    100: step("account", "hang", "std::future::pending::<()>().await"),
    120: None,
    140: insert("state", "#[serde(default)] tier: u8,"),
    200: {"Posted {\n        id: i64,": "Posted { entry: i64,", "Posted { id:": "Posted { entry:", "posted.id": "posted.entry"}
    | upgrade(
        "transfer",
        "compensation = revert",
        "fn renamed(old: Old) -> Posted { Posted { entry: old.id } } #[derive(Serialize, Deserialize)] struct Old { id: i64 }",
    ),
    220: {"clear(payment.cents)": "clear(payment.cents, 1)", "clear(cents: i64)": "clear(cents: i64, _bank: u8)"}
    | upgrade("transfer", "arg = clear::_bank", "fn first_bank() -> u8 { 1 }"),
    260: step("account", "review"),
    280: insert("payment", "#[serde(default)] is_urgent: bool,"),
    320: step("transfer", "report"),
    380: insert("state", "branch: Option<u32>,"),
}


class Package:
    """The source of the application, its lock files and its binaries."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.sources = [(Path(__file__).parent / "year/bank.rs").read_text()]

        manifest = old_build.MANIFEST.format(name="bank").replace("../../source", str(CHECKOUT)).replace("autobins = false\n", "")
        (folder / "src/bin").mkdir(parents=True)
        (folder / "Cargo.toml").write_text(f"{manifest}\n{old_build.third_party_profiles()}")
        (folder / "src/bin/year.rs").write_text("jointlambda::main!(bank::accounts::Account);")
        (folder / "src/bin/year-server.rs").write_text("jointlambda::serve!(bank::accounts::Account, server);")
        (folder / "jointlambda.toml").write_text('deltas = true\n[clouds.HOME]\ndatabase = "$DATABASE_URL"\n')
        shutil.copy(CHECKOUT / "Cargo.lock", folder)
        for workflow in ("account", "transfer", "revert"):
            (folder / f"{workflow}.lock").touch()

    def release(self, edit: Edit) -> None:
        source = self.sources[-2 if edit is None else -1]
        for old, new in (edit or {}).items():
            if old not in source:
                raise RuntimeError(f"the source lacks {old!r}")
            source = source.replace(old, re.sub(r'"<(\w+)>"', lambda found: self.current_hash(found[1]), new))
        self.sources.append(source)
        (self.folder / "src/lib.rs").write_text(source)

        self.build("--bin=year")
        call(BUILT / "year", "lock")
        lock = self.folder / "account.lock"
        lock.write_text(lock.read_text().replace('hang = "?"', 'hang = "after audit"'))
        self.build("--bins")
        must(BUILT / "year", "lock", "--check")

    def current_hash(self, workflow: str) -> str:
        return str(re.findall(r"current = (.*)", (self.folder / f"{workflow}.lock").read_text())[0])

    def build(self, which: str) -> None:
        command = "cargo", "build", "--quiet", "--profile", PROFILE, which, "--target-dir", TARGET
        must(*command, "--manifest-path", self.folder / "Cargo.toml", cwd=CHECKOUT, timeout=None)


class Bank:
    """The deployment, its customers and its operator."""

    def __init__(self, package: Package, server: Postgres, clock: dict[str, str]) -> None:
        self.package = package
        self.server = server
        self.env = clock | {"DATABASE_URL": server.create("bank")}
        self.port = free_port()
        self.token = ""
        self.random = random.Random(0)
        self.unsent: list[Json] = []
        self.expected: dict[int, int] = {}
        self.redrives = 0
        server.sql("bank", "create table ledger (id int8, account int8, cents int8); create table outages (id int8)")
        server.sql("bank", "create table bounced (id int8, why text)")

    def live(self) -> None:
        for day in DAYS:
            print(f"day {day}, after {self.redrives} rounds of redrives", flush=True)
            if day in RELEASES:
                self.package.release(RELEASES[day])
            with self.workers(day):
                self.operate(is_hanging=RELEASES.get(day + DAYS.step, {}) is None)
                self.pay(day)

        # The last payments have their sleeps and their cleanups before them.
        for day in range(DAYS.stop, DAYS.stop + 15, 3):
            with self.workers(day):
                self.send_all()
                self.operate()

    def check(self) -> dict[str, bool]:
        with self.workers(DAYS.stop + 15):
            self.operate()
            balances = [self.balance(account) for account in range(ACCOUNTS)]

        # A transfer fails with its account, whose deadline may pass while no worker runs. Its cleanup must then revert it.
        bounced = dict(row.split("|", 1) for row in self.server.sql("bank", "select id, why from bounced"))
        checks = {f"payment {payment} has bounced: {why}": "had not ended" in why for payment, why in bounced.items()}

        paid = [0] * ACCOUNTS
        for payment, cents in self.expected.items():
            paid[payment % ACCOUNTS] += 0 if str(payment) in bounced else cents

        rows = self.server.sql("bank", "select sum(cents) from ledger group by account order by account")
        for account, (balance, row) in enumerate(zip(balances, rows, strict=True)):
            name = f"account {account} has {balance}, the ledger {row}, and its payments {paid[account]}"
            checks[name] = balance == int(row) == paid[account]
        return checks

    @contextlib.contextmanager
    def workers(self, day: int) -> Iterator[None]:
        Path(self.env["FAKETIME_TIMESTAMP_FILE"]).write_text(f"+{day}d\n")
        is_shifted = f"select {NOW_MS} / 1000 >= {int(time.time()) + day * 86400}"
        until("the clock of the database", lambda: self.server.sql("bank", is_shifted) == ["t"])
        if day > 0:
            # Workers would take their time with this.
            self.server.sql("bank", f"delete from jl.rows where expires_at between 1 and {NOW_MS}")

        token = "token", "--allow", "start,send", "--expires", "1d"
        self.token = must(BUILT / "year", *token, env=self.env, cwd=self.package.folder).decode().strip()
        command = BUILT / "year-server", "--listen", f"127.0.0.1:{self.port}"
        with running(command, env=self.env, cwd=self.package.folder) as is_alive:
            until("the workers", lambda: is_alive() and request(self.port, "GET", "/health"))
            yield

    def operate(self, is_hanging: bool = False) -> None:
        """Lets the workers do what is due, and follows `doctor` until it finds no problem."""
        for _ in range(0 if is_hanging else MAX_ROUNDS):
            until("the end of the work", self.is_idle)
            problems = [one for one in self.ask("doctor")["json"]["findings"] if one["level"] == "problem"]
            if not problems:
                return

            for problem in problems:
                if "series are held" not in problem["text"]:
                    raise RuntimeError(f"doctor says: {problem}")
                self.redrive()

        if not is_hanging:
            raise RuntimeError(f"series are still held after {MAX_ROUNDS} rounds of redrives")

    def is_idle(self) -> bool:
        """Whether no timer is due, and no row is added. Events say nothing, because those of old versions stay for a while."""
        rows = f"select count(*), count(*) filter (where check_at < {NOW_MS}) from jl.rows"
        before, _, after = self.server.sql("bank", f"{rows}; select pg_sleep(2); {rows}")
        return before == after and after.endswith("|0")

    def redrive(self) -> None:
        self.redrives += 1
        # This also meets runs that have failed after their handover. Those hold nothing, and are refused.
        done = [self.ask("redrive", "--status", status, "--upgrade", "--yes") for status in ("failed", "err")]
        if not any(one["json"].get("changed") for one in done):
            raise RuntimeError(f"a held series cannot be redriven: {done}")

    def ask(self, *words: str) -> Json:
        return call_for_json(BUILT / "year", *words, "--json", "--target", "server", env=self.env, cwd=self.package.folder)

    def pay(self, day: int) -> None:
        for account in range(ACCOUNTS):
            if day == 0 or (day not in QUIET_DAYS and account % 3 and self.random.random() < 0.5):
                payment = {"id": day * ACCOUNTS + account, "account": account, "cents": self.random.randrange(1000)}
                self.unsent.append(payment)
                self.expected[payment["id"]] = 0 if payment["cents"] % 7 == 1 else payment["cents"]
                if self.random.random() < 0.03:
                    self.server.sql("bank", f"insert into outages values ({payment['id']})")
        self.send_all()

    def send_all(self) -> None:
        """A customer repeats a payment that was refused on the next occasion."""
        shares = [self.unsent[first::4] for first in range(4)]
        refused = together(lambda share: [payment for payment in share if self.send(payment)["code"] != 200], shares)
        self.unsent = [payment for share in refused for payment in share]

    def send(self, payment: Json, query: str = "") -> Json:
        path = f"/v1/account/series/customer{payment['account']}/messages/pay/{payment['id']}?input=%7B%22balance%22:0%7D{query}"
        return until("a response", lambda: request(self.port, "PUT", path, payment, {"Authorization": f"Bearer {self.token}"}))

    def balance(self, account: int) -> Json:
        response = self.send({"id": -1 - account, "account": account, "cents": 0}, "&wait=25s")
        return response["body"].get("reply", response)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        temp = Path(folder)
        package = Package(temp / "bank")
        package.release({})

        (temp / "clock").write_text("+0d\n")
        clock = ENV | {
            "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME_TIMESTAMP_FILE": str(temp / "clock"),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }
        server = Postgres(temp, "bank")
        server.owner["env"] = clock
        with server:
            bank = Bank(package, server, clock)
            bank.live()
            checks = bank.check()

    failed = [name for name, has_passed in checks.items() if not has_passed]
    print(*failed, f"{len(checks) - len(failed)} passed, {len(failed)} failed", sep="\n")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
