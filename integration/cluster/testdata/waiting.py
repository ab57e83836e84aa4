"""Works with boto3's defaults. With an argument, kills that process in the middle of the work."""
import collections
import os
import signal
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import boto3

s3, bucket = boto3.client("s3"), str(uuid.uuid4())
s3.create_bucket(Bucket=bucket)
SIZES = [100, 50_000, 1 << 20, 5 << 20, 24 << 20]
rounds, retries, stop = collections.Counter(), collections.Counter(), False


def call(name, **parameters):
    response = getattr(s3, name)(Bucket=bucket, **parameters)
    retries[name] += response["ResponseMetadata"]["RetryAttempts"]
    return response


def work(size, writes):
    key, body = f"{size}-{writes}", os.urandom(size)
    while not stop:
        if writes or not rounds[key]:
            body = os.urandom(8) + body[8:]
            call("put_object", Key=key, Body=body)
        assert call("get_object", Key=key)["Body"].read() == body, key
        assert call("list_objects_v2", Prefix=key)["Contents"][0]["Size"] == size, key
        rounds[key] += 1


def await_rounds(workers, n):
    before = rounds.copy()
    while sum(done >= n for done in (rounds.copy() - before).values()) < len(workers):
        for worker in workers:
            if worker.done():
                worker.result()
        time.sleep(0.05)


if len(sys.argv) > 1:
    with ThreadPoolExecutor(2 * len(SIZES)) as pool:
        running = [pool.submit(work, size, writes) for size in SIZES for writes in (True, False)]
        try:
            await_rounds(running, 1)
            os.kill(int(sys.argv[1]), signal.SIGKILL)
            await_rounds(running, 2)
        finally:
            stop = True
    for ended in running:
        ended.result()
    print("boto3", boto3.__version__, "rounds:", rounds.total(), "retries:", dict(retries))
