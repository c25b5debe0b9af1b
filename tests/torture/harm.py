"""Harms the files of a member, and tells which values that may have cost."""

import contextlib
import dataclasses
import pathlib
import random

from damage import flip_bit
from faulty_system import FaultySystem
from harness import Node

# The files of each kind, and its weight.
KINDS = {"store/runs/*.run": 6, "store/*.sst": 6, "wal/*.seg": 4, "store/MANIFEST-*": 2,
         "store/CURRENT": 0.5, "wal/MANIFEST": 1, "wal/VOTE": 1, "wal/END": 0.5, "[Sat]*[Bes]": 0.5}
HOW = {"flip": 6, "cut": 2, "delete": 2, "sector": 1.5}
NEAR_BYTES = 80 << 10  # damage costs its block of a table, or its group of the WAL
TAG_BYTES = 24


@dataclasses.dataclass
class Harm:
    node: Node
    kind: str
    how: str
    path: pathlib.Path
    offset: int
    region: bytes  # what may have become unreadable
    table: bytes = b""  # the same if the store does not open

    def __str__(self) -> str:
        name = self.path.relative_to(self.node.dir)
        return f"member {self.node.id}: {self.how} {name} at {self.offset}"

    @property
    def loses_file(self) -> bool:
        return self.how in ("cut", "delete") or (self.path.suffix == ".sst"
                                                 and len(self.region) > 2 * NEAR_BYTES)

    @property
    def shuts_store(self) -> bool:
        return (self.kind in ("store/MANIFEST-*", "store/CURRENT")
                or self.loses_file and self.path.suffix == ".sst")

    def hits(self, value: bytes, harms: list["Harm"]) -> bool:
        is_shut = self.table and any(h.shuts_store for h in harms if h.node == self.node)
        region = self.table if is_shut else self.region
        return value[:TAG_BYTES] in region or value[-TAG_BYTES:] in region


def draw(rng: random.Random, weights: dict[str, float]) -> str:
    return rng.choices(list(weights), list(weights.values()))[0]


def harm(rng: random.Random, node: Node, system: FaultySystem, kind: str) -> Harm | None:
    """Returns None if the file has gone meanwhile, or is empty."""
    paths = sorted(p for p in pathlib.Path(node.dir).glob(kind) if p.is_file())
    how = draw(rng, HOW)
    if not paths or (how == "sector" and (system.dir / "sector").exists()):
        return None
    path = rng.choice(paths)
    with contextlib.suppress(FileNotFoundError):
        data = path.read_bytes()
        used = len(data.rstrip(b"\0"))
        if not used:
            return None
        offset = 0 if how == "delete" else rng.randrange(used)
        region = data[max(offset - NEAR_BYTES, 0):offset + NEAR_BYTES]
        if how in ("cut", "delete"):
            region = data[max(offset - NEAR_BYTES, 0):]
        if path.suffix == ".sst" and (how == "cut" or offset > 0.9 * used - 8192):
            region = data  # the index of a table is at its end
        if how == "flip":
            flip_bit(path, offset)
        elif how == "cut":
            with path.open("r+b") as file:
                file.truncate(offset)
        elif how == "delete":
            path.unlink()
        else:
            system.break_sector(path, offset)
        return Harm(node, kind, how, path, offset, region, data if path.suffix == ".sst" else b"")
    return None


def harm_value(rng: random.Random, node: Node, values: list[bytes], at: int) -> Harm | None:
    """Flips a bit of a value in the runs, if they have it. That may cost its batch of two, and in a
    compressed run the later values."""
    region = values[max(at - 1, 0)]
    for value in values[at:]:
        region += value if len(region) < 2 * NEAR_BYTES else b""
    for path in sorted(pathlib.Path(node.dir).glob("store/runs/*.run")):
        with contextlib.suppress(FileNotFoundError):
            if (offset := path.read_bytes().find(values[at][:TAG_BYTES])) >= 0:
                offset += rng.randrange(TAG_BYTES)
                flip_bit(path, offset)
                return Harm(node, "store/runs/*.run", "flip", path, offset, region)
    return None
