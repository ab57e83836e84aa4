"""IAM by boto3: what the actions return, refusals, and what the policies that it stores allow."""
import datetime
import json
import os
import sys
import urllib.request

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError


def client(service, key=None, **config):
    keys = {}
    if key:
        keys = {"aws_access_key_id": key["AccessKeyId"], "aws_secret_access_key": key["SecretAccessKey"]}
    return boto3.client(service, config=Config(retries={"max_attempts": 0}, **config), **keys)


iam = client("iam")
account = client("sts").get_caller_identity()["Account"]
arn = f"arn:aws:iam::{account}:"


def refused(status, code, message, call, **args):
    try:
        call(**args)
    except ClientError as e:
        got = e.response["Error"]
        assert (e.response["ResponseMetadata"]["HTTPStatusCode"], got["Code"]) == (status, code), e
        assert message in got["Message"], e
        assert got["Type"] == "Sender" and e.response["ResponseMetadata"]["RequestId"], e.response
    else:
        raise AssertionError(f"{code} expected")


def document(*actions, effect="Allow", resource="*"):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": effect, "Action": actions, "Resource": resource}]})


def users():
    u = iam.create_user(UserName="a.b+c=d,e@f_g-h", Path="/")["User"]
    assert u["Arn"] == arn + "user/a.b+c=d,e@f_g-h" and u["Path"] == "/" and u["UserId"].startswith("AIDA"), u
    age = datetime.datetime.now(datetime.timezone.utc) - u["CreateDate"]
    assert abs(age) < datetime.timedelta(minutes=5), u
    assert iam.get_user(UserName=u["UserName"])["User"] == u
    assert iam.list_users()["Users"] == [u]
    assert iam.list_users(PathPrefix="/people/")["Users"] == []
    assert iam.list_access_keys(UserName=u["UserName"])["AccessKeyMetadata"] == []
    me = iam.get_user()["User"]
    assert me["Arn"] == arn + "root" and me["UserId"] == account and "UserName" not in me, me
    refused(409, "EntityAlreadyExists", f"User with name {u['UserName']} already exists.", iam.create_user, UserName=u["UserName"])
    iam.delete_user(UserName=u["UserName"])
    for call in iam.get_user, iam.delete_user, iam.list_access_keys, iam.list_groups_for_user, iam.create_access_key:
        refused(404, "NoSuchEntity", f"The user with name {u['UserName']} cannot be found.", call, UserName=u["UserName"])


def tag(**values):
    return [{"Key": k, "Value": v} for k, v in values.items()]


def tags():
    u = iam.create_user(UserName="alice", Tags=tag(team="blue", empty=""))["User"]
    assert u["Tags"] == tag(team="blue", empty="") == iam.get_user(UserName="alice")["User"]["Tags"], u
    assert "Tags" not in iam.list_users()["Users"][0]
    iam.tag_user(UserName="alice", Tags=tag(Team="rot-grün", a="b c"))  # keys are equal whatever their case
    assert iam.list_user_tags(UserName="alice")["Tags"] == tag(Team="rot-grün", a="b c", empty="")
    iam.untag_user(UserName="alice", TagKeys=["EMPTY", "absent"])
    iam.tag_user(UserName="alice", Tags=tag(**{f"k{i}": "v" for i in range(48)}))
    refused(409, "LimitExceeded", "maximum limit", iam.tag_user, UserName="alice", Tags=tag(more="v"))
    refused(400, "InvalidInput", "Duplicate tag keys found.", iam.tag_user, UserName="alice", Tags=tag(a="1", A="2"))
    refused(400, "ValidationError", "Member must satisfy regular expression pattern", iam.tag_user, UserName="alice", Tags=tag(a="<"))
    refused(400, "ValidationError", "Member must have length less than or equal to 256", iam.create_user, UserName="bob", Tags=tag(a="v" * 257))
    refused(404, "NoSuchEntity", "with name bob cannot be found.", iam.tag_user, UserName="bob", Tags=tag(a="b"))
    assert len(iam.list_user_tags(UserName="alice")["Tags"]) == 50
    iam.untag_user(UserName="alice", TagKeys=[f"k{i}" for i in range(48)])
    assert iam.get_user(UserName="alice")["User"]["Tags"] == tag(Team="rot-grün", a="b c")

    # Policies look at the tags of the caller, of the user that a call is about, and of the request.
    helper = client("iam", iam.create_access_key(UserName="alice")["AccessKey"])
    same = {"StringEquals": {"iam:ResourceTag/team": "${aws:PrincipalTag/team}"}}
    asked = {"StringEquals": {"aws:RequestTag/team": "blue"}}
    iam.put_user_policy(UserName="alice", PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "iam:GetUser", "Resource": "*", "Condition": same},
        {"Effect": "Allow", "Action": "iam:CreateUser", "Resource": "*", "Condition": asked},
    ]}))
    iam.create_user(UserName="friend", Tags=tag(team="rot-grün"))
    iam.create_user(UserName="other", Tags=tag(team="blue"))
    helper.get_user(UserName="friend")
    refused(403, "AccessDenied", "iam:GetUser", helper.get_user, UserName="other")
    refused(403, "AccessDenied", "iam:CreateUser", helper.create_user, UserName="new", Tags=tag(team="red"))
    refused(403, "AccessDenied", "iam:TagUser", helper.create_user, UserName="new", Tags=tag(team="blue"))
    iam.put_user_policy(UserName="alice", PolicyName="q", PolicyDocument=document("iam:TagUser"))
    helper.create_user(UserName="new", Tags=tag(team="blue"))


