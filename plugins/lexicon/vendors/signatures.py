"""Has the daemon compute the signatures for which Lexicon would need the secret."""

from types import SimpleNamespace
from typing import Any

from componentize_py_types import Err
from portolan_requests import parts
from wit_world.exports import records
from wit_world.imports import credentials, http

from .failures import Failure, invalid


def _hex(function: Any, *arguments: Any) -> str:
    try:
        return bytes(function(*arguments)).hex()
    except Err as error:
        if isinstance(error.value, credentials.Error_Denied):
            raise Failure(records.Failure_NoResponse(http.Error_Denied(error.value.value))) from None
        raise invalid(error.value.value) from None


class Sha1:
    """Takes the place of `hashlib.sha1`."""

    message = b""

    def update(self, data: bytes) -> None:
        self.message += data

    def hexdigest(self) -> str:
        return _hex(credentials.digest, credentials.Hash.SHA1, parts(self.message))


def hmac_sha1(key: bytes, message: bytes, _hash: Any) -> Any:
    """Takes the place of `hmac.new`."""
    step = credentials.HmacStep(parts(message), credentials.Encoding.RAW)
    chain = credentials.HmacChain(credentials.Hash.SHA1, parts(key), [step])
    return SimpleNamespace(hexdigest=lambda: _hex(credentials.hmac, chain))
