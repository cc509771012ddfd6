"""A notifier for the chat in chat.py. wit/notify.wit says what each method does."""

# The component has only the modules that are imported here, at the top.
import json

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.notify import (
    Failure,
    Failure_NoResponse,
    Failure_Permanent,
    Failure_Throttled,
    Failure_Transient,
    Failure_UnknownOutcome,
    Notification,
    Pace,
    Service,
    Throttle,
)
from wit_world.imports import http, settings
from wit_world.imports.http import Method


class Notify(exports.Notify):
    def describe(self) -> Service:
        return Service(grouped=True, pace=Pace(burst=5, interval_ms=1000, scope=""), max_text_bytes=1000)

    def deliver(self, notification: Notification) -> None:
        url = json.loads(settings.json())["url"] + "/messages"
        # The daemon replaces {{token}} with the credential of that name.
        headers = [("authorization", "Bearer {{token}}"), ("content-type", "application/json")]
        # If your service finds markup or mentions in a text, escape them here.
        body = json.dumps({"text": notification.text}).encode()
        try:
            response = http.send(http.Request(Method.POST, url, headers, body))
        except Err as error:
            raise Err(Failure_NoResponse(error.value)) from None
        # Some services report errors with the status 200. For those, read the body, too.
        if response.status >= 300:
            raise Err(failure(response))


def failure(response: http.Response) -> Failure:
    message = f"the chat answers {response.status}: {response.body.decode(errors='replace')}"
    if response.status == 429:
        seconds = dict(response.headers).get("retry-after", "")
        return Failure_Throttled(Throttle(message, min(int(seconds), 3600) * 1000 if seconds.isdecimal() else None))
    if response.status in (408, 503):
        return Failure_Transient(message)
    return Failure_UnknownOutcome(message) if response.status >= 500 else Failure_Permanent(message)
