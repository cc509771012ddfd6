"""Importing this module makes `requests`, and every library on top of it, send through the daemon.

Give a library `placeholder("token")` where it wants the credential. The daemon puts the credential in its place.
"""

import base64
import codecs
import io
import netrc  # noqa: F401 - requests imports it at its first request, when there are no files any more.
import re
import secrets
from contextlib import ContextDecorator, suppress
from dataclasses import dataclass
from http.client import HTTPMessage
from types import SimpleNamespace
from typing import Any

import requests
from componentize_py_types import Err
from requests.adapters import HTTPAdapter
from urllib3 import HTTPResponse
from wit_world.imports import credentials, http
from wit_world.imports.credentials import Encoding

# The daemon sets these itself.
HOP_HEADERS = {"host", "content-length", "transfer-encoding", "connection", "te", "expect"}
# The name of the credential for each placeholder of this call.
_names: dict[bytes, str] = {}

for _codec in ("ascii", "cp1252", "idna", "latin-1", "utf-8-sig", "utf-16"):
    codecs.lookup(_codec)


class NoResponse(requests.ConnectionError):
    """A request that the daemon has refused, or that got no answer. `error` is that of `http.send`."""

    def __init__(self, error: Any) -> None:
        super().__init__(error.value)
        self.error = error


def placeholder(name: str) -> str:
    """A random text that stands for a credential until this call ends. It cannot be made at a module's top level."""
    # The top level runs during the build, where this import fails. A text from there would be the same in every call.
    credentials.names()
    text = secrets.token_hex(16)
    _names[text.encode()] = name
    return text


def parts(data: bytes, encoding: Any = Encoding.RAW) -> list[Any]:
    """Splits data at its placeholders, for a request or for `credentials.hmac` and `digest`."""
    pieces = re.split(b"(" + b"|".join(_names) + b")", data) if _names else [data]
    return [
        credentials.Part_Secret(credentials.Secret(_names[it], encoding))
        if it in _names
        else credentials.Part_Bytes(it)
        for it in pieces
        if it
    ]


@dataclass
class failures(ContextDecorator):
    """A decorator that turns the exceptions of `requests` into the failures of `wit_world.exports.records`."""

    interface: Any

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: Any, _traceback: object) -> None:
        if isinstance(error, NoResponse):
            raise Err(self.interface.Failure_NoResponse(error.error))
        if isinstance(error, requests.RequestException):
            refusal = self.interface.Refusal(500, str(error), None)
            if (it := error.response) is not None:
                refusal = self.interface.Refusal(it.status_code, it.text, it.headers.get("retry-after"))
            raise Err(self.interface.Failure_Refused(refusal))


def _word(text: bytes) -> Any:
    if text in _names:
        return credentials.Word_Credential(_names[text])
    if any(it in text for it in _names):
        raise NoResponse(http.Error_Invalid("in Basic authentication, a credential must be the whole user or password"))
    return credentials.Word_Text(text.decode("latin-1"))


def _header(value: str | bytes) -> list[Any]:
    value = value.encode("latin-1") if isinstance(value, str) else value
    pair = b""
    if value[:6].lower() == b"basic ":
        with suppress(ValueError):
            pair = base64.b64decode(value[6:])
    if not any(it in pair for it in _names):
        return parts(value)
    if pair in _names:
        return parts(value[:6] + pair, Encoding.BASE64)
    user, _, password = pair.partition(b":")
    return [*parts(value[:6]), credentials.Part_BasicPair((_word(user), _word(password)))]


def _bytes(body: Any) -> bytes:
    if isinstance(body, str):
        return body.encode()
    if isinstance(body, bytes | bytearray):
        return bytes(body)
    return _bytes(body.read()) if hasattr(body, "read") else b"".join(map(_bytes, body or []))


def _body(request: Any) -> list[Any]:
    body, kind = _bytes(request.body), str(request.headers.get("content-type"))
    # Many libraries send JSON without saying so.
    if "json" in kind or body.lstrip().startswith((b"{", b"[")):
        return parts(body, Encoding.JSON)
    return parts(body, Encoding.FORM if "urlencoded" in kind else Encoding.RAW)


def send(adapter: Any, request: Any, *_arguments: Any, **_options: Any) -> requests.Response:
    """Replaces `HTTPAdapter.send`. Timeouts, retries, proxies and certificates are the daemon's concern."""
    if request.method not in http.Method.__members__:
        raise NoResponse(http.Error_Invalid(f"a plugin cannot send the method {request.method}"))
    # requests has made a header of the URL's user.
    url = parts(requests.utils.urldefragauth(request.url).encode(), Encoding.FORM)
    headers = [(name, _header(it)) for name, it in request.headers.items() if name.lower() not in HOP_HEADERS]
    try:
        answer = http.send_parts(http.PartsRequest(http.Method[request.method], url, headers, _body(request)))
    except Err as error:
        raise NoResponse(error.value) from None
    # The body has arrived whole, and masking may have changed its length.
    received: Any = [(name, value) for name, value in answer.headers if name not in HOP_HEADERS]
    # requests reads cookies from here.
    original: Any = SimpleNamespace(msg=HTTPMessage(), isclosed=lambda: True, close=lambda: None)
    for name, value in received:
        original.msg[name] = value
    body = io.BytesIO(answer.body)
    raw = HTTPResponse(body, received, answer.status, preload_content=False, original_response=original)
    response: requests.Response = adapter.build_response(request, raw)
    # Guessing an encoding would need codecs that the component lacks.
    response.encoding = response.encoding or "utf-8"
    return response


HTTPAdapter.send = send
