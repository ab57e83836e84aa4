"""What the scripts share: accounts, users, policies, and a runner for functions named test_*."""
import functools
import json
import os
import subprocess
import sys
import time
import traceback
import uuid

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

DENIED = "AccessDeniedException"


def admin(*args):
    return json.loads(subprocess.check_output([os.environ["SERVER_BINARY"], "admin", *args, "--data", os.environ["SERVER_DATA"]]))


def unique():
    return "n" + uuid.uuid4().hex[:12]


class Who:
    """A principal, by default the root of the server. Its attributes are clients: who.kms, who.s3."""

    def __init__(self, key=None, secret=None, token=None):
        self.keys = dict(aws_access_key_id=key, aws_secret_access_key=secret, aws_session_token=token)

    @functools.cache
    def __getattr__(self, service):
        config = Config(parameter_validation=False, retries={"total_max_attempts": 1}, inject_host_prefix=False, s3={"addressing_style": "path"})
        return boto3.client(service, config=config, **self.keys)

    @functools.cached_property
    def arn(self):
        return self.sts.get_caller_identity()["Arn"]

    @property
    def id(self):
        return self.arn.split(":")[4]

    def user(self, *statements, name=None):
        name = name or unique()
        self.iam.create_user(UserName=name)
        if statements:
            self.iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=policy(*statements))
        key = self.iam.create_access_key(UserName=name)["AccessKey"]
        return Who(key["AccessKeyId"], key["SecretAccessKey"])

    def role(self, principal, *statements):
        name = unique()
        trust = policy({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"})
        arn = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        if statements:
            self.iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=policy(*statements))
        return arn

    def assume(self, role):
        c = self.sts.assume_role(RoleArn=role, RoleSessionName="work")["Credentials"]
        return Who(c["AccessKeyId"], c["SecretAccessKey"], c["SessionToken"])

    def bucket(self):
        name = unique()
        self.s3.create_bucket(Bucket=name)
        return name


def account():
    """Returns the root of a new account."""
    made = admin("account", "create", unique())
    return Who(made["accessKey"], made["secretKey"])


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def allow(action, to=None, **more):
    return {"Effect": "Allow", "Action": action, "Resource": "*", **({"Principal": {"AWS": to}} if to else {}), **more}


def fails(code, call, **parameters):
    try:
        response = call(**parameters)
    except ClientError as e:
        assert e.response["Error"]["Code"] == code, e
        return e.response
    raise AssertionError(f"not {code}: {response}")


def pages(client, action, member, **parameters):
    """Returns the items of a list, read one per page."""
    got = [p[member] for p in client.get_paginator(action).paginate(PaginationConfig={"PageSize": 1}, **parameters)]
    assert all(len(p) <= 1 for p in got), got
    return sum(got, [])


def until(condition):
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.1)
    return result


def main(functions):
    failed = False
    for name in sys.argv[1:] or [n for n in functions if n.startswith("test_")]:
        try:
            functions[name]()
        except Exception:
            failed = True
            traceback.print_exc()
    sys.exit(failed)
