"""Reads the files for TLS. gRPC would report each of their faults as a failed connection."""

import binascii
import os
import re
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from ._errors import ReplogError

MAX_FILE_BYTES = 16 << 20
CERTIFICATE = re.compile(rb"-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)-----END ")
KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----")
ENCRYPTED = re.compile(rb"-----BEGIN ENCRYPTED |Proc-Type: 4,ENCRYPTED")
# PEM, also in base64 or without its first line.
CONTENT = re.compile(r"-----|\n|\\n|LS0tLS1|^M[A-Za-z0-9+/]{60}")


@dataclass(frozen=True, repr=False)
class Tls:
    """Names of PEM files. They are read again after a connection has failed.

    Attributes:
        ca: The authorities that have signed the members' certificates; None: those of gRPC.
        cert: The certificate of the client; None if it uses a token.
        key: The private key of `cert`.
    """

    ca: str | Path | None = None
    cert: str | Path | None = None
    key: str | Path | None = None

    def __repr__(self) -> str:
        ca, cert, key = ("<hidden>" if _is_content(name) else repr(name)
                         for name in (self.ca, self.cert, self.key))
        return f"Tls(ca={ca}, cert={cert}, key={key})"


def read_files(tls: Tls) -> tuple[bytes | None, bytes | None, bytes | None]:
    """Returns the authorities, the key and the certificate, or raises "INVALID_ARGUMENT"."""
    if bool(tls.cert) != bool(tls.key):
        raise ReplogError("INVALID_ARGUMENT", "Tls needs both cert and key, or neither")
    ca = _read_certificates("ca", tls.ca) if tls.ca else None
    if not tls.cert or not tls.key:
        return ca, None, None
    cert = _read_certificates("cert", tls.cert)
    return ca, _read_key(tls.key, tls.cert), cert


def advice(tls: Tls) -> str:
    """Returns the next step after a failed handshake."""
    own = f", and the member must trust {tls.cert}" if tls.cert else ""
    return (f"check the certificates: that of the member must be valid, name its host, and come "
            f"from {f'an authority in {tls.ca}' if tls.ca else 'a public authority'}{own}")


def _is_content(name: object) -> bool:
    if isinstance(name, str | os.PathLike):
        return bool(CONTENT.search(os.fspath(name))) and not os.path.exists(name)
    return name is not None


def _fault(field: str, name: str | Path, cause: str) -> ReplogError:
    return ReplogError("INVALID_ARGUMENT", f"TLS {field} file {name} {cause}")


def _read(field: str, name: str | Path) -> bytes:
    if _is_content(name):
        raise ReplogError("INVALID_ARGUMENT", f"TLS {field} is not a file name, but looks like PEM "
                                              "text: pass the name of its file, as str or Path")
    try:
        with open(name, "rb") as file:
            content = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise _fault(field, name, f"cannot be read: {error.strerror}") from None
    if len(content) > MAX_FILE_BYTES:
        raise _fault(field, name, f"is too large, limit {MAX_FILE_BYTES >> 20} MiB")
    if not content.strip():
        raise _fault(field, name, "is empty")
    if b"-----BEGIN " not in content:
        raise _fault(field, name, "is not in PEM format: convert it with openssl")
    return content


def _read_certificates(field: str, name: str | Path) -> bytes:
    content = _read(field, name)
    if not (blocks := CERTIFICATE.findall(content)):
        raise _fault(field, name, "contains a private key, but no certificate: are they swapped?"
                     if KEY.search(content) else "contains no complete PEM certificate")
    ends = [_end_of(block) for block in (blocks if field == "ca" else blocks[:1])]
    if not (known := [end for end in ends if end]):
        raise _fault(field, name, "contains a damaged PEM certificate")
    # The start is left to the handshake, because the member's clock decides about it.
    if (end := max(known)) <= datetime.now(UTC):
        raise _fault(field, name, f"has expired on {end:%Y-%m-%d %H:%M:%S} UTC: renew it")
    return content


def _read_key(name: str | Path, cert: str | Path) -> bytes:
    content = _read("key", name)
    if ENCRYPTED.search(content):
        raise _fault("key", name, "is encrypted: remove the passphrase with openssl pkey")
    if not KEY.search(content):
        raise _fault("key", name, "contains a certificate, but no private key: are they swapped?"
                     if CERTIFICATE.search(content) else "contains no PEM private key")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # the member decides which keys are too weak
    try:
        context.load_cert_chain(cert, name, password="")
    except OSError as error:
        is_other = re.search("MISMATCH|NO_CERTIFICATE_ASSIGNED", str(error))
        raise _fault("key", name, f"does not match the certificate in {cert}" if is_other else
                     f"or the certificate in {cert} is damaged PEM") from None
    return content


def _elements(der: bytes) -> list[tuple[int, bytes]]:
    """Returns the tags and the contents of successive DER elements."""
    found = []
    while der:
        size, start = der[1], 2
        if size & 0x80:
            start += size & 0x7f
            size = int.from_bytes(der[2:start], "big")
        if start + size > len(der):
            raise ValueError("element is cut off")
        found.append((der[0], der[start:start + size]))
        der = der[start + size:]
    return found


def _end_of(block: bytes) -> datetime | None:
    """Returns notAfter of a certificate (RFC 5280, 4.1), or None if it is damaged."""
    try:
        certificate = _elements(binascii.a2b_base64(block))[0][1]
        fields = [content for tag, content in _elements(_elements(certificate)[0][1])
                  if tag != 0xa0]  # without the optional version
        tag, end = _elements(fields[3])[1]
        century = b"" if tag == 0x18 else b"19" if end >= b"50" else b"20"
        return datetime.strptime((century + end).decode(), "%Y%m%d%H%M%S%z")
    except (ValueError, IndexError):
        return None


def hint(tls: Tls | None, details: str) -> str:
    """Returns an addition to a connection error that may be caused by TLS, or by its absence."""
    if not tls:
        return "; if the members use TLS, pass tls=" if "parsing HTTP/2" in details else ""
    may_be_refused = tls.cert and "Endpoint read failed" in details
    return f"; the member may have refused the certificate {tls.cert}" if may_be_refused else ""
