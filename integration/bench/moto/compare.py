"""Measures "aureole serve --ephemeral" beside moto_server: compare.py AUREOLE [ROUNDS].

Each round starts each server, waits for its first answer to a signed request, runs the same 500 calls of S3, IAM and EC2
by boto3, and stops the server. The servers take turns, and the figures are medians. Both run with their defaults, so
Aureole checks signatures and policies and syncs every write, and moto does neither.
"""

import http.client
import json
import os
import socket
import statistics
import subprocess
import sys
import time

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials

ACCESS, SECRET, REGION = "AKIAAUREOLEBENCH0001", "b" * 40, "us-east-1"
POLICY = json.dumps({"Version": "2012-10-17",
                     "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]})


def start(command, port):
    """Returns the server, and the seconds from its start to its answer to ListBuckets."""
    request = botocore.awsrequest.AWSRequest("GET", f"http://127.0.0.1:{port}/")
    botocore.auth.S3SigV4Auth(botocore.credentials.Credentials(ACCESS, SECRET), "s3", REGION).add_auth(request)
    env = dict(os.environ, AUREOLE_ROOT_ACCESS_KEY_ID=ACCESS, AUREOLE_ROOT_SECRET_ACCESS_KEY=SECRET)
    begin = time.perf_counter()
    server = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while server.poll() is None and time.perf_counter() - begin < 60:
        connection = http.client.HTTPConnection("127.0.0.1", port)
        try:
            connection.request("GET", "/", headers=dict(request.headers))
            if b"ListAllMyBucketsResult" in connection.getresponse().read():
                return server, time.perf_counter() - begin
        except ConnectionError:
            pass
        finally:
            connection.close()
        time.sleep(0.002)
    server.kill()
    sys.exit(f"{command[0]} did not answer")


def one_test(n, s3, iam, ec2, image):
    """Makes 25 calls, as one test of a suite would: 10 of S3, 7 of IAM and 8 of EC2."""
    name, body = f"test-{n}", os.urandom(4096)
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="a", Body=body)
    s3.put_object(Bucket=name, Key="b", Body=body)
    s3.copy_object(Bucket=name, Key="c", CopySource=f"{name}/a")
    assert s3.get_object(Bucket=name, Key="c")["Body"].read() == body
    assert s3.head_object(Bucket=name, Key="b")["ContentLength"] == len(body)
    assert s3.list_objects_v2(Bucket=name)["KeyCount"] == 3
    s3.delete_object(Bucket=name, Key="a")
    s3.delete_objects(Bucket=name, Delete={"Objects": [{"Key": "b"}, {"Key": "c"}]})
    s3.delete_bucket(Bucket=name)

    iam.create_user(UserName=name)
    policy = iam.create_policy(PolicyName=name, PolicyDocument=POLICY)["Policy"]["Arn"]
    iam.attach_user_policy(UserName=name, PolicyArn=policy)
    assert len(iam.list_attached_user_policies(UserName=name)["AttachedPolicies"]) == 1
    assert iam.get_user(UserName=name)["User"]["UserName"] == name
    iam.detach_user_policy(UserName=name, PolicyArn=policy)
    iam.delete_user(UserName=name)

    group = ec2.create_security_group(GroupName=name, Description=name)["GroupId"]
    ec2.authorize_security_group_ingress(GroupId=group, IpProtocol="tcp", FromPort=22, ToPort=22, CidrIp="10.0.0.0/8")
    assert len(ec2.describe_security_groups(GroupIds=[group])["SecurityGroups"][0]["IpPermissions"]) == 1
    launched = ec2.run_instances(ImageId=image, InstanceType="t3.nano", MinCount=1, MaxCount=1, SecurityGroupIds=[group])
    instance = launched["Instances"][0]["InstanceId"]
    ec2.create_tags(Resources=[instance], Tags=[{"Key": "Name", "Value": name}])
    assert len(ec2.describe_instances(Filters=[{"Name": "tag:Name", "Values": [name]}])["Reservations"]) == 1
    assert ec2.describe_subnets()["Subnets"]
    ec2.terminate_instances(InstanceIds=[instance])


def calls(port):
    """Returns the seconds of the 500 calls, those of their second half, and the client's own processor seconds."""
    session = boto3.Session(ACCESS, SECRET, region_name=REGION)
    config = botocore.config.Config(retries={"total_max_attempts": 1})
    s3, iam, ec2 = (session.client(s, endpoint_url=f"http://127.0.0.1:{port}", config=config)
                    for s in ("s3", "iam", "ec2"))
    image = ec2.describe_images(Owners=["amazon"])["Images"][0]["ImageId"]  # not timed: moto loads EC2 here
    begin, processor = time.perf_counter(), time.process_time()
    for n in range(20):
        if n == 10:
            half = time.perf_counter()
        one_test(n, s3, iam, ec2, image)
    end = time.perf_counter()
    return end - begin, end - half, time.process_time() - processor


def main():
    moto = os.path.join(os.path.dirname(sys.executable), "moto_server")
    commands = {"Aureole": [sys.argv[1], "serve", "--ephemeral", "--listen", "127.0.0.1:{}"], "moto": [moto, "-p", "{}"]}
    rounds = {name: [] for name in commands}
    for _ in range(int(sys.argv[2]) if len(sys.argv) > 2 else 5):
        for name, command in commands.items():
            with socket.create_server(("127.0.0.1", 0)) as free:
                port = free.getsockname()[1]
            server, ready = start([word.format(port) for word in command], port)
            try:
                rounds[name].append((ready, *calls(port)))
            finally:
                server.terminate()
                server.wait()
    print("| | Aureole | moto | ratio |\n|---|---|---|---|")
    for n, what in enumerate(["from the start to the first response", "500 calls", "the last 250 of them", "CPU time of boto3 itself"]):
        ours, theirs = ([r[n] for r in rounds[name]] for name in commands)
        cells = [f"{statistics.median(v):.3f} s ({min(v):.3f} to {max(v):.3f})" for v in (ours, theirs)]
        print(f"| {what} | {cells[0]} | {cells[1]} | {statistics.median(ours) / statistics.median(theirs):.2f} |")


main()
