"""SQS and SNS: rights across accounts, keys, endpoints and sources."""
import base64
import email
import http.server
import json
import os
import re
import socketserver
import subprocess
import tempfile
import threading
from pathlib import Path
from queue import Queue
from urllib.request import urlopen

from fixture import Who, account, allow, fails, main, policy, unique, until

owner, other = account(), account()


def from_service(service, action, source):
    return policy(allow(action, Principal={"Service": service + ".amazonaws.com"}, Condition={"ArnEquals": {"aws:SourceArn": source}}))


def new_queue(who=owner, **attributes):
    name = unique()
    return who.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"], f"arn:aws:sqs:us-east-1:{who.id}:{name}"


def new_topic(who=owner):
    """Returns a topic and the URL of a queue that gets its messages."""
    topic = who.sns.create_topic(Name=unique())["TopicArn"]
    url, arn = new_queue(who, Policy=from_service("sns", "sqs:SendMessage", topic))
    who.sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes={"RawMessageDelivery": "true"})
    return topic, url


def take(url, who=owner):
    [m] = until(lambda: who.sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20).get("Messages"))
    who.sqs.delete_message(QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])
    return m["Body"]


def serve(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def test_other_accounts_need_both_policies():
    topic, url = new_topic()
    fails("AccessDenied", other.sqs.send_message, QueueUrl=url, MessageBody="x")
    fails("AuthorizationError", other.sns.publish, TopicArn=topic, Message="x")
    owner.sqs.add_permission(QueueUrl=url, Label="l", AWSAccountIds=[other.id], Actions=["SendMessage"])
    owner.sns.add_permission(TopicArn=topic, Label="l", AWSAccountId=[other.id], ActionName=["Publish"])
    other.sqs.send_message(QueueUrl=url, MessageBody="a")
    other.sns.publish(TopicArn=topic, Message="b")
    assert [take(url), take(url)] == ["a", "b"]
    fails("AccessDenied", other.sqs.receive_message, QueueUrl=url)
    fails("AccessDenied", other.user().sqs.send_message, QueueUrl=url, MessageBody="x")
    fails("AuthorizationError", owner.user().sns.publish, TopicArn=topic, Message="x")


def test_keys_guard_messages():
    key = owner.kms.create_key()["KeyMetadata"]["Arn"]
    url, _ = new_queue(KmsMasterKeyId=key, VisibilityTimeout="0")
    user, secret = owner.user(allow("sqs:*")), unique()
    fails("KMS.AccessDeniedException", user.sqs.send_message, QueueUrl=url, MessageBody="x")
    for to in url, new_queue()[0]:
        owner.sqs.send_message(QueueUrl=to, MessageBody=secret)
    fails("KMS.AccessDeniedException", user.sqs.receive_message, QueueUrl=url)
    assert subprocess.run(["grep", "-rqs", secret, os.environ["SERVER_DATA"]]).returncode != 0
    assert take(url) == secret


def test_refused_deliveries_become_dead_letters():
    topic, _ = new_topic()
    url, dead = new_queue(Policy=from_service("sns", "sqs:SendMessage", topic))
    owner.sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=new_queue()[1],
                        Attributes={"RedrivePolicy": json.dumps({"deadLetterTargetArn": dead})})
    owner.sns.publish(TopicArn=topic, Message="refused")
    assert json.loads(take(url))["Message"] == "refused"


