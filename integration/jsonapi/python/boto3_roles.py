"""The roles of instances, imports and replication: who may pass them, and that their permissions are enforced."""
from fixture import account, allow, fails, main, policy, until


def may_pass(role, service):
    return allow("iam:PassRole", Resource=role, Condition={"StringEquals": {"iam:PassedToService": service + ".amazonaws.com"}})


def name(arn):
    return arn.split("/")[-1]


def test_replication():
    a = account()
    source, destination = a.bucket(), a.bucket()
    for bucket in source, destination:
        a.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    role = a.role({"Service": "s3.amazonaws.com"}, allow("s3:GetObjectVersionForReplication"),
                  allow("s3:ReplicateObject", Resource=f"arn:aws:s3:::{destination}/yes*"))
    put = dict(Bucket=source, ReplicationConfiguration=dict(Role=role, Rules=[dict(Status="Enabled", Prefix="", Destination={"Bucket": "arn:aws:s3:::" + destination})]))

    def replicate(key):
        a.s3.put_object(Bucket=source, Key=key)
        return until(lambda: a.s3.head_object(Bucket=source, Key=key)["ReplicationStatus"].replace("PENDING", ""))

    fails("AccessDenied", a.user(allow("s3:*"), may_pass(role, "ec2")).s3.put_bucket_replication, **put)
    a.user(allow("s3:PutReplicationConfiguration"), may_pass(role, "s3")).s3.put_bucket_replication(**put)
    assert replicate("yes") == "COMPLETED"
    a.s3.put_bucket_replication(**put)
    assert replicate("no") == "FAILED"
    a.iam.update_assume_role_policy(RoleName=name(role), PolicyDocument=policy({"Effect": "Allow", "Principal": {"AWS": a.arn}, "Action": "sts:AssumeRole"}))
    assert replicate("yes, but not trusted") == "FAILED"
    put["ReplicationConfiguration"]["Role"] = role + "-absent"
    fails("AccessDenied", a.user(allow("s3:*")).s3.put_bucket_replication, **put)
    for other in role + "-absent", account().role({"Service": "s3.amazonaws.com"}, allow("*")):
        put["ReplicationConfiguration"]["Role"] = other
        a.s3.put_bucket_replication(**put)
        assert replicate("yes, but no role of the account") == "FAILED"
    assert [o["Key"] for o in a.s3.list_objects_v2(Bucket=destination)["Contents"]] == ["yes"]


def test_import_and_launch():
    a = account()
    bucket = a.bucket()
    for key in "yes", "no":
        a.s3.put_object(Bucket=bucket, Key=key, Body=bytes(1 << 20))
    role = a.role({"Service": "vmie.amazonaws.com"}, allow("s3:GetObject", Resource=f"arn:aws:s3:::{bucket}/yes"))
    web, boss = (a.role({"Service": "ec2.amazonaws.com"}, allow("*")) for _ in range(2))
    disk = lambda key, role: dict(DiskContainers=[{"Url": f"s3://{bucket}/{key}"}], RoleName=name(role))
    for refused in disk("no", role), disk("yes", web), disk("yes", "absent"), disk("yes", "vmimport"):
        fails("InvalidParameter", a.ec2.import_image, **refused)
    fails("UnauthorizedOperation", a.user(allow("ec2:*")).ec2.import_image, **disk("yes", role))
    ec2 = a.user(allow("ec2:*"), may_pass(role, "vmie"), may_pass(web, "ec2")).ec2
    ec2.import_image(**disk("yes", role))
    [image] = until(lambda: [t["ImageId"] for t in ec2.describe_import_image_tasks()["ImportImageTasks"] if t["Status"] == "completed"])

    arns = {}
    for profile, of in ("web", web), ("boss", boss):
        arns[profile] = a.iam.create_instance_profile(InstanceProfileName=profile)["InstanceProfile"]["Arn"]
        a.iam.add_role_to_instance_profile(InstanceProfileName=profile, RoleName=name(of))
    run, too_much = dict(ImageId=image, InstanceType="t3.nano", MinCount=1, MaxCount=1), dict(IamInstanceProfile={"Name": "boss"})
    assert "iam:PassRole" in fails("UnauthorizedOperation", ec2.run_instances, **run, **too_much)["Error"]["Message"]
    instance = ec2.run_instances(IamInstanceProfile={"Name": "web"}, **run)["Instances"][0]["InstanceId"]
    where = lambda key, value: ec2.describe_instances(Filters=[dict(Name=key, Values=[value])])["Reservations"]
    associations = lambda: [e["AssociationId"] for e in ec2.describe_iam_instance_profile_associations()["IamInstanceProfileAssociations"]]
    try:
        assert until(lambda: where("instance-state-name", "running"))[0]["Instances"][0]["IamInstanceProfile"]["Arn"] == arns["web"]
        [first] = associations()
        fails("UnauthorizedOperation", ec2.replace_iam_instance_profile_association, AssociationId=first, **too_much)
        a.ec2.replace_iam_instance_profile_association(AssociationId=first, **too_much)
        assert where("iam-instance-profile.arn", arns["boss"]) and not where("iam-instance-profile.arn", arns["web"])
        fails("InvalidAssociationID.NotFound", ec2.disassociate_iam_instance_profile, AssociationId=first)
        ec2.disassociate_iam_instance_profile(AssociationId=associations()[0])
        fails("UnauthorizedOperation", ec2.associate_iam_instance_profile, InstanceId=instance, **too_much)
        ec2.associate_iam_instance_profile(InstanceId=instance, IamInstanceProfile={"Arn": arns["web"]})
    finally:
        ec2.terminate_instances(InstanceIds=[instance])
        until(lambda: where("instance-state-name", "terminated"))
    assert associations() == []


main(globals())
