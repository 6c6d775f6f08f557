# jobs.rb LIBRARY PORT ROLE - sends or does jobs with Sidekiq, as ../libraries_test.c describes.
_, port, role = ARGV
require role == 'worker' ? 'sidekiq/cli' : 'sidekiq'

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
# The client must not give up on a BRPOP, because the reply with a job might be on its way.
Sidekiq.redis = { url: "redis://127.0.0.1:#{port}/0", network_timeout: 120 }

class Job
  include Sidekiq::Worker

  def perform(number)
    print "done #{number}\n"
  end
end

puts 'ready'
if role == 'worker'
  $LOADED_FEATURES << File.expand_path(__FILE__) # Sidekiq needs a file to require, but this one runs already
  Sidekiq::CLI.instance.parse(['--require', $LOADED_FEATURES.last, '--environment', 'production'])
  Sidekiq::CLI.instance.run
end
$stdin.each_line do |line|
  puts(line.split.map { |number| "sending #{number}" })
  Job.perform_bulk(line.split.map { |number| [number] })
rescue Redis::CommandError => e
  warn e.message
  sleep 0.1
  retry
end
