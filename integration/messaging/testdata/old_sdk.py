"""boto 2 sends forms to the URL of a queue, and asks SNS for responses in JSON."""
import json
import os
from urllib.parse import urlparse

import boto
from boto.regioninfo import RegionInfo
from boto.sqs.message import RawMessage

url = urlparse(os.environ["AWS_ENDPOINT_URL"])
place = dict(region=RegionInfo(name="us-east-1", endpoint=url.hostname), port=url.port, is_secure=False)
sqs, sns = boto.connect_sqs(**place), boto.connect_sns(**place)
for name, connection in ("sqs", sqs), ("sns", sns):  # boto would take both from the name of the host
    connection.auth_service_name, connection.auth_region_name = name, "us-east-1"

queue = sqs.create_queue("work", 60)
queue.set_message_class(RawMessage)
sqs.send_message(queue, "a <b>", message_attributes={"n": {"data_type": "Number", "string_value": "1"}})
[message] = queue.get_messages(message_attributes=["All"])
assert (message.get_body(), message.message_attributes["n"]["string_value"]) == ("a <b>", "1")
assert message.delete() and queue.count() == 0

topic = sns.create_topic("news")["CreateTopicResponse"]["CreateTopicResult"]["TopicArn"]
sns.subscribe_sqs_queue(topic, queue)
sns.publish(topic, "hello")
assert json.loads(queue.read(wait_time_seconds=20).get_body())["Message"] == "hello"
