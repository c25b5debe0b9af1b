"""The codecs of Kafka's batches, by their numbers. The libraries are those that replogd needs."""

import ctypes
import gzip
import struct
from ctypes import byref, c_size_t

GZIP, SNAPPY, LZ4, ZSTD = range(1, 5)
MOST_BYTES = 13 << 20
snappy, lz4, zstd = map(ctypes.CDLL, ("libsnappy.so.1", "liblz4.so.1", "libzstd.so.1"))


def compress(codec, data, is_linked=False):
    """`is_linked` lets each block of LZ4 depend on the last one, which Java cannot read."""
    if codec <= GZIP:
        return gzip.compress(data, 1) if codec else data
    out = ctypes.create_string_buffer(2 * len(data) + 1000)
    room, size = c_size_t(len(out)), c_size_t(len(data))
    if codec == SNAPPY:
        assert snappy.snappy_compress(data, size, out, byref(room)) == 0
        return out[:room.value]
    preferences = struct.pack("=ii56x", 0, not is_linked)
    return out[:lz4.LZ4F_compressFrame(out, room, data, size, preferences) if codec == LZ4
               else zstd.ZSTD_compress(out, room, data, size, 1)]


def decompress(codec, data):
    if codec <= GZIP:
        return gzip.decompress(data) if codec else data
    if data.startswith(b"\x82SNAPPY\0"):  # from Java: a header, and blocks after their lengths
        parts, at = [], 16
        while at < len(data):
            end = at + 4 + int.from_bytes(data[at:at + 4], "big")
            parts.append(decompress(SNAPPY, data[at + 4:end]))
            at = end
        return b"".join(parts)
    out = ctypes.create_string_buffer(MOST_BYTES)
    room, size, context = c_size_t(len(out)), c_size_t(len(data)), ctypes.c_void_p()
    if codec == ZSTD:
        room.value = zstd.ZSTD_decompress(out, room, data, size)
        assert room.value <= MOST_BYTES
    elif codec == SNAPPY:
        assert snappy.snappy_uncompress(data, size, out, byref(room)) == 0
    else:
        assert data[4] & 32, "the blocks of the frame depend on each other"
        assert lz4.LZ4F_createDecompressionContext(byref(context), 100) == 0
        assert lz4.LZ4F_decompress(context, out, byref(room), data, byref(size), None) == 0
        lz4.LZ4F_freeDecompressionContext(context)
    return out[:room.value]