def access_keys():
    iam.create_user(UserName="alice")
    key = iam.create_access_key(UserName="alice")["AccessKey"]
    assert key["UserName"] == "alice" and key["Status"] == "Active" and len(key["SecretAccessKey"]) == 40, key
    sts = client("sts", key)
    assert sts.get_caller_identity()["Arn"] == arn + "user/alice"
    refused(409, "DeleteConflict", "Cannot delete entity, must delete access keys first.", iam.delete_user, UserName="alice")

    iam.update_access_key(UserName="alice", AccessKeyId=key["AccessKeyId"], Status="Inactive")
    refused(403, "InvalidClientTokenId", "", sts.get_caller_identity)
    shown, = iam.list_access_keys(UserName="alice")["AccessKeyMetadata"]
    assert shown == {"UserName": "alice", "AccessKeyId": key["AccessKeyId"], "Status": "Inactive", "CreateDate": key["CreateDate"]}, shown
    iam.update_access_key(UserName="alice", AccessKeyId=key["AccessKeyId"], Status="Active")
    sts.get_caller_identity()

    second = iam.create_access_key(UserName="alice")["AccessKey"]
    refused(409, "LimitExceeded", "Cannot exceed quota for AccessKeysPerUser: 2", iam.create_access_key, UserName="alice")
    iam.create_user(UserName="bob")
    # The key of another user, and of the caller, who is the default user.
    missing = f"The Access Key with id {second['AccessKeyId']} cannot be found."
    refused(404, "NoSuchEntity", missing, iam.delete_access_key, UserName="bob", AccessKeyId=second["AccessKeyId"])
    refused(404, "NoSuchEntity", missing, iam.update_access_key, AccessKeyId=second["AccessKeyId"], Status="Inactive")
    own = [k["AccessKeyId"] for k in iam.list_access_keys()["AccessKeyMetadata"]]
    assert own == [os.environ["AWS_ACCESS_KEY_ID"]], own
    for k in key, second:
        iam.delete_access_key(UserName="alice", AccessKeyId=k["AccessKeyId"])
    refused(403, "InvalidClientTokenId", "", sts.get_caller_identity)


def groups():
    g = iam.create_group(GroupName="staff")["Group"]
    assert g["Arn"] == arn + "group/staff" and g["Path"] == "/" and g["GroupId"].startswith("AGPA"), g
    refused(409, "EntityAlreadyExists", "Group with name staff already exists.", iam.create_group, GroupName="staff")
    assert iam.list_groups()["Groups"] == [g]
    u = iam.create_user(UserName="alice")["User"]
    iam.create_user(UserName="bob")
    iam.add_user_to_group(GroupName="staff", UserName="alice")
    iam.add_user_to_group(GroupName="staff", UserName="alice")
    got = iam.get_group(GroupName="staff")
    assert got["Group"] == g and got["Users"] == [u] and not got["IsTruncated"], got
    assert iam.list_groups_for_user(UserName="alice")["Groups"] == [g]
    assert iam.list_groups_for_user(UserName="bob")["Groups"] == []
    refused(409, "DeleteConflict", "must remove users from group first", iam.delete_group, GroupName="staff")
    refused(409, "DeleteConflict", "must remove users from group first", iam.delete_user, UserName="alice")
    for args in {"GroupName": "none", "UserName": "alice"}, {"GroupName": "staff", "UserName": "none"}:
        refused(404, "NoSuchEntity", "with name none cannot be found.", iam.add_user_to_group, **args)
        refused(404, "NoSuchEntity", "with name none cannot be found.", iam.remove_user_from_group, **args)
    iam.remove_user_from_group(GroupName="staff", UserName="alice")
    iam.put_group_policy(GroupName="staff", PolicyName="p", PolicyDocument=document("s3:*"))
    refused(409, "DeleteConflict", "must delete policies first", iam.delete_group, GroupName="staff")
    iam.delete_group_policy(GroupName="staff", PolicyName="p")
    iam.delete_group(GroupName="staff")
    for call in iam.get_group, iam.delete_group, iam.list_group_policies:
        refused(404, "NoSuchEntity", "The group with name staff cannot be found.", call, GroupName="staff")


def policies():
    iam.create_user(UserName="holder")
    iam.create_group(GroupName="holder")
    text = '{"Version": "2012-10-17",\n\t"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::a+b%20c/ü&<*"}}'
    for kind, args in ("user", {"UserName": "holder"}), ("group", {"GroupName": "holder"}):
        put, get, list_, delete = (getattr(iam, f) for f in (f"put_{kind}_policy", f"get_{kind}_policy", f"list_{kind}_policies", f"delete_{kind}_policy"))
        put(PolicyName="p", PolicyDocument=document("ec2:*"), **args)
        put(PolicyName="p", PolicyDocument=text, **args)
        got = get(PolicyName="p", **args)
        assert got["PolicyDocument"] == json.loads(text) and args.items() <= got.items() and got["PolicyName"] == "p", got
        assert list_(**args)["PolicyNames"] == ["p"]
        refused(404, "NoSuchEntity", f"The {kind} policy with name q cannot be found.", get, PolicyName="q", **args)
        refused(404, "NoSuchEntity", f"The {kind} policy with name q cannot be found.", delete, PolicyName="q", **args)
        for bad in "{}", "no JSON", document("s3:*", effect="Maybe"), document("s3"), document("s3:*", resource="bucket"):
            refused(400, "MalformedPolicyDocument", "", put, PolicyName="bad", PolicyDocument=bad, **args)
        assert list_(**args)["PolicyNames"] == ["p"]
        if kind == "user":
            refused(409, "DeleteConflict", "must delete policies first", iam.delete_user, **args)
        delete(PolicyName="p", **args)
        assert list_(**args)["PolicyNames"] == []


