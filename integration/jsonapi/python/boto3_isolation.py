"""Every action in AWS's models of IAM, STS, KMS, S3 and EBS, sent by one account with the names, ids and ARNs of another.

Requests are made from the models, so an action that is built later is tried without a line here. A request that is refused for its
form proves nothing, and fails the test. EC2: TestAccountsAreIsolated in ../ec2api.
"""
import base64
import collections
import functools
import hashlib
import subprocess
import uuid

from botocore import xform_name
from botocore.exceptions import ClientError

from fixture import account, allow, main, policy, unique, until

UNBUILT = {"InvalidAction", "UnknownOperationException", "NotImplemented"}
# Their endpoints or their signatures are not this server's.
ELSEWHERE = {"ListDirectoryBuckets", "CreateSession", "WriteGetObjectResponse", "AssumeRoleWithSAML"}
REFUSED = {"AccessDenied", "AccessDeniedException", "403", "NoSuchEntity", "NotFoundException", "KMS.NotFoundException", "ResourceNotFoundException", "NoSuchUpload"}
# The errors of particular actions for a resource of another account.
ALSO = dict(CreateBucket="BucketAlreadyExists", RenameObject="NoSuchKey", ListRetirableGrants="InvalidArnException", AssumeRoleWithWebIdentity="InvalidIdentityToken")
BLOCK = b"x" * (512 << 10)
PRIVATE_KEY = subprocess.check_output("openssl genrsa 2048".split(), text=True)
PUBLIC_KEY, CERTIFICATE = (subprocess.check_output(["openssl", *a.split()], input=PRIVATE_KEY, text=True) for a in ("pkey -pubout", "req -x509 -key /dev/stdin -subj /CN=x"))
# Parameters that take the same values as another.
SAME = dict(TargetKeyId="KeyId", DestinationKeyId="KeyId", SourceKeyId="KeyId", SSEKMSKeyId="KeyId", PermissionsBoundary="PolicyArn",
            PolicySourceArn="Arn", CallerArn="Arn", RetiringPrincipal="Arn", GranteePrincipal="Arn",
            KmsKeyArn="KeyId", ParentSnapshotId="SnapshotId", FirstSnapshotId="SnapshotId", SecondSnapshotId="SnapshotId")
# Values that cannot be derived from the shapes.
VALID = dict(PolicyDocument=policy(allow("s3:*")), Policy=policy(allow("*", "*")), PolicyInputList=[policy(allow("s3:*"))], ActionNames=["s3:GetObject"],
             Password="Long-enough-1", VersionId="v1", Operations=["Decrypt"], Url="https://example.com", ThumbprintList=["a" * 40],
             AssumeRolePolicyDocument=policy(dict(Effect="Allow", Principal={"Service": "ec2.amazonaws.com"}, Action="sts:AssumeRole")),
             SSHPublicKeyBody=PUBLIC_KEY, CertificateBody=CERTIFICATE, PrivateKey=PRIVATE_KEY,
             WebIdentityToken=".".join(base64.urlsafe_b64encode(c).decode().rstrip("=") for c in (b'{"alg":"RS256"}', b'{"iss":"https://x.invalid"}', b"x")),
             BlockData=BLOCK, DataLength=len(BLOCK), Checksum=base64.b64encode(hashlib.sha256(BLOCK).digest()).decode(),
             AbacStatus={"Status": "Enabled"}, AccelerateConfiguration={"Status": "Enabled"}, VersioningConfiguration={"Status": "Enabled"},
             AuthenticationCode1="123456", AuthenticationCode2="123456",
             AllowedMethods=["GET"], Days=90, LegalHold={"Status": "ON"}, RestoreRequest={"Days": 1}, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"},
             ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]},
             S3BucketDestination=dict(Bucket="arn:aws:s3:::reports", Format="CSV"), WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}},
             LifecycleConfiguration={"Rules": [dict(Prefix="", Status="Enabled", Expiration={"Days": 1})]},
             Retention=dict(Mode="GOVERNANCE", RetainUntilDate="2100-01-01"), PublicAccessBlockConfiguration={"BlockPublicAcls": False},
             Expression="SELECT * FROM S3Object", InputSerialization={"CSV": {}}, OutputSerialization={"CSV": {}},
             ObjectEncryption={"SSEKMS": {"KMSKeyArn": f"arn:aws:kms:us-east-1:111122223333:key/{uuid.UUID(int=1)}"}})
