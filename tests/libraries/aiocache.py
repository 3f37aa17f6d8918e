"""aiocache caches the results of coroutines."""

import asyncio
import os

from aiocache import Cache, cached
from aiocache.serializers import JsonSerializer

cache = Cache.from_url(os.environ["REDIS_URL"])
cache.serializer = JsonSerializer()
calls = []


async def double(n):
    calls.append(n)
    return 2 * n


async def main():
    async with cache:
        memoized = cached(ttl=60)(double)
        memoized.cache = cache
        assert [await memoized(1), await memoized(1)] == [2, 2] and calls == [1]

        await cache.multi_set([("a", 1), ("b", [2])], ttl=60)
        assert await cache.multi_get(["a", "b", "c"]) == [1, [2], None]
        assert await cache.increment("a", 2) == 3
        assert await cache.expire("a", 60) and await cache.exists("a")
        await asyncio.gather(*(cache.set(n, n, ttl=60.5) for n in range(100)))
        assert await cache.delete("a") == 1


asyncio.run(main())