def managed():
    """Managed policies and their versions, and who has them."""
    p = iam.create_policy(PolicyName="work", Path="/", Description="for <work>", PolicyDocument=document("s3:Get*"))["Policy"]
    mine = p["Arn"]
    assert mine == arn + "policy/work" and p["PolicyId"].startswith("ANPA") and p["DefaultVersionId"] == "v1" and p["IsAttachable"], p
    assert iam.get_policy(PolicyArn=mine)["Policy"] == {**p, "Description": "for <work>", "Tags": []}
    assert iam.list_policies(Scope="Local")["Policies"] == [p]
    refused(409, "EntityAlreadyExists", "A policy called work already exists.", iam.create_policy, PolicyName="work", PolicyDocument=document("s3:*"))
    refused(400, "MalformedPolicyDocument", "", iam.create_policy, PolicyName="bad", PolicyDocument="{}")
    refused(400, "MalformedPolicyDocument", "", iam.create_policy_version, PolicyArn=mine, PolicyDocument="{}")
    long = document(*(f"s3:Get{'a' * 100}{i}" for i in range(60)))
    refused(409, "LimitExceeded", "Cannot exceed quota for PolicySize: 6144", iam.create_policy, PolicyName="long", PolicyDocument=long)

    for i in range(2, 6):
        v = iam.create_policy_version(PolicyArn=mine, PolicyDocument=document(f"s3:Put{i}"), SetAsDefault=i == 3)["PolicyVersion"]
        assert v["VersionId"] == f"v{i}" and v["IsDefaultVersion"] == (i == 3), v
    refused(409, "LimitExceeded", "A managed policy can have up to 5 versions.", iam.create_policy_version, PolicyArn=mine, PolicyDocument=document("s3:*"))
    pages = iam.get_paginator("list_policy_versions").paginate(PolicyArn=mine, PaginationConfig={"PageSize": 2})
    assert [[v["VersionId"] for v in page["Versions"] if not v["IsDefaultVersion"]] for page in pages] == [["v5", "v4"], ["v2"], ["v1"]]
    assert iam.get_policy_version(PolicyArn=mine, VersionId="v4")["PolicyVersion"]["Document"]["Statement"][0]["Action"] == ["s3:Put4"]
    iam.set_default_policy_version(PolicyArn=mine, VersionId="v5")
    assert iam.get_policy(PolicyArn=mine)["Policy"]["DefaultVersionId"] == "v5"
    refused(409, "DeleteConflict", "Cannot delete the default version of a policy.", iam.delete_policy_version, PolicyArn=mine, VersionId="v5")
    refused(409, "DeleteConflict", "This policy has more than one version.", iam.delete_policy, PolicyArn=mine)
    for i in range(1, 5):
        iam.delete_policy_version(PolicyArn=mine, VersionId=f"v{i}")
    for call in iam.get_policy_version, iam.set_default_policy_version, iam.delete_policy_version:
        refused(404, "NoSuchEntity", f"Policy {mine} version v1 does not exist", call, PolicyArn=mine, VersionId="v1")

    iam.create_user(UserName="alice")
    iam.create_group(GroupName="staff")
    reader = "arn:aws:iam::aws:policy/ReadOnlyAccess"
    for kind, of in ("user", {"UserName": "alice"}), ("group", {"GroupName": "staff"}):
        attach, detach, attached = (getattr(iam, f) for f in (f"attach_{kind}_policy", f"detach_{kind}_policy", f"list_attached_{kind}_policies"))
        for a in mine, reader, reader:
            attach(PolicyArn=a, **of)
        assert attached(**of)["AttachedPolicies"] == [{"PolicyName": "work", "PolicyArn": mine}, {"PolicyName": "ReadOnlyAccess", "PolicyArn": reader}]
        assert attached(PathPrefix="/other/", **of)["AttachedPolicies"] == []
        assert getattr(iam, f"list_{kind}_policies")(**of)["PolicyNames"] == []  # only inline ones
        refused(409, "DeleteConflict", "must detach all policies first", getattr(iam, f"delete_{kind}"), **of)
        none = arn + "policy/none"
        refused(404, "NoSuchEntity", f"Policy {none} does not exist or is not attachable.", attach, PolicyArn=none, **of)
        refused(404, "NoSuchEntity", f"Policy {none} was not found.", detach, PolicyArn=none, **of)
        for call in attach, detach:
            refused(404, "NoSuchEntity", f"The {kind} with name none cannot be found.", call, PolicyArn=mine, **{next(iter(of)): "none"})
        refused(400, "InvalidInput", "ARN arn:aws:s3:::bucket/key/of/it is not valid.", attach, PolicyArn="arn:aws:s3:::bucket/key/of/it", **of)
        more = [iam.create_policy(PolicyName=f"{kind}{i}", PolicyDocument=document("s3:*"))["Policy"]["Arn"] for i in range(9)]
        for a in more[:8]:
            attach(PolicyArn=a, **of)
        refused(409, "LimitExceeded", f"Cannot exceed quota for PoliciesPer{kind.title()}: 10", attach, PolicyArn=more[8], **of)
    refused(409, "DeleteConflict", "Cannot delete a policy attached to entities.", iam.delete_policy, PolicyArn=mine)

    counts = iam.get_account_summary()["SummaryMap"]
    assert (counts["Policies"], counts["PolicyVersionsInUse"], counts["AttachedPoliciesPerUserQuota"]) == (19, 19, 10), counts
    aws = {p["PolicyName"]: p for p in iam.list_policies(Scope="AWS", MaxItems=1000)["Policies"]}
    assert len(aws) == 102 and aws["ReadOnlyAccess"]["AttachmentCount"] == 2 and aws["AdministratorAccess"]["AttachmentCount"] == 0, aws
    assert len(iam.list_policies(MaxItems=1000)["Policies"]) == len(aws) + 19 and len(iam.list_policies(OnlyAttached=True)["Policies"]) == 18
    assert iam.list_policies(PolicyUsageFilter="PermissionsBoundary")["Policies"] == []
    holders = [(page["PolicyGroups"], page["PolicyUsers"], page["PolicyRoles"])
               for page in iam.get_paginator("list_entities_for_policy").paginate(PolicyArn=mine, PaginationConfig={"PageSize": 1})]
    users = [{"UserName": "alice", "UserId": iam.get_user(UserName="alice")["User"]["UserId"]}]
    groups = [{"GroupName": "staff", "GroupId": iam.get_group(GroupName="staff")["Group"]["GroupId"]}]
    assert holders == [([], users, []), (groups, [], [])], holders
    assert iam.list_entities_for_policy(PolicyArn=reader, EntityFilter="Group")["PolicyUsers"] == []

    # AWS's policies can be read, but not changed; those of other accounts do not even show whether they exist.
    default = iam.get_policy(PolicyArn=reader)["Policy"]["DefaultVersionId"]
    assert "s3:Get*" in iam.get_policy_version(PolicyArn=reader, VersionId=default)["PolicyVersion"]["Document"]["Statement"][0]["Action"]
    for a in reader, "arn:aws:iam::111122223333:policy/work":
        refused(403, "AccessDenied", f"iam:DeletePolicy on resource: {a}", iam.delete_policy, PolicyArn=a)
        refused(403, "AccessDenied", "iam:CreatePolicyVersion", iam.create_policy_version, PolicyArn=a, PolicyDocument=document("s3:*"))
    refused(403, "AccessDenied", "iam:GetPolicy", iam.get_policy, PolicyArn="arn:aws:iam::111122223333:policy/work")
    for call in iam.get_policy, iam.delete_policy, iam.list_policy_versions, iam.list_entities_for_policy:
        refused(404, "NoSuchEntity", f"Policy {none} was not found.", call, PolicyArn=none)


