"""CloudTrail's records: by LookupEvents, in files, and in a bucket."""
import base64
import gzip
import json
import os
import pathlib
import re
import time
import urllib.request

from fixture import DENIED, Who, account, admin, allow, fails, main, pages, policy, until


def lookup(who, key, value, **more):
    found = pages(who.cloudtrail, "lookup_events", "Events", LookupAttributes=[dict(AttributeKey=key, AttributeValue=value)], **more)
    return [json.loads(e["CloudTrailEvent"]) for e in found]


def files():
    return "".join(p.read_text() for p in pathlib.Path(os.environ["SERVER_DATA"], "audit").glob("*/*/*.jsonl"))


def test_lookup():
    a, b = account(), account()
    user, bucket = a.user(name="alice"), a.bucket()
    a.s3.put_object(Bucket=bucket, Key="an-object")
    assert "an-object" not in files()
    vpc = a.ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
    a.ec2.delete_vpc(VpcId=vpc)
    refused = fails(DENIED, user.cloudtrail.lookup_events)
    [r] = lookup(a, "Username", "alice")
    assert r.items() >= dict(eventSource="cloudtrail.amazonaws.com", errorCode=DENIED, errorMessage=refused["Error"]["Message"], readOnly=True,
                             requestID=refused["ResponseMetadata"]["RequestId"], sourceIPAddress="127.0.0.1", recipientAccountId=a.id).items(), r
    assert lookup(a, "EventId", r["eventID"]) == lookup(a, "AccessKeyId", user.keys["aws_access_key_id"]) == [r]
    assert r["userIdentity"].items() >= dict(type="IAMUser", arn=user.arn).items()
    assert [r["eventName"] for r in lookup(a, "ReadOnly", "false")] == ["DeleteVpc", "CreateVpc", "CreateBucket", "CreateAccessKey", "CreateUser"]
    _, made = lookup(a, "ResourceName", vpc)
    assert made["requestParameters"] == {"cidrBlock": "10.0.0.0/16"} and made["responseElements"]["vpc"]["vpcId"] == vpc, made
    assert lookup(a, "ResourceType", "AWS::S3::Bucket")[0]["requestParameters"] == {"bucketName": bucket}
    role = a.role({"AWS": user.arn})
    fails(DENIED, user.assume(role).kms.list_keys)
    assert lookup(a, "EventSource", "kms.amazonaws.com")[0]["userIdentity"]["sessionContext"]["sessionIssuer"]["arn"] == role
    assert lookup(a, "EventName", "CreateVpc", StartTime=time.time() - 3600, EndTime=time.time() + 60) == [made]
    assert lookup(a, "EventName", "CreateVpc", StartTime=time.time() + 60) == lookup(a, "EventName", "CreateVpc", EndTime=1) == []
    assert b.cloudtrail.lookup_events(NextToken=a.cloudtrail.lookup_events(MaxResults=1)["NextToken"])["Events"] == []
    fails("InvalidNextTokenException", a.cloudtrail.lookup_events, NextToken="what")
    fails("InvalidMaxResultsException", a.cloudtrail.lookup_events, MaxResults=51)
    fails("InvalidTimeRangeException", a.cloudtrail.lookup_events, StartTime=2, EndTime=1)
    fails("InvalidLookupAttributesException", a.cloudtrail.lookup_events, LookupAttributes=[dict(AttributeKey="EventId", AttributeValue="x")] * 2)
    b.iam.create_user(UserName="bob")
    made = admin("user", "key", "create", "bob", "--account", b.id, "--access-key", "key-of-bob", "--secret-key", "secret-of-bob")
    admin("account", "list")
    assert [r["eventName"] for r in lookup(b, "EventSource", "iam.amazonaws.com")] == ["CreateAccessKey", "CreateUser"]
    assert made["secretKey"] not in files()
    b.iam.meta.events.register("before-call", lambda params, **_: params["body"].update(AccessKeyId="chosen-key", SecretAccessKey="chosen-secret"))
    fails("InvalidInput", b.iam.create_access_key, UserName="bob")
    Who().iam.create_group(GroupName="last")


def test_after_kill():
    assert len(lookup(Who(), "ResourceName", "last")) == 1


def test_secrets():
    a, word = account(), "NobodyMayReadThis1"
    user, bucket = a.user(name="alice"), a.bucket()
    session = user.assume(a.role({"AWS": user.arn}, allow("*")))
    url = session.s3.generate_presigned_url("list_objects", dict(Bucket=bucket))
    urllib.request.urlopen(url).read()
    key = a.kms.create_key()["KeyMetadata"]["KeyId"]
    a.kms.decrypt(CiphertextBlob=a.kms.encrypt(KeyId=key, Plaintext=word)["CiphertextBlob"])
    for call, parameters in [
        (a.iam.create_login_profile, dict(UserName="alice", Password=word)), (a.iam.create_login_profile, dict(UserName="alice", Password=word * 20)),
        (a.ec2.run_instances, dict(UserData=word)), (a.ec2.modify_instance_attribute, dict(InstanceId="i-12345678", Attribute="userData", Value=word)),
        (a.sts.assume_role_with_web_identity, dict(WebIdentityToken=word)), (a.ssm.put_parameter, dict(Name="n", Value=word)),
    ]:
        try:
            call(**parameters)
        except a.kms.exceptions.ClientError:
            pass
    secrets = [
        word, base64.b64encode(word.encode()).decode(), user.keys["aws_secret_access_key"], session.keys["aws_secret_access_key"],
        session.keys["aws_session_token"][:40], urllib.parse.unquote(re.search("Signature=([^&]+)", url)[1]),
        a.ec2.create_key_pair(KeyName="k", KeyType="ed25519")["KeyMaterial"].splitlines()[3],
        base64.b64encode(a.kms.generate_data_key(KeyId=key, KeySpec="AES_256")["Plaintext"]).decode(),
    ]
    until(lambda: all(f'"{name}"' in files() for name in ("ListObjects", "CreateKeyPair", "GenerateDataKey", "CreateLoginProfile", "Unknown")))
    assert [s for s in secrets if s in files()] == []


def test_bucket():
    root, a = Who(), account()
    # Another account gets nothing by taking the bucket's name.
    a.s3.create_bucket(Bucket="trail")
    a.s3.put_bucket_policy(Bucket="trail", Policy=policy(allow("s3:*", root.arn, Resource="arn:aws:s3:::trail/*")))
    time.sleep(1)
    a.s3.delete_bucket(Bucket="trail")
    a.s3.put_object(Bucket=a.bucket(), Key="k")
    root.s3.create_bucket(Bucket="trail")

    def delivered():
        for o in root.s3.list_objects_v2(Bucket="trail", Prefix=f"logs/AWSLogs/{a.id}/").get("Contents", []):
            assert re.search(rf"/CloudTrail/us-east-1/\d{{4}}/\d\d/\d\d/{a.id}_CloudTrail_us-east-1_\d{{8}}T\d{{4}}Z_\w{{16}}\.json\.gz$", o["Key"]), o
            for r in json.loads(gzip.decompress(root.s3.get_object(Bucket="trail", Key=o["Key"])["Body"].read()))["Records"]:
                yield r["eventName"], r["eventCategory"]

    until(lambda: set(delivered()) >= {("DeleteBucket", "Management"), ("PutObject", "Data")})


main(globals())
