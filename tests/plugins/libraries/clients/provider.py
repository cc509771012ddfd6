"""Replaces the example's list of zones with requests such as a vendor's library makes."""

import json

import example
import requests
from portolan_requests import failures, placeholder
from wit_world.exports import records
from wit_world.imports import settings


class Records(example.Records):
    @failures(records)
    def list_zones(self):
        url, key = json.loads(settings.json())["url"], placeholder("token")
        print("placeholder", key, flush=True)
        fields = {"key": key}
        requests.post(url, params=fields, json=fields, headers={"x-key": "Key " + key + " {{token}}"})
        response = requests.post(url, data=fields, auth=("ann", key))
        response.raise_for_status()
        return response.json()["zones"]
