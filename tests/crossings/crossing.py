"""Runs the steps of one column for all rows. A row that fails leaves the column, and the others
continue."""

import contextlib
import copy
import threading
import traceback

import verdict
from harness import Failure, Skip
from rows import ROWS
from running import confluent
from stage import Stage


class Crossing:
    """The argument of a column. `cells` has the function for the name of each row."""

    def __init__(self, t, cells):
        self.t, self.cells, self.stage = t, cells, Stage(t)
        self.rows, self.errors, self.has_crossed = [row(self.stage) for row in ROWS], {}, False

    def each(self, *steps):
        """Calls each step for all rows. A step is a function of a row, or the name of a method."""
        for step in steps:
            for row in self.rows:
                if row.name not in self.errors:
                    with self.failing_as(row.name):
                        getattr(row, step)() if isinstance(step, str) else step(row)

    @contextlib.contextmanager
    def failing_as(self, name):
        try:
            yield
        except Skip:
            raise
        except Exception as error:
            self.errors[name] = error
            steps = [f for f in traceback.extract_stack() if f.filename.endswith("columns.py")]
            print(f"---- {name}\n", *traceback.format_list(steps), traceback.format_exc(), sep="")

    def begin(self):
        """Starts the cluster and all clients. The readers then have a backlog."""
        self.stage.start()
        self.each("create", "write_history", "end_history", "start")
        self.go_on()
        self.each("write")

    def begin_rows(self, rows):
        """Adds rows to a crossing that has begun without them."""
        earlier, self.rows = self.rows, rows
        self.each("create", "write_history", "end_history", "start")
        self.rows = earlier + rows

    def go_on(self):
        self.each("write", "read", "check")

    def cross(self, *args):
        """Runs the cell of each row, and checks the view."""
        self.each(lambda row: self.cells[row.name](row, *args), "check")
        self.has_crossed = True

    @contextlib.contextmanager
    def traffic(self):
        """Lets all clients write and read during the block."""
        def work():
            while not has_ended.is_set() and len(self.errors) < len(self.rows):
                self.each("write", "read")

        has_ended, thread = threading.Event(), threading.Thread(target=work, daemon=True)
        thread.start()
        try:
            yield
        finally:
            has_ended.set()
            thread.join()

    @contextlib.contextmanager
    def undone(self):
        """Sets the models back to their state before the block."""
        saved = {row: copy.deepcopy(row.logs) for row in self.rows}
        yield
        self.each(lambda row: row.expect(saved[row]))

    def run(self, column):
        """After the column, all clients must work, and the members must have equal data."""
        confluent()
        with self.failing_as("the operation"):
            column(self)
            assert self.has_crossed, "the column has not called `cross`"
            self.go_on()
            self.stage.cli("verify").ok()
        if causes := {name: verdict.cause_of(e, [], []) for name, e in self.errors.items()}:
            worst = min(causes.values(), key=lambda cause: cause.startswith(verdict.OTHER))
            raise Failure("\n".join([f"failed: {', '.join(causes)}.", *(
                f"{name}: {cause}" for name, cause in causes.items())]), worst.split()[0])