def attachments():
    """What a user may do in S3 changes with each attachment, and with the version that is in force."""
    client("s3").create_bucket(Bucket="attach-iam")
    iam.create_user(UserName="alice")
    iam.create_group(GroupName="staff")
    iam.add_user_to_group(GroupName="staff", UserName="alice")
    key = iam.create_access_key(UserName="alice")["AccessKey"]
    alice, helper = client("s3", key), client("iam", key)
    put = {"Bucket": "attach-iam", "Key": "k", "Body": b"v"}
    reader, full = (f"arn:aws:iam::aws:policy/AmazonS3{a}Access" for a in ("ReadOnly", "Full"))
    denied_call(alice.list_buckets)
    iam.attach_user_policy(UserName="alice", PolicyArn=reader)
    alice.list_buckets()
    denied_call(alice.put_object, **put)
    iam.attach_group_policy(GroupName="staff", PolicyArn=full)
    alice.put_object(**put)
    iam.detach_group_policy(GroupName="staff", PolicyArn=full)
    denied_call(alice.put_object, **put)
    assert alice.get_object(Bucket="attach-iam", Key="k")["Body"].read() == b"v"

    mine = iam.create_policy(PolicyName="work", PolicyDocument=document("s3:PutObject"))["Policy"]["Arn"]
    iam.attach_group_policy(GroupName="staff", PolicyArn=mine)
    alice.put_object(**put)
    iam.create_policy_version(PolicyArn=mine, PolicyDocument=document("s3:*", effect="Deny"))
    alice.put_object(**put)
    iam.set_default_policy_version(PolicyArn=mine, VersionId="v2")
    denied_call(alice.list_buckets)
    iam.detach_group_policy(GroupName="staff", PolicyArn=mine)
    alice.list_buckets()

    # A helper may hand out some policies only.
    iam.put_user_policy(UserName="alice", PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "iam:AttachUserPolicy", "Resource": "*", "Condition": {"ArnEquals": {"iam:PolicyARN": reader}}}]}))
    helper.attach_user_policy(UserName="alice", PolicyArn=reader)
    refused(403, "AccessDenied", "iam:AttachUserPolicy on resource: " + arn + "user/alice", helper.attach_user_policy, UserName="alice", PolicyArn=full)
    refused(403, "AccessDenied", "iam:GetPolicy on resource: " + reader, helper.get_policy, PolicyArn=reader)
    refused(403, "AccessDenied", "iam:CreatePolicy on resource: " + arn + "policy/new", helper.create_policy, PolicyName="new", PolicyDocument=document("*"))


def trust(principal, **condition):
    s = {"Effect": "Allow", "Principal": {"AWS": principal}, "Action": "sts:AssumeRole"}
    return json.dumps({"Version": "2012-10-17", "Statement": [{**s, "Condition": condition} if condition else s]})