# Members that the models call optional, but without which a request is not complete.
NEEDED = {"NumberOfBytes", "ACL", "LifecycleConfiguration", "LegalHold", "Retention", "RestoreRequest", "ObjectLockConfiguration", "CiphertextBlob",
          "GranteePrincipal", "RetiringPrincipal", "RoleSessionName", "Password", "UserName", "FirstSnapshotId"}
# These may tell that a name exists, as at AWS: a grant is for a principal of any account, and an alias is unique in all.
GLOBAL = {("CreateGrant", "GranteePrincipal"), ("CreateGrant", "RetiringPrincipal"), ("CreateAccountAlias", "AccountAlias"), ("GetAccessKeyInfo", "AccessKeyId")}


def furnish(a):
    """Creates one resource of each kind in an account. Returns the ways to name them, by parameter."""
    n, iam, kms = unique(), a.iam, a.kms
    user = a.user(allow("s3:*"), name=n)
    group = iam.create_group(GroupName=n)["Group"]["Arn"]
    role = iam.create_role(RoleName=n, AssumeRolePolicyDocument=policy(dict(Effect="Allow", Principal={"AWS": a.arn}, Action="sts:*")))["Role"]["Arn"]
    managed = iam.create_policy(PolicyName=n, PolicyDocument=VALID["PolicyDocument"])["Policy"]["Arn"]
    profile = iam.create_instance_profile(InstanceProfileName=n)["InstanceProfile"]["Arn"]
    provider = iam.create_open_id_connect_provider(Url=f"https://{n}.example.com", ClientIDList=["c"], ThumbprintList=VALID["ThumbprintList"])["OpenIDConnectProviderArn"]
    iam.add_user_to_group(UserName=n, GroupName=n)
    iam.add_role_to_instance_profile(InstanceProfileName=n, RoleName=n)
    iam.create_login_profile(UserName=n, Password=VALID["Password"])
    iam.create_account_alias(AccountAlias=n)
    for arn in managed, "arn:aws:iam::aws:policy/ReadOnlyAccess":
        iam.attach_role_policy(RoleName=n, PolicyArn=arn)
    key = kms.create_key(Description=n)["KeyMetadata"]
    kms.create_alias(AliasName="alias/" + n, TargetKeyId=key["KeyId"])
    grant = kms.create_grant(KeyId=key["Arn"], GranteePrincipal=user.arn, RetiringPrincipal=user.arn, Operations=["Decrypt"])
    a.s3.create_bucket(Bucket=n)
    a.s3.put_object(Bucket=n, Key=n, Body=n)
    iam.upload_server_certificate(ServerCertificateName=n, CertificateBody=CERTIFICATE, PrivateKey=PRIVATE_KEY)
    done, pending = (a.ebs.start_snapshot(VolumeSize=1)["SnapshotId"] for _ in range(2))
    a.ebs.put_snapshot_block(SnapshotId=done, BlockIndex=0, ChecksumAlgorithm="SHA256", **{m: VALID[m] for m in ("BlockData", "DataLength", "Checksum")})
    a.ebs.complete_snapshot(SnapshotId=done, ChangedBlocksCount=1)
    until(lambda: not send(a.ebs, "ListSnapshotBlocks", dict(SnapshotId=done))[0])
    return dict(
        SnapshotId=[done, pending], ServerCertificateName=[n],
        SSHPublicKeyId=[iam.upload_ssh_public_key(UserName=n, SSHPublicKeyBody=PUBLIC_KEY)["SSHPublicKey"]["SSHPublicKeyId"]],
        CertificateId=[iam.upload_signing_certificate(UserName=n, CertificateBody=CERTIFICATE)["Certificate"]["CertificateId"]],
        JobId=[iam.generate_service_last_accessed_details(Arn=group)["JobId"]],
        UserName=[n, user.arn], GroupName=[n, group], RoleName=[n, role], RoleArn=[role], InstanceProfileName=[n, profile], AccountAlias=[n],
        PolicyArn=[managed, "arn:aws:iam::aws:policy/ReadOnlyAccess"], OpenIDConnectProviderArn=[provider], Arn=[user.arn, group, role],
        AccessKeyId=[user.keys["aws_access_key_id"]], KeyId=[key["KeyId"], key["Arn"], "alias/" + n, key["Arn"].split("key/")[0] + "alias/" + n],
        AliasName=["alias/" + n], GrantId=[grant["GrantId"]], GrantToken=[grant["GrantToken"]],
        CiphertextBlob=[kms.encrypt(KeyId=key["Arn"], Plaintext=n)["CiphertextBlob"]],
        Bucket=[n], Key=[n], CopySource=[f"{n}/{n}"], RenameSource=[f"{n}/{n}"], UploadId=[a.s3.create_multipart_upload(Bucket=n, Key=n)["UploadId"]],
    )


