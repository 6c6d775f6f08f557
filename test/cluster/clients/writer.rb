# writer.rb KEY CODE AFTER HOST PORT ADDRESS... - the writer for redis-rb. See the program matrix.
require 'redis'

def connect(code, host, port, nodes, name)
  binding.eval(code)
end

$stdout.sync = true
key, code, after, host, port, *addresses = ARGV
nodes = addresses.map { |address| { host: address, port: port.to_i } }
client = nil
loop do
  began = Time.now.to_f
  begin
    client ||= connect(code, host, port.to_i, nodes, 'test')
    count = client.incr(key)
    puts "wrote #{began} #{Time.now.to_f} #{count}"
  rescue Redis::BaseError => e
    puts "failed #{began} #{Time.now.to_f} #{e.inspect}"
    client = nil if after == 'replace'
  end
  sleep 0.05
end