def roles():
    user = iam.create_user(UserName="alice")["User"]["Arn"]
    r = iam.create_role(RoleName="writer", AssumeRolePolicyDocument=trust(user), Description="writes", MaxSessionDuration=7200)["Role"]
    assert r["Arn"] == arn + "role/writer" and r["RoleId"].startswith("AROA") and not r.keys() & {"Description", "MaxSessionDuration"}, r
    assert r["AssumeRolePolicyDocument"] == json.loads(trust(user)), r
    r |= {"Description": "writes", "MaxSessionDuration": 7200}
    assert iam.get_role(RoleName="writer")["Role"] == {**r, "RoleLastUsed": {}} and iam.list_roles()["Roles"] == [r]
    assert iam.list_instance_profiles_for_role(RoleName="writer")["InstanceProfiles"] == []
    refused(409, "EntityAlreadyExists", "Role with name writer already exists.", iam.create_role, RoleName="writer", AssumeRolePolicyDocument=trust(user))
    for message, bad in ("Has prohibited field Resource", document("sts:AssumeRole")), ("may only specify STS", trust(user).replace("sts:AssumeRole", "s3:*")):
        bad = bad.replace('"Resource"', f'"Principal": {{"AWS": "{user}"}}, "Resource"')
        refused(400, "MalformedPolicyDocument", message, iam.create_role, RoleName="bad", AssumeRolePolicyDocument=bad)
        refused(400, "MalformedPolicyDocument", message, iam.update_assume_role_policy, RoleName="writer", PolicyDocument=bad)
    # A trust policy names principals by ARN or account, not by exclusion.
    plain, owner = f'"Principal": {{"AWS": "{user}"}}', client("s3").list_buckets()["Owner"]["ID"]
    for message, principal in (
        ("Has prohibited field NotPrincipal", plain.replace("Principal", "NotPrincipal")),
        ("Invalid principal in policy", f'"Principal": {{"CanonicalUser": "{owner}"}}'),
        (f'Invalid principal in policy: "AWS":"{arn}user/none"', plain.replace("alice", "none")),
    ):
        bad = trust(user).replace(plain, principal)
        refused(400, "MalformedPolicyDocument", message, iam.update_assume_role_policy, RoleName="writer", PolicyDocument=bad)
    for call in iam.get_role, iam.delete_role, iam.list_role_policies, iam.list_attached_role_policies, iam.list_instance_profiles_for_role:
        refused(404, "NoSuchEntity", "The role with name none cannot be found.", call, RoleName="none")

    bucket = {"Bucket": "role-iam"}
    client("s3").create_bucket(**bucket)
    key = iam.create_access_key(UserName="alice")["AccessKey"]
    sts = client("sts", key)
    as_role = {"RoleArn": r["Arn"], "RoleSessionName": "night@work"}
    got = sts.assume_role(DurationSeconds=900, **as_role)
    session = got["Credentials"]
    left = session["Expiration"] - datetime.datetime.now(datetime.timezone.utc)
    assert datetime.timedelta(minutes=10) < left <= datetime.timedelta(minutes=15), left
    me = f"arn:aws:sts::{account}:assumed-role/writer/night@work"
    assert got["AssumedRoleUser"] == {"AssumedRoleId": r["RoleId"] + ":night@work", "Arn": me}, got
    identity = role_client("sts", session).get_caller_identity()
    assert (identity["Arn"], identity["UserId"], identity["Account"]) == (me, r["RoleId"] + ":night@work", account), identity

    # The policies of the role count, not those of the user, and they are in force at once.
    s3 = role_client("s3", session)
    iam.put_user_policy(UserName="alice", PolicyName="all", PolicyDocument=document("s3:*"))
    denied_call(s3.put_object, Key="k", Body=b"v", **bucket)
    iam.put_role_policy(RoleName="writer", PolicyName="put", PolicyDocument=document("s3:PutObject"))
    s3.put_object(Key="k", Body=b"v", **bucket)
    denied_call(s3.get_object, Key="k", **bucket)
    reader = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
    iam.attach_role_policy(RoleName="writer", PolicyArn=reader)
    assert s3.get_object(Key="k", **bucket)["Body"].read() == b"v"
    url = s3.generate_presigned_url("get_object", {"Key": "k", **bucket})
    assert urllib.request.urlopen(url).read() == b"v"
    assert iam.list_role_policies(RoleName="writer")["PolicyNames"] == ["put"] and iam.get_role_policy(RoleName="writer", PolicyName="put")["RoleName"] == "writer"
    assert iam.list_entities_for_policy(PolicyArn=reader)["PolicyRoles"] == [{"RoleName": "writer", "RoleId": r["RoleId"]}]
    refused(409, "DeleteConflict", "must detach all policies first", iam.delete_role, RoleName="writer")
    iam.detach_role_policy(RoleName="writer", PolicyArn=reader)
    denied_call(s3.get_object, Key="k", **bucket)
    refused(409, "DeleteConflict", "must delete policies first", iam.delete_role, RoleName="writer")
    iam.put_role_policy(RoleName="writer", PolicyName="put", PolicyDocument=document("iam:*"))
    refused(400, "ValidationError", "Must specify userName", role_client("iam", session).create_access_key)

    # EC2 decides by the same policies.
    ec2, looker = role_client("ec2", session), "arn:aws:iam::aws:policy/AmazonEC2ReadOnlyAccess"
    denied_call(ec2.describe_vpcs, code="UnauthorizedOperation")
    iam.attach_role_policy(RoleName="writer", PolicyArn=looker)
    assert ec2.describe_vpcs()["Vpcs"]
    denied_call(ec2.create_vpc, code="UnauthorizedOperation", CidrBlock="10.9.0.0/16")
    iam.detach_role_policy(RoleName="writer", PolicyArn=looker)

    # Sessions from before a time can be ended.
    for minutes in 5, -5:
        until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(minutes=minutes)
        iam.put_role_policy(RoleName="writer", PolicyName="put", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": "s3:PutObject", "Resource": "*"},
            {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"DateLessThan": {"aws:TokenIssueTime": until.strftime("%Y-%m-%dT%H:%M:%SZ")}}}]}))
        if minutes > 0:
            denied_call(s3.put_object, Key="k", Body=b"v", **bucket)
        else:
            s3.put_object(Key="k", Body=b"v", **bucket)

    # A bucket policy may name the role.
    client("s3").put_bucket_policy(Policy=json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": {"AWS": r["Arn"]}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::role-iam/*"}]}), **bucket)
    s3.get_object(Key="k", **bucket)

    refused(403, "AccessDenied", "Roles may not be assumed by root accounts.", client("sts").assume_role, **as_role)
    refused(400, "ValidationError", "exceeds the MaxSessionDuration set for this role", sts.assume_role, DurationSeconds=7201, **as_role)
    refused(400, "MalformedPolicyDocument", "must be prefaced by a vendor", sts.assume_role, Policy=document("s3"), **as_role)
    denied = "is not authorized to perform: sts:AssumeRole on resource: "
    refused(403, "AccessDenied", denied + arn + "role/none", sts.assume_role, RoleArn=arn + "role/none", RoleSessionName="s1")
    iam.update_assume_role_policy(RoleName="writer", PolicyDocument=trust(user, StringEquals={"sts:ExternalId": "x-1"}))
    refused(403, "AccessDenied", denied + r["Arn"], sts.assume_role, **as_role)
    sts.assume_role(ExternalId="x-1", **as_role)

    tampered = {**session, "SessionToken": session["SessionToken"][:-12] + "AAAAAAAAAAAA"}
    refused(403, "InvalidClientTokenId", "", role_client("sts", tampered).get_caller_identity)
    denied_call(role_client("s3", tampered).get_object, code="InvalidToken", Key="k", **bucket)
    iam.delete_role_policy(RoleName="writer", PolicyName="put")
    iam.delete_role(RoleName="writer")
    refused(403, "InvalidClientTokenId", "", role_client("sts", session).get_caller_identity)
    denied_call(s3.get_object, code="InvalidToken", Key="k", **bucket)


