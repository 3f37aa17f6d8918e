# Sidekiq runs plain, scheduled and retried jobs, and records its heartbeat.
require "sidekiq/api"
require "sidekiq/cli"
require "sidekiq/launcher"

Redis.silence_deprecations = true
Sidekiq.logger.level = :error
Sidekiq.options.merge!(queues: %w[urgent default], concurrency: 2, poll_interval_average: 0.1)
Sidekiq.redis = { url: ENV.fetch("REDIS_URL") }

RESULTS = Thread::Queue.new

class Double
  include Sidekiq::Worker

  def perform(number) = RESULTS.push(2 * number)
end

class Failing
  include Sidekiq::Worker
  sidekiq_options queue: "urgent"

  def perform = raise("expected")
end

Sidekiq::Launcher.new(Sidekiq.options).run
Sidekiq::Client.push_bulk("class" => Double, "args" => [[1], [2], [3]])
Double.perform_in(0.05, 4)
Failing.perform_async
results = Array.new(4) { RESULTS.pop }.sort
raise "unexpected results: #{results}" unless results == [2, 4, 6, 8]

# Sidekiq only logs a failed heartbeat, which leaves the process unlisted.
sleep 0.05 until Sidekiq::ProcessSet.new.count == 1 && Sidekiq::RetrySet.new.size == 1
Sidekiq::RetrySet.new.kill_all
raise "the failed job is missing" unless Sidekiq::Stats.new.dead_size == 1
exit!(0)
