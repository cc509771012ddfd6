"""Failures on their way through Lexicon."""

from wit_world.exports import records

MAX_MESSAGE = 500


class Failure(BaseException):
    """Carries a failure of the interface. It is no `Exception`, because Lexicon swallows some of those."""


def refused(status: int, message: str, retry_after: str | None = None) -> Failure:
    return Failure(records.Failure_Refused(records.Refusal(status, message[:MAX_MESSAGE], retry_after)))


def invalid(message: str) -> Failure:
    return Failure(records.Failure_Invalid(message))


def status_for(message: str, phrases: dict[str, int], otherwise: int) -> int:
    """The nearest HTTP status for the error of a vendor that has only texts."""
    return next((status for phrase, status in phrases.items() if phrase in message.lower()), otherwise)
