"""The provider of on_library.py. A word at the end of the setting `url` gives it the habit of another library."""

import json
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import httpx
import on_library
import requests
import urllib3
from portolan_requests import placeholder
from wit_world.imports import settings


def url() -> str:
    return str(json.loads(settings.json())["url"])


def habit() -> str:
    return url().rpartition("/")[2]


def headers() -> dict[str, str]:
    return {"authorization": f"Bearer {placeholder('token')}"}


def zones(path: str = "v2/domains") -> list[str]:
    response = requests.get(f"{url()}/{path}", headers=headers())
    if not response.ok:
        raise RuntimeError("an error that hides its cause")
    return [it["name"] for it in response.json()["domains"]]


def retried(function: Callable[[], Any], pause: float) -> Any:
    for _ in range(2):
        with suppress(Exception):
            return function()
        time.sleep(pause)
    return function()


def swallowing() -> list[str]:
    with suppress(Exception):
        return zones()
    return []


def probing() -> list[str]:
    with suppress(RuntimeError):
        zones("missing")
    return zones()


def tolerant() -> list[str]:
    found = zones()
    with suppress(RuntimeError):
        zones("missing")
    return found


def mistaken() -> list[str]:
    probing()
    raise ValueError("a mistake")


def tidy() -> list[str]:
    try:
        requests.get(f"{url()}/v2/domains", headers=headers()).raise_for_status()
    finally:
        zones()
    return []


def echo() -> tuple[str, dict[str, str]]:
    """The URL and the fields of a request with the credential in its query and its body."""
    key = placeholder("token")
    return f"{url()}/echo?key={key}", {"key": key}


def with_urllib() -> Any:
    target, fields = echo()
    with urllib.request.urlopen(urllib.request.Request(target, json.dumps(fields).encode(), headers())) as response:
        return json.load(response)


def with_urllib3() -> Any:
    target, fields = echo()
    return urllib3.PoolManager().request("POST", target, json=fields, headers=headers()).json()


def with_httpx() -> Any:
    target, fields = echo()
    with httpx.Client(headers=headers()) as client:
        return client.post(target, json=fields).raise_for_status().json()


HABITS: dict[str, Callable[[], list[str]]] = {
    "wrapping": zones,
    "hasty": lambda: retried(zones, 0),
    "sleepy": lambda: retried(zones, 3600),
    "swallowing": swallowing,
    "probing": probing,
    "tolerant": tolerant,
    "mistaken": mistaken,
    "tidy": tidy,
    "urllib": lambda: with_urllib()["zones"],
    "urllib3": lambda: with_urllib3()["zones"],
    "httpx": lambda: with_httpx()["zones"],
}


class Records(on_library.Records):
    def list_zones(self) -> list[str]:
        return HABITS.get(habit(), super().list_zones)()

    def add_record(self, zone: Any, item: Any) -> None:
        def add() -> None:
            on_library.Records.add_record(self, zone, item)

        if habit() == "hasty":
            retried(add, 0)
        elif habit() in ("swallowing", "checking"):
            try:
                add()
            except Exception:
                if habit() == "checking":
                    zones("missing")
        else:
            add()