def role_client(service, session):
    return boto3.client(service, config=Config(retries={"max_attempts": 0}), aws_access_key_id=session["AccessKeyId"],
                        aws_secret_access_key=session["SecretAccessKey"], aws_session_token=session["SessionToken"])


def empty_lists():
    iam.create_user(UserName="alice")
    iam.create_group(GroupName="staff")
    of_user = {"UserName": "alice"}
    for call, args, element in (
        (iam.list_mfa_devices, of_user, "MFADevices"), (iam.list_signing_certificates, of_user, "Certificates"),
        (iam.list_ssh_public_keys, of_user, "SSHPublicKeys"), (iam.list_service_specific_credentials, of_user, "ServiceSpecificCredentials"),
        (iam.list_account_aliases, {}, "AccountAliases"), (iam.list_roles, {}, "Roles"), (iam.list_instance_profiles, {}, "InstanceProfiles"),
        (iam.list_server_certificates, {}, "ServerCertificateMetadataList"), (iam.list_virtual_mfa_devices, {}, "VirtualMFADevices"),
        (iam.list_open_id_connect_providers, {}, "OpenIDConnectProviderList"), (iam.list_saml_providers, {}, "SAMLProviderList"),
    ):
        assert call(**args)[element] == [], call
        if args:
            refused(404, "NoSuchEntity", "with name none cannot be found.", call, **{next(iter(args)): "none"})
    refused(404, "NoSuchEntity", "Login Profile for User alice cannot be found.", iam.get_login_profile, UserName="alice")
    counts = iam.get_account_summary()["SummaryMap"]
    assert (counts["Users"], counts["Groups"], counts["Roles"], counts["AccountAccessKeysPresent"]) == (1, 1, 0, 1), counts
    refused(404, "NoSuchEntity", "The Password Policy with domain name", iam.get_account_password_policy)


def pages():
    names = [f"user{i}" for i in range(7)]
    for n in reversed(names):
        iam.create_user(UserName=n)
    iam.create_group(GroupName="all")
    for n in names:
        iam.add_user_to_group(GroupName="all", UserName=n)
    for call, args in ("list_users", {}), ("get_group", {"GroupName": "all"}):
        got = [[u["UserName"] for u in p["Users"]] for p in iam.get_paginator(call).paginate(PaginationConfig={"PageSize": 3}, **args)]
        assert got == [names[:3], names[3:6], names[6:]], got
    first = iam.list_users(MaxItems=2)
    assert first["IsTruncated"]
    iam.remove_user_from_group(GroupName="all", UserName="user1")
    iam.delete_user(UserName="user1")  # the last of the first page
    assert iam.list_users(MaxItems=1, Marker=first["Marker"])["Users"][0]["UserName"] == "user2"
    refused(400, "ValidationError", "Invalid Marker.", iam.list_users, Marker="no marker")


