"""CloudWatch Logs."""
import base64
import gzip
import os
import time

from fixture import DENIED, Who, account, allow, fails, main, pages, policy, unique, until

INVALID = "InvalidParameterException"
who, now = Who(), int(time.time() * 1000)
logs = who.logs


def group(name=None, client=logs, **more):
    g = dict(logGroupName=name or unique())
    client.create_log_group(**g, **more)
    client.create_log_stream(**g, logStreamName="s")
    return g


def batch(g, *texts, at=now, stream="s"):
    return dict(g, logStreamName=stream, logEvents=[dict(timestamp=at, message=t) for t in texts])


def messages(g, **more):
    return [e["message"] for e in logs.filter_log_events(**g, **more)["events"]]


def test_requests_of_agents():
    def compress(request, **_):
        request.data, request.headers["Content-Encoding"] = gzip.compress(request.data), "gzip"

    g, agent, headers = group("agent"), Who().logs, []
    agent.meta.events.register("before-sign.*.PutLogEvents", compress)
    agent.meta.events.register("after-call", lambda http_response, **_: headers.extend(http_response.raw.headers))
    entity = dict(keyAttributes={"Type": "Service", "Name": "a"}, attributes={"PlatformType": "AWS::EC2"})
    agent.put_log_events(**batch(g, *["é" * 39] * 10000), sequenceToken="stale", entity=entity)
    assert "x-amzn-RequestId" in headers
    fails(INVALID, agent.put_log_events, **batch(g, "x" * (2**20 - 25)))


def after_kill():
    assert messages(dict(logGroupName="agent")) == ["é" * 39] * 10000


def test_pages_and_retention():
    g = group()
    logs.create_log_stream(**g, logStreamName="s2")
    logs.put_log_events(**batch(g, "b", "c"))
    logs.put_log_events(**batch(g, "a", stream="s2", at=now - 2 * 86400000))
    assert [e["message"] for e in pages(logs, "filter_log_events", "events", **g)] == list("abc")
    for order in dict(orderBy="LastEventTime"), dict(descending=True, logStreamNamePrefix="s"):
        assert [s["logStreamName"] for s in pages(logs, "describe_log_streams", "logStreams", **g, **order)] == ["s2", "s"]
    get = lambda **more: logs.get_log_events(**g, logStreamName="s", limit=1, **more)
    end = get()["nextForwardToken"]
    assert get(nextToken=end)["nextForwardToken"] == end
    assert get(nextToken=get()["nextBackwardToken"])["events"][0]["message"] == "b"
    logs.put_log_events(**batch(g, "d"))
    assert get(nextToken=end)["events"][0]["message"] == "d"
    stored = lambda: logs.describe_log_groups(logGroupNamePrefix=g["logGroupName"])["logGroups"][0]["storedBytes"]
    logs.delete_log_stream(**g, logStreamName="s")
    assert messages(g) == ["a"] and stored()
    logs.put_retention_policy(**g, retentionInDays=1)
    assert messages(g) == []
    until(lambda: not stored())


def test_metric_filter():
    g, t = group(), dict(metricNamespace="Shop", metricName="Time", metricValue="$.ms", dimensions={"Page": "$.page"})
    f = dict(g, filterName="f", filterPattern="{$.ms > 1}")
    fails(INVALID, logs.put_metric_filter, **f, metricTransformations=[t | dict(metricNamespace="AWS/EC2")])
    logs.put_metric_filter(**f, metricTransformations=[t])
    logs.put_log_events(**batch(g, '{"ms":9}', *['{"ms":%d,"page":"a"}' % n for n in range(4)]))
    got = who.cloudwatch.get_metric_statistics(Namespace="Shop", MetricName="Time", Dimensions=[dict(Name="Page", Value="a")],
                                               StartTime=now // 1000 - 120, EndTime=now // 1000 + 120, Period=60, Statistics=["Sum"])
    assert got["Datapoints"][0]["Sum"] == 5, got


def test_rights():
    g, arn = group("rights", deletionProtectionEnabled=True), f"arn:aws:logs:us-east-1:{who.id}:log-group:rights"
    fails("ValidationException", logs.delete_log_group, **g)
    for resource in arn, arn + ":*":
        who.user(allow("logs:*", Resource=resource)).logs.filter_log_events(**g)
        denied = who.user(allow("logs:*"), allow("logs:*", Effect="Deny", Resource=resource))
        fails(DENIED, denied.logs.filter_log_events, logGroupIdentifier=arn)
    user = who.user(allow("ec2:*"))
    fails(DENIED, user.logs.put_log_events, **batch(g, "a"))
    logs.put_resource_policy(resourceArn=arn, policyDocument=policy(allow("logs:*", user.arn)))
    user.logs.put_log_events(**batch(g, "a"))
    fails(DENIED, user.logs.filter_log_events, **g)
    fails("ResourceNotFoundException", account().logs.filter_log_events, logGroupIdentifier=arn)
    fails("UnauthorizedOperation", user.ec2.create_flow_logs, ResourceType="VPC", TrafficType="ALL", LogGroupName="g",
          ResourceIds=[user.ec2.describe_vpcs()["Vpcs"][0]["VpcId"]], DeliverLogsPermissionArn=f"arn:aws:iam::{who.id}:role/r")


def test_key():
    key = who.kms.create_key()["KeyMetadata"]["Arn"]
    fails(DENIED, group, kmsKeyId=key)
    service = allow("kms:*", Principal={"Service": "logs.us-east-1.amazonaws.com"},
                    Condition={"ArnLike": {"kms:EncryptionContext:aws:logs:arn": "arn:aws:logs:*:*:log-group:sealed"}})
    who.kms.put_key_policy(KeyId=key, PolicyName="default", Policy=policy(allow("kms:*", who.id), service))
    fails(DENIED, group, name="sealed", client=account().logs, kmsKeyId=key)
    g = group("sealed", kmsKeyId=key)
    logs.put_log_events(**batch(g, "a"))
    who.kms.disable_key(KeyId=key)
    fails(DENIED, logs.put_log_events, **batch(g, "b"))
    logs.disassociate_kms_key(**g)
    logs.put_log_events(**batch(g, "c"))
    fails(DENIED, logs.filter_log_events, **g)
    who.kms.enable_key(KeyId=key)
    assert messages(g) == ["a", "c"]


def test_quota():
    client = account().logs
    large = batch(group(client=client), base64.b64encode(os.urandom(300000)).decode())  # 300 to 400 kB when stored
    client.put_log_events(**large)
    fails("LimitExceededException", client.put_log_events, **large)


main(globals())
