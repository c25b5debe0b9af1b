"""Reads the phrases from which older clients and members derive the cause of an error."""

import pathlib
import re

from documents import ROOT


def source(path):
    return pathlib.Path(ROOT, path).read_text("utf-8")


def phrases():
    """Returns rows of the code, the status (empty: any), the phrase, and the words before a
    number."""
    rows = re.findall(r'\{REPLOG_CAUSE_(\w+),\s+REPLOG_(?:OK|(\w+)),\s+"(.*?)",\s+(?:NULL|"(.*)")',
                      source("src/base/cause_phrases.c"))
    return [(code.lower().replace("_", "-"), *rest) for code, *rest in rows]


def code_of_text(error):
    """Returns the code that follows from the text of a grpc.RpcError, or None."""
    return next((code for code, status, phrase, _ in phrases()
                 if status in ("", error.code().name) and phrase in error.details()), None)