def example(name, shape):
    if name in VALID:
        return VALID[name]
    match shape.type_name:
        case "structure":
            return {m: example(m, shape.members[m]) for m in shape.required_members}
        case "list":
            return [example("", shape.member)]
        case "string":
            return shape.enum[0] if shape.enum else "x" * max(2, shape.metadata.get("min", 0))
    return dict(blob=b"x", boolean=False, map={}).get(shape.type_name, shape.metadata.get("min", 1))


def actions(who):
    """Yields client, action and members. Actions that change state come last, so that they do not affect the other cases."""
    for client in who.s3, who.ebs, who.kms, who.sts, who.iam:
        model = client.meta.service_model
        for action in sorted(set(model.operation_names) - ELSEWHERE, key=lambda a: (not a.startswith(("Get", "List", "Describe")), a.startswith(("Create", "Upload")), a)):
            yield client, action, model.operation_model(action).input_shape


def request(shape, things):
    r = example("", shape) if shape else {}
    if shape:
        r |= {m: example(m, s) for m, s in shape.members.items() if m in NEEDED or shape.name == "RetireGrantRequest" and m in ("KeyId", "GrantId")}
    return {m: things.get(SAME.get(m, m), [v])[0] for m, v in r.items()}


def completed(action, r, mine):
    """Returns a request whose other members fit the foreign one."""
    if "SSEKMSKeyId" in r:
        return r | dict(ServerSideEncryption="aws:kms")
    if "KmsKeyArn" in r:
        return r | dict(Encrypted=True)
    if "BlockToken" in r:  # anybody can make one
        return r | dict(BlockToken=base64.b64encode(f"{r['SnapshotId']}/0".encode()).decode())
    if "GrantToken" in r:
        return dict(GrantToken=r["GrantToken"])
    if action == "RetireGrant" and r["KeyId"] == mine["KeyId"][0]:
        return r | dict(KeyId=mine["KeyId"][1])
    if action in ("CreateUser", "CreateRole") and "PermissionsBoundary" in r:
        return r | {action[6:] + "Name": unique()}
    return r


def send(client, action, parameters):
    """Returns the error code, or None, and the message or the result."""
    try:
        result = getattr(client, xform_name(action))(**parameters)
    except ClientError as e:
        assert e.response["ResponseMetadata"]["HTTPStatusCode"] not in (500, 503), (action, e)
        return e.response["Error"]["Code"], e.response["Error"].get("Message", "")
    return None, repr({k: v.read() if hasattr(v, "read") else v for k, v in result.items() if k not in ("ResponseMetadata", "ExpiryTime", "JobCompletionDate")})


def state(who, things):
    skip = {"GetSessionToken", "GetFederationToken"}
    return {(a, send(c, a, request(shape, things))) for c, a, shape in actions(who) if a.startswith(("Get", "List", "Describe")) and a not in skip}


