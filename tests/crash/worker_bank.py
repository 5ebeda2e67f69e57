"""The banks of the worker storm, in the format that tools/audit_ledgers.py reads."""

import sqlite3
import threading

from audit_ledgers import schema
from kill_storm import ACCOUNTS, CLOSED, OPENED_WITH


class Banks:
    """Banks A and B, each with a barrier (C7). Any thread may book."""

    def __init__(self, folder):
        folder.mkdir()
        self.folder = folder
        self._lock = threading.Lock()
        self._ledgers = {}
        for bank in "AB":
            ledger = sqlite3.connect(folder / f"{bank}.sqlite", check_same_thread=False)
            ledger.executescript("PRAGMA synchronous = OFF;" + schema())
            with ledger:
                ledger.executemany(
                    "INSERT INTO accounts VALUES (:name, :name, :cents, :cents, 0)",
                    [{"name": f"{bank}-{number}", "cents": OPENED_WITH}
                     for number in range(ACCOUNTS)])
            self._ledgers[bank] = ledger

    def book(self, call):
        """Applies or reverses the call's order. Returns "booked", "barred" or "closed"."""
        order, key, phase = call["args"]["order"], call["execute_key"], call["phase"]
        with self._lock, self._ledgers[order["account"][0]] as ledger:
            applied = dict(ledger.execute(
                "SELECT phase, movement FROM applied WHERE execute_key = ?", (key,)))
            if phase in applied or "compensate" in applied:
                return "barred"
            if phase == "execute" and order["account"] == CLOSED:
                return "closed"
            movement = None
            if phase == "execute" or applied:
                movement = move(ledger, order, undoes=applied.get("execute"))
            ledger.execute("INSERT INTO applied VALUES (?, ?, ?)", (key, phase, movement))
            return "booked"


def move(ledger, order, undoes):
    cents = -order["cents"] if undoes else order["cents"]
    ((balance,),) = ledger.execute(
        "UPDATE accounts SET balance = balance + ? WHERE account = ? RETURNING balance",
        (cents, order["account"]))
    return ledger.execute("INSERT INTO movements VALUES (NULL, ?, ?, ?, ?, ?)",
                          (order["account"], cents, balance, order["memo"], undoes)).lastrowid