def test_buckets_and_alarms_are_sources():
    (topic, url), bucket = new_topic(), owner.bucket()
    direct, arn = new_queue(Policy=from_service("s3", "sqs:SendMessage", "arn:aws:s3:::" + bucket))
    owner.cloudwatch.put_metric_alarm(AlarmName="high", Namespace="a", MetricName="m", Statistic="Sum", Period=60, Threshold=1,
                                      EvaluationPeriods=1, ComparisonOperator="GreaterThanThreshold", AlarmActions=[topic])
    owner.cloudwatch.set_alarm_state(AlarmName="high", StateValue="ALARM", StateReason="test")
    assert json.loads(take(url))["AlarmName"] == "high"
    rules = dict(Bucket=bucket, NotificationConfiguration={
        "TopicConfigurations": [{"TopicArn": topic, "Events": ["s3:ObjectCreated:*"]}],
        "QueueConfigurations": [{"QueueArn": arn, "Events": ["s3:ObjectRemoved:*"]}]})
    fails("InvalidArgument", owner.s3.put_bucket_notification_configuration, **rules)
    owner.sns.set_topic_attributes(TopicArn=topic, AttributeName="Policy",
                                   AttributeValue=from_service("s3", "sns:Publish", "arn:aws:s3:::" + bucket))
    owner.s3.put_bucket_notification_configuration(**rules)
    assert "s3:TestEvent" in take(url)
    owner.s3.put_object(Bucket=bucket, Key="k")
    owner.s3.delete_object(Bucket=bucket, Key="k")
    assert "ObjectCreated:Put" in take(url)
    until(lambda: "ObjectRemoved:Delete" in take(direct))


def test_http_is_confirmed_signed_retried_and_guarded():
    posts, statuses = Queue(), [200, 503, 200]

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            posts.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(statuses.pop(0))
            self.end_headers()

    topic, port = new_topic()[0], serve(http.server.HTTPServer(("127.0.0.1", 0), Handler))
    fails("AuthorizationError", owner.sns.subscribe, TopicArn=topic, Protocol="http", Endpoint="http://169.254.169.254/")
    retries = json.dumps({"healthyRetryPolicy": {"minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": 1}})
    owner.sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=f"http://127.0.0.1:{port}/", Attributes={"DeliveryPolicy": retries})
    owner.sns.publish(TopicArn=topic, Message="too early")
    urlopen(posts.get(timeout=120)["SubscribeURL"])
    owner.sns.publish(TopicArn=topic, Message="hello")
    first, m = posts.get(timeout=120), posts.get(timeout=120)
    assert (m["Message"], m["MessageId"]) == ("hello", first["MessageId"])
    with tempfile.TemporaryDirectory() as d:
        Path(d, "cert").write_bytes(urlopen(m["SigningCertURL"]).read())
        Path(d, "signature").write_bytes(base64.b64decode(m["Signature"]))
        signed = "".join(f"{k}\n{m[k]}\n" for k in ["Message", "MessageId", "Timestamp", "TopicArn", "Type"])
        subprocess.run("openssl pkeyutl -verify -certin -inkey cert -sigfile signature -rawin -digest sha1".split(),
                       input=signed.encode(), cwd=d, check=True)


def mail():
    mails = Queue()

    class Relay(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(b"220 ready\r\n")
            for line in self.rfile:
                if line.startswith(b"DATA"):
                    self.wfile.write(b"354 go on\r\n")
                    mails.put(email.message_from_bytes(b"".join(iter(self.rfile.readline, b".\r\n")).replace(b"\n..", b"\n.")))
                self.wfile.write(b"221 bye\r\n" if line.startswith(b"QUIT") else b"250 ok\r\n")

    socketserver.TCPServer.allow_reuse_address = True
    serve(socketserver.TCPServer((f"127.25.{os.getppid() >> 8 & 255}.{os.getppid() & 255}", 2525), Relay))
    topic, _ = new_topic()
    owner.sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="ann@example.com")
    urlopen(re.search(r"http\S+", mails.get(timeout=120).get_payload(decode=True).decode())[0])
    owner.sns.publish(TopicArn=topic, Subject="News", Message="hello")
    got = mails.get(timeout=120)
    assert got["Subject"] == "News" and got.get_payload(decode=True).startswith(b"hello"), got


def before_backup():
    Who().sqs.send_message(QueueUrl=new_topic(Who())[1], MessageBody="kept")


def after_restore():
    root = Who()
    [url] = root.sqs.list_queues()["QueueUrls"]
    root.sns.publish(Message="new", **root.sns.list_topics()["Topics"][0])
    assert [take(url, root), take(url, root)] == ["kept", "new"]


main(globals())
