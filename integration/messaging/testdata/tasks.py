"""A worker of Celery runs tasks, each of which succeeds at its second attempt."""
import os
import queue

from celery import Celery
from celery.contrib.testing.worker import start_worker

app = Celery(broker=os.environ["AWS_ENDPOINT_URL"].replace("http:", "sqs:"))
app.conf.broker_transport_options = {"is_secure": False, "wait_time_seconds": 1}
app.conf.worker_prefetch_multiplier = 50
results = queue.Queue()


@app.task(bind=True)
def square(self, n):
    if not self.request.retries:
        raise self.retry(countdown=0)
    results.put(n * n)


with start_worker(app, perform_ping_check=False, shutdown_timeout=120):
    for n in range(10):
        square.delay(n)
    assert sorted(results.get(timeout=120) for _ in range(10)) == [n * n for n in range(10)]
