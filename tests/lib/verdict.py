"""Sorts the failures of tests with real processes. tests/run.sh repeats only those of kind OTHER,
because a busy machine can cause none of the rest."""

import re
import signal

CRASH, SANITIZER, WRONG, OTHER = "[crash]", "[sanitizer]", "[wrong-result]", "[other]"
CRASH_SIGNALS = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)

SANITIZER_REPORT = re.compile(r"((ERROR|WARNING): \w+Sanitizer:|runtime error:).*")
CRASH_REPORT = re.compile(
    r"broken invariant|Segmentation fault|core dumped|Fatal Python error|CRASHED with signal|"
    r"double free|Assertion `.*' failed|"
    rf"ended by signal ({'|'.join(str(int(number)) for number in CRASH_SIGNALS)})\b")
# Statuses and exceptions for absent or damaged records, and assertions of client programs.
WRONG_REPORT = re.compile(r"DATA_LOSS|OUT_OF_RANGE|NOT_FOUND|IndexError|KeyError|"
                          r"values to unpack|AssertionError(?!: \d+\.\d+ not less)")  # a deadline
# The values of harness.equal that a stall can change. Any other one may be a record.
TIMED_VALUE = re.compile(r"exit status|health|^the (term|leader|lag)\b|^/(live|ready|leader)$")


def rule_of_output(text):
    """Returns SANITIZER or CRASH if the output of a program reports that, or else None."""
    if SANITIZER_REPORT.search(text):
        return SANITIZER
    return CRASH if CRASH_REPORT.search(text) else None


def rule_of_error(text):
    """Returns the kind of a failure that an unexpected error has caused."""
    return rule_of_output(text) or (WRONG if WRONG_REPORT.search(text) else OTHER)


def cause_of(error, logs, ended):
    """Returns "[kind] text" for the exception of a test. Its logs, an earlier exception, or the
    members that have `ended` may show a worse cause: a timeout often follows from a crash."""
    for path in logs:
        with open(path, errors="replace") as log:
            for line in log:
                if rule := rule_of_output(line):
                    return f"{rule} {path.name}: {line}"
    causes = []
    while error:
        text = f"{type(error).__name__}: {error}".removeprefix("Failure: ")
        causes.append(f"{getattr(error, 'rule', None) or rule_of_error(text)} {text}")
        error = error.__context__
    causes += [f"{CRASH} node {node.id} has ended by itself: {node.last_word()}" for node in ended]
    return next((cause for cause in causes if not cause.startswith(OTHER)), causes[0])
