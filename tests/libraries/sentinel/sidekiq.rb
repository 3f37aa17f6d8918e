# One Sidekiq worker runs jobs before and after a failover.
require "sidekiq/cli"
require "sidekiq/launcher"

$stdout.sync = true
Redis.silence_deprecations = true
sentinels = ENV.fetch("SENTINELS").split(",").map do |address|
  host, port = address.split(":")
  { host: host, port: Integer(port), username: "discovery", password: "pw" }
end
# The test's timeout starts again with each line of output.
Sidekiq.logger.level = :fatal
Sidekiq.options.merge!(queues: ["default"], concurrency: 2)
Sidekiq.redis = { url: "redis://app:pw@jobs/1", sentinels: sentinels, role: :master }

RESULTS = Thread::Queue.new

class Double
  include Sidekiq::Worker

  def perform(number) = RESULTS.push(2 * number)
end

def run_jobs
  5.times { |number| Double.perform_async(number) }
  results = Array.new(5) { RESULTS.pop }.sort
  raise "unexpected results: #{results}" unless results == [0, 2, 4, 6, 8]
end

def killed?
  Sidekiq.redis { |redis| redis.exists?("killed") }
rescue Redis::BaseError
  false
end

Sidekiq::Launcher.new(Sidekiq.options).run
run_jobs
puts "ready"
sleep 0.1 until killed?
run_jobs
exit!(0)
