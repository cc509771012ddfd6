"""Stores numbers as an application without a Sentinel password does: application.py LIBRARY HOST PORT"""

import itertools
import sys
import time

import kombu
import redis
from django.conf import settings
from django.core.cache import cache

library, host, port = sys.argv[1:]
sentinels = [(host, int(port))]
master = redis.Sentinel(sentinels).master_for("cache")
broker = kombu.Connection(f"sentinel://{host}:{port}", transport_options={"master_name": "cache"})
options = {"CLIENT_CLASS": "django_redis.client.SentinelClient", "SENTINELS": sentinels}
backend = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://cache/0", "OPTIONS": options}
settings.configure(
    DJANGO_REDIS_CONNECTION_FACTORY="django_redis.pool.SentinelConnectionFactory", CACHES={"default": backend}
)
store = {
    "redis-py": lambda number: master.set(library, number),
    "kombu": lambda number: broker.Producer().publish(number, routing_key=library, retry=True),
    "django-redis": lambda number: cache.set(library, number),
}[library]
for number in itertools.count():
    try:
        store(number)
    except (redis.RedisError, kombu.exceptions.OperationalError) as error:
        print(repr(error), flush=True)
    time.sleep(0.05)
