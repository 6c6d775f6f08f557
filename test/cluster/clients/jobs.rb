# jobs.rb LIBRARY PORT ROLE NODES - sends or does jobs with Sidekiq, as ../libraries_test.c describes.
# ../lib/applications.py describes what differs if NODES is "restart".
_, port, role, nodes = ARGV
require role == 'worker' ? 'sidekiq/cli' : 'sidekiq'

$stdout.sync = true
Redis.silence_deprecations = true if Sidekiq::VERSION.start_with?('6.')
Sidekiq.logger.reopen($stderr).level = :warn
lines = ENV.fetch('CONNECT', '')
lines.empty? ? ENV['REDIS_URL'] = "redis://127.0.0.1:#{port}/0" : eval(lines)

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 } # in whole seconds

  def perform(number, _kind = nil)
    print "done #{number}\n"
  end
end

# A middleware, because a job cannot see its own attempts.
class FailFirstAttempt
  def call(_worker, job, _queue)
    number, kind = job['args']
    return yield if kind != 'retried' || job.key?('retry_count')

    print "raised #{number}\n"
    raise 'the first attempt fails'
  end
end

# Shortens the waits of Sidekiq's own scheduler. No setting removes their random parts of up to 10 seconds.
def hurry_scheduler
  %w[sidekiq/job_retry sidekiq/scheduled].each { |file| require file }
  Sidekiq::JobRetry.define_method(:rand) { |*| 0 }
  Sidekiq::Scheduled::Poller.prepend(Module.new do
    def initial_wait; end
    def poll_interval_average(*) = 0.1
  end)
end

def send_and_report(number, kind)
  kind == 'scheduled' ? Job.perform_in(0.3, number) : Job.perform_async(number, kind)
  print "sent #{number}\n"
rescue StandardError => e
  warn e.inspect
  print "failed #{number}\n"
end

puts 'ready'
if role == 'worker'
  hurry_scheduler if nodes == 'restart'
  Sidekiq.configure_server { |config| config.server_middleware { |chain| chain.add(FailFirstAttempt) } }
  $LOADED_FEATURES << File.expand_path(__FILE__) # Sidekiq needs a file to require, but this one runs already
  Sidekiq::CLI.instance.parse(['--require', $LOADED_FEATURES.last, '--environment', 'production'])
  Thread.new { $stdin.read && exit!(0) }
  Sidekiq::CLI.instance.run
end
$stdin.each_line do |line|
  nodes == 'restart' ? send_and_report(*line.split) : Job.perform_bulk(line.split.map { |number| [number] })
end
