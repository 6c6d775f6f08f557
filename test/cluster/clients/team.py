"""team.py URL - a team's RQ application, for ../teams.py.

It adds and does jobs until its standard input closes, and prints how many. Any error ends the process."""
import select
import sys

import redis
from rq import Queue, SimpleWorker

connection = redis.Redis.from_url(sys.argv[1])
queue = Queue(connection=connection)
count = 0
while count == 0 or not select.select([sys.stdin], [], [], 0)[0]:
    jobs = [queue.enqueue("operator.neg", number, result_ttl=60) for number in range(10)]
    SimpleWorker([queue], connection=connection).work(burst=True, logging_level="WARNING")
    assert [job.return_value() for job in jobs] == [-number for number in range(10)]
    count += len(jobs)
print(count)
