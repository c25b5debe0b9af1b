"""Tests client/python where it depends on the build, the settings or the internals of grpcio."""

import os

import pytest
from harness import equal
from npm import CLIENTS
from python_client import PYTHON

# The part `pip` installs OpenTelemetry.
WRAPPERS = ["generators", *(["opentelemetry"] if os.environ.get("REPLOG_TEST_VENV") else [])]


def messages(t, program, scenario, *variables):
    endpoints = t.cluster(1, extra=["--sync", "none"]).endpoints
    return t.run("env", "-u", "GRPC_ENABLE_FORK_SUPPORT", *PYTHON[:-1], *variables, PYTHON[-1],
                 CLIENTS / f"python_{program}.py", endpoints, scenario).ok().text.splitlines()


@pytest.mark.parametrize("variant", WRAPPERS)
def test_traced_readers_need_no_threads(t, variant):
    equal(messages(t, "grpcio", variant), [], "the messages")


def test_readers_work_with_single_threaded_streams(t):
    equal(messages(t, "grpcio", "plain", "GRPC_SINGLE_THREADED_UNARY_STREAM=1"), [], "the messages")


@pytest.mark.parametrize("variant", ["opaque_calls", "no_private_module"])
def test_readers_fall_back_to_threads_with_one_warning(t, variant):
    lines = messages(t, "grpcio", variant)
    equal(["each reader needs a thread" in line for line in lines], [True], lines)


def test_loops_work_without_their_filter(t):
    messages(t, "grpcio", "renamed_poller")


def test_a_fork_does_not_wait_for_the_poller(t):
    """The variable gives each grpcio 1.51 the default of Debian 13."""
    messages(t, "fork", "every_way", "GRPC_EXPERIMENTS=posix_event_engine_enable_polling")


def test_a_child_is_refused_without_knowledge_of_grpcio(t):
    messages(t, "fork", "unknown_grpc")
