# jobs.rb LIBRARY PORT ROLE NODES - sends or does jobs with Sidekiq, as ../libraries_test.c describes.
# ../lib/applications.py describes what differs if NODES is "restart".
_, port, role, nodes = ARGV
require role == 'worker' ? 'sidekiq/cli' : 'sidekiq'

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
lines = ENV.fetch('CONNECT', '')
lines.empty? ? Sidekiq.redis = { url: "redis://127.0.0.1:#{port}/0" } : eval(lines)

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
  Thread.new { $stdin.read && exit!(0) }
  Sidekiq::CLI.instance.run
end
$stdin.each_line do |line|
  Job.perform_bulk(line.split.map { |number| [number] })
  print "sent #{line}" if nodes == 'restart'
rescue StandardError => e
  raise unless nodes == 'restart'

  warn e.inspect
  print "failed #{line}"
end
