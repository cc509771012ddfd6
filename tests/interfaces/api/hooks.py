"""What Schemathesis cannot read from the description."""

import ipaddress
import itertools
import re

import schemathesis
from examples import cut_stream
from urllib3.util import connection

SOURCES = itertools.cycle(ipaddress.ip_network("127.1.0.0/16").hosts())
connect = connection.create_connection


def connect_from_a_new_address(*arguments, **options):
    """The daemon delays each further wrong token from one address, up to 5 s, and every operation is sent with one."""
    return connect(*arguments, **options | {"source_address": (str(next(SOURCES)), 0)})


connection.create_connection = connect_from_a_new_address


@schemathesis.hook
def before_call(context, case, kwargs):
    # A wrong `cocoaSecret` is delayed like a wrong token, so the next one needs a new connection, too.
    kwargs["hooks"] = {"response": disconnect if case.path.endswith("ClusterInfo") else cut_stream}


def disconnect(response, **_):
    response.connection.close()


# What serde says of a wrong shape. For JSON Schema, 1.0 is an integer, and for the daemon it is not.
WRONG_SHAPE = re.compile(r"unknown field|missing field|unknown value|invalid type: (?!floating point)")


@schemathesis.check
def shape_is_understood(context, response, case):
    is_positive = case.meta and case.meta.generation.mode.is_positive
    # A merge patch can have any shape.
    if is_positive and response.status_code in (400, 422) and case.media_type == "application/json":
        assert not WRONG_SHAPE.search(response.text), "the schema allows a shape that the daemon does not take"
