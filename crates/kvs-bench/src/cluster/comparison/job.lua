-- The life of one job in a queue library, in 14 calls. Like BullMQ, it derives the job's keys from a prefix.
local counter, waiting, active, events, done, meta = unpack(KEYS)
local prefix, payload = ARGV[1], ARGV[2]

-- A producer adds the job.
local id = redis.call("INCR", counter)
redis.call("HSET", prefix .. id, "name", "job", "data", payload, "opts", "{}", "delay", 0)
redis.call("LPUSH", waiting, id)
redis.call("XADD", events, "*", "event", "waiting", "job", id)

-- A worker takes it.
redis.call("HEXISTS", meta, "paused")
local taken = redis.call("RPOPLPUSH", waiting, active)
local hash, lock = prefix .. taken, prefix .. taken .. ":lock"
redis.call("SET", lock, "token", "PX", 30000)
redis.call("HINCRBY", hash, "attempts", 1)
local job = redis.call("HGETALL", hash)

-- The worker finishes it.
redis.call("LREM", active, -1, taken)
redis.call("DEL", lock)
redis.call("ZADD", done, taken, taken)
redis.call("HSET", hash, "result", "null")
redis.call("XADD", events, "*", "event", "completed", "job", taken)
return #job