def bad_input():
    raw = client("iam", parameter_validation=False)
    iam.create_user(UserName="alice")
    for message, call, args in (
        ("1 validation error detected: Value null at 'userName' failed to satisfy constraint: Member must not be null", "create_user", {}),
        ("Member must have length greater than or equal to 1", "create_access_key", {"UserName": ""}),
        ("Member must have length less than or equal to 64", "create_user", {"UserName": "a" * 65}),
        ("Member must have length less than or equal to 128", "create_group", {"GroupName": "a" * 129}),
        ("The specified value for userName is invalid. It must contain only alphanumeric characters and/or the following: +=,.@_-", "create_user", {"UserName": "a/b"}),
        ("The specified value for userName is invalid.", "create_user", {"UserName": "ü"}),
        ("The specified value for groupName is invalid.", "create_group", {"GroupName": "a\n"}),
        ("Member must have value greater than or equal to 1", "list_users", {"MaxItems": 0}),
        ("Member must have value less than or equal to 1000", "list_users", {"MaxItems": 1001}),
        ("Member must satisfy enum value set: [Active, Inactive, Expired]", "update_access_key", {"AccessKeyId": "A" * 20, "Status": "Off"}),
        ("2 validation errors detected: ", "put_user_policy", {"UserName": "alice"}),
        ("Value at 'pathPrefix' failed", "list_users", {"PathPrefix": "people"}),
    ):
        refused(400, "ValidationError", message, getattr(raw, call), **args)
    refused(404, "NoSuchEntity", "does not exist or is not attachable", iam.create_user,
            UserName="bob", PermissionsBoundary="arn:aws:iam::aws:policy/None")
    refused(400, "InvalidAction", "CreateServiceSpecificCredential", iam.create_service_specific_credential,
            UserName="alice", ServiceName="codecommit.amazonaws.com")
    assert [u["UserName"] for u in iam.list_users()["Users"]] == ["alice"]
    assert iam.list_groups()["Groups"] == []
    assert len(iam.list_access_keys()["AccessKeyMetadata"]) == 1


def permissions():
    for name in "alice", "bob":
        iam.create_user(UserName=name)
    alice = client("iam", iam.create_access_key(UserName="alice")["AccessKey"])
    sentence = f"User: {arn}user/alice is not authorized to perform: iam:%s on resource: {arn}%s %s"
    absent = "because no identity-based policy allows the iam:%s action"

    def denied(action, resource, call, why=absent, **args):
        refused(403, "AccessDenied", sentence % (action, resource, why.replace("%s", action)), call, **args)

    denied("GetUser", "user/alice", alice.get_user)
    denied("GetUser", "user/nobody", alice.get_user, UserName="nobody")
    denied("ListUsers", "user/", alice.list_users)
    denied("CreateAccessKey", "user/alice", alice.create_access_key)
    denied("PutUserPolicy", "user/alice", alice.put_user_policy, UserName="alice", PolicyName="p", PolicyDocument=document("*"))
    denied("AddUserToGroup", "group/g", alice.add_user_to_group, UserName="alice", GroupName="g")

    own = [arn + "user/${aws:username}"]
    iam.put_user_policy(UserName="alice", PolicyName="own", PolicyDocument=document("iam:GetUser", "iam:*AccessKey*", resource=own))
    assert alice.get_user()["User"] == alice.get_user(UserName="alice")["User"] == iam.get_user(UserName="alice")["User"]
    new = alice.create_access_key()["AccessKey"]
    assert new["UserName"] == "alice"
    alice.delete_access_key(AccessKeyId=new["AccessKeyId"])
    denied("CreateAccessKey", "user/bob", alice.create_access_key, UserName="bob")
    denied("DeleteUser", "user/alice", alice.delete_user, UserName="alice")

    iam.put_user_policy(UserName="alice", PolicyName="all", PolicyDocument=document("iam:*"))
    iam.put_user_policy(UserName="alice", PolicyName="not", PolicyDocument=document("iam:DeleteUser", effect="Deny"))
    denied("DeleteUser", "user/bob", alice.delete_user, why="with an explicit deny in an identity-based policy", UserName="bob")
    # Whoever may do everything still has no access to the root of the account.
    owner = [u for u in iam.list_users()["Users"] if u["Arn"].endswith(":root")]
    assert owner == [], owner
    root = os.environ["AWS_ACCESS_KEY_ID"]
    for user in {}, {"UserName": "root"}, {"UserName": "bob"}:
        refused(404, "NoSuchEntity", "cannot be found.", alice.delete_access_key, AccessKeyId=root, **user)
        refused(404, "NoSuchEntity", "cannot be found.", alice.update_access_key, AccessKeyId=root, Status="Inactive", **user)


def own_account():
    """eve is the root of another account."""
    refused(404, "NoSuchEntity", "The user with name eve cannot be found.", iam.get_user, UserName="eve")
    refused(404, "NoSuchEntity", "The user with name eve cannot be found.", iam.create_access_key, UserName="eve")
    iam.create_user(UserName="eve")
    assert [u["Arn"] for u in iam.list_users()["Users"]] == [arn + "user/eve"]


