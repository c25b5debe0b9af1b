"""Runs programs with the module in client/python."""

import os
import sys

from documents import ROOT

MODULE = f"{ROOT}/client/python"
ENV = ["env", "-u", "GRPC_EXPERIMENTS"]  # harness.py sets it for its own grpcio
PYTHON = [*ENV, f"PYTHONPATH={MODULE}", os.environ.get("REPLOG_TEST_PYTHON", sys.executable)]
if venv := os.environ.get("REPLOG_TEST_VENV"):  # it has the module installed
    PYTHON = [*ENV, "-u", "PYTHONPATH", f"{venv}/bin/python"]


def driver(t):
    """Returns the command of the conformance driver."""
    return [*PYTHON, f"{ROOT}/tests/conformance/driver.py"]


def aio_driver(t):
    """Returns the command of the conformance driver for replog.aio."""
    return [*PYTHON, f"{ROOT}/tests/conformance/driver_aio.py"]