def attack(as_user):
    victim, attacker = account(), account()
    theirs, mine = furnish(victim), furnish(attacker)
    # For each name of the victim's resources, a name that does not exist.
    twins = {theirs["UserName"][0]: unique(), theirs["KeyId"][0]: str(uuid.uuid4()), theirs["GrantId"][0]: "0" * 64, theirs["AccessKeyId"][0]: "AKIA" + "Q" * 16}
    twins |= {id: id[:5] + "2" * 8 + id[13:] for m in ("SnapshotId", "SSHPublicKeyId", "CertificateId", "JobId") for id in theirs[m]}

    def absent(value):
        if value in theirs["CiphertextBlob"]:
            return value[:1] + bytes(16) + value[17:]
        if value in theirs["GrantToken"]:
            return base64.urlsafe_b64encode(absent(base64.urlsafe_b64decode(value + "==").decode()).encode()).decode().rstrip("=")
        return functools.reduce(lambda text, pair: text.replace(*pair), twins.items(), value) if isinstance(value, str) else value

    before, faults, tried, outcomes = state(victim, theirs), [], collections.defaultdict(set), collections.Counter()
    for client, action, shape in actions(attacker.user(allow("*")) if as_user else attacker):
        service = client.meta.service_model.service_name
        named = [m for m in (shape.members if shape else ()) if SAME.get(m, m) in theirs and m != "Key" and (action, m) not in GLOBAL]
        cases = [(m, request(shape, mine) | {m: value}) for m in named for value in theirs[SAME.get(m, m)]]
        if not any(a == action for a, _ in GLOBAL) and request(shape, theirs) not in [r for _, r in cases]:
            cases.append((None, request(shape, theirs)))
        responses = collections.defaultdict(dict)
        for member, r in cases:
            r = completed(action, r, mine)
            code, text = send(client, action, r)
            if code in UNBUILT:
                break
            responses[member][code] = text
            tried[service].add(action)
            outcomes[service, code] += 1
            if any(secret in text and secret not in repr(r) for secret in [victim.id, *twins]):
                faults.append(("shows", action, r, text))
            twin = {m: absent(v) for m, v in r.items()}
            if service == "s3" and "SSEKMSKeyId" not in r:  # the names of buckets are public, those of objects are not
                twin = twin | {m: r[m] for m in ("Bucket",) if m in r} | {m: r[m] + "x" for m in ("CopySource",) if twin.get(m) != r.get(m)}
            if named and not code and (service in ("s3", "sts") or service == "ebs" and twin != r or service == "kms" and twin != r and "Alias" not in action and action != "ListGrants"):
                faults.append(("succeeds", action, r, text))
            if twin != r:
                other = send(client, action, completed(action, twin, mine))
                if code != other[0] or code and absent(text) != absent(other[1]):
                    faults.append(("differs from what is absent", action, r, code, text, other))
        for member, got in responses.items():  # a member must accept at least one way to name a resource
            if member and not got.keys() & {None, ALSO.get(action), *REFUSED}:
                faults.append(("is not well formed", action, member, got))
    print({service: len(names) for service, names in tried.items()}, dict(outcomes))
    assert not faults, "\n".join(str(f).replace(BLOCK.decode(), "…") for f in faults)
    assert not (changed := before ^ state(victim, theirs)), changed
    assert len(tried["iam"]) >= 130 and len(tried["kms"]) >= 34 and len(tried["s3"]) >= 110 and len(tried["ebs"]) >= 6


def test_default_key_of_volumes():
    a, ec2 = account(), account().ec2
    key = a.kms.create_key()["KeyMetadata"]["Arn"]
    a.kms.create_alias(AliasName="alias/there", TargetKeyId=key)
    [(code, _)] = {send(ec2, "ModifyEbsDefaultKmsKeyId", dict(KmsKeyId=key.split("key/")[0] + name)) for name in ("alias/there", "alias/absent")}
    assert code


def test_as_root():
    attack(as_user=False)


def test_as_administrator():
    attack(as_user=True)


main(globals())