def s3():
    """A user created through IAM uses S3, as far as its own and its group's policies allow."""
    root = client("s3")
    for bucket in "open", "closed":
        root.create_bucket(Bucket=bucket + "-iam")
    iam.create_user(UserName="alice")
    iam.create_group(GroupName="writers")
    iam.add_user_to_group(GroupName="writers", UserName="alice")
    alice = client("s3", iam.create_access_key(UserName="alice")["AccessKey"])
    put = {"Bucket": "open-iam", "Key": "k", "Body": b"v"}
    denied_call(alice.put_object, **put)
    iam.put_group_policy(GroupName="writers", PolicyName="w", PolicyDocument=document("s3:PutObject", resource="arn:aws:s3:::open-iam/*"))
    alice.put_object(**put)
    denied_call(alice.get_object, Bucket="open-iam", Key="k")
    denied_call(alice.put_object, **{**put, "Bucket": "closed-iam"})
    iam.put_user_policy(UserName="alice", PolicyName="r", PolicyDocument=document("s3:GetObject", resource="arn:aws:s3:::open-iam/*"))
    assert alice.get_object(Bucket="open-iam", Key="k")["Body"].read() == b"v"
    iam.delete_user_policy(UserName="alice", PolicyName="r")
    denied_call(alice.get_object, Bucket="open-iam", Key="k")
    iam.put_user_policy(UserName="alice", PolicyName="t", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*", "Condition": {"StringEquals": {"aws:PrincipalTag/Team": "blue"}}}]}))
    denied_call(alice.get_object, Bucket="open-iam", Key="k")
    iam.tag_user(UserName="alice", Tags=tag(team="blue"))
    alice.get_object(Bucket="open-iam", Key="k")
    iam.remove_user_from_group(GroupName="writers", UserName="alice")
    denied_call(alice.put_object, **put)


def namesakes():
    """A bucket policy is about the users and roles that exist when it is put, not about later ones of the same name."""
    root, entry = client("s3"), {"Bucket": "names-iam", "Key": "k"}
    root.create_bucket(Bucket="names-iam")
    root.put_object(Body=b"v", **entry)

    def alice():
        iam.create_user(UserName="alice")
        return iam.create_access_key(UserName="alice")["AccessKey"]

    def session(key):
        iam.create_role(RoleName="reader", AssumeRolePolicyDocument=trust(arn + "user/alice"))
        return client("sts", key).assume_role(RoleArn=arn + "role/reader", RoleSessionName="s1")["Credentials"]

    def put():
        root.put_bucket_policy(Bucket="names-iam", Policy=policy)
        assert root.get_bucket_policy(Bucket="names-iam")["Policy"] == policy

    policy = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::names-iam/*",
                         "Principal": {"AWS": [arn + "user/alice", arn + "role/reader"]}}]})
    key = alice()
    role = session(key)
    put()
    client("s3", key).get_object(**entry)
    role_client("s3", role).get_object(**entry)
    iam.delete_access_key(UserName="alice", AccessKeyId=key["AccessKeyId"])
    iam.delete_user(UserName="alice")
    iam.delete_role(RoleName="reader")
    key = alice()
    role = session(key)
    denied_call(client("s3", key).get_object, **entry)
    denied_call(role_client("s3", role).get_object, **entry)
    put()
    client("s3", key).get_object(**entry)
    role_client("s3", role).get_object(**entry)

    # What a bucket allows to its own account, a policy of the user must allow too.
    policy = policy.replace(arn + "user/alice", account).replace(arn + "role/reader", arn + "root")
    put()
    denied_call(client("s3", key).get_object, **entry)
    denied_call(role_client("s3", role).get_object, **entry)


def denied_call(call, code="AccessDenied", **args):
    try:
        call(**args)
    except ClientError as e:
        assert e.response["Error"]["Code"] == code, e
    else:
        raise AssertionError(f"{code} expected")


def clear():
    for u in iam.list_users()["Users"]:
        name = {"UserName": u["UserName"]}
        for k in iam.list_access_keys(**name)["AccessKeyMetadata"]:
            iam.delete_access_key(AccessKeyId=k["AccessKeyId"], **name)
        for p in iam.list_user_policies(**name)["PolicyNames"]:
            iam.delete_user_policy(PolicyName=p, **name)
        for p in iam.list_attached_user_policies(**name)["AttachedPolicies"]:
            iam.detach_user_policy(PolicyArn=p["PolicyArn"], **name)
        for g in iam.list_groups_for_user(**name)["Groups"]:
            iam.remove_user_from_group(GroupName=g["GroupName"], **name)
        iam.delete_user(**name)
    for g in iam.list_groups()["Groups"]:
        for p in iam.list_group_policies(GroupName=g["GroupName"])["PolicyNames"]:
            iam.delete_group_policy(GroupName=g["GroupName"], PolicyName=p)
        for p in iam.list_attached_group_policies(GroupName=g["GroupName"])["AttachedPolicies"]:
            iam.detach_group_policy(GroupName=g["GroupName"], PolicyArn=p["PolicyArn"])
        iam.delete_group(GroupName=g["GroupName"])
    for r in iam.list_roles()["Roles"]:
        iam.delete_role(RoleName=r["RoleName"])
    for p in iam.list_policies(Scope="Local")["Policies"]:
        for v in iam.list_policy_versions(PolicyArn=p["Arn"])["Versions"]:
            if not v["IsDefaultVersion"]:
                iam.delete_policy_version(PolicyArn=p["Arn"], VersionId=v["VersionId"])
        iam.delete_policy(PolicyArn=p["Arn"])


globals()[sys.argv[1]]()
clear()
print("ok")
