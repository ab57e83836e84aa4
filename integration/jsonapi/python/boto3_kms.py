"""Each action of KMS, its errors, and who may use a key."""
import base64
import json
import os
import re
import time
import urllib.error
import urllib.request
import uuid

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest

from fixture import DENIED, Who, account, admin, allow, fails, main, pages, policy

INVALID, STATE, ABSENT = "ValidationException", "KMSInvalidStateException", "NotFoundException"


def key(who, *statements):
    return who.kms.create_key(**({"Policy": policy(*statements)} if statements else {}))["KeyMetadata"]["Arn"]


def test_protocol():
    def send(body, target="TrentService.ListKeys", sign=True, sign_target=True):
        r = AWSRequest("POST", os.environ["AWS_ENDPOINT_URL"] + "/", {"X-Amz-Target": target} if sign_target else {}, body)
        if sign:
            SigV4Auth(boto3.Session().get_credentials(), "kms", "us-east-1").add_auth(r)
        try:
            return urllib.request.urlopen(urllib.request.Request(r.url, body, {**r.headers, "X-Amz-Target": target})).status
        except urllib.error.HTTPError as e:
            assert e.code == 400 and e.headers["x-amzn-RequestId"]
            return json.load(e)["__type"]

    assert send(b"") == send(b"{}") == 200
    for body in b"{", b"[]", b"{} {}", b'{"Limit":"1"}', b'{"Limit":1e99}', b"[" * 20000:
        assert send(body) == "SerializationException", body[:20]
    assert send(b'{"Limit":0}') == send(b'{"Other":1}') == send(b"[" * 100000) == INVALID
    for target in "TrentService.ImportKeyMaterial", "ListKeys", ".", "Other.ListKeys":
        assert send(b"{}", target) == "UnknownOperationException"
    assert send(b"{}", sign=False) == "MissingAuthenticationTokenException"
    assert send(b"{}", sign_target=False) == "IncompleteSignatureException"
    fails("UnrecognizedClientException", Who("AKIAUNKNOWNUNKNOWN00", "x").kms.list_keys)
    fails("InvalidSignatureException", Who(os.environ["AWS_ACCESS_KEY_ID"], "x").kms.list_keys)


def test_keys():
    a = account()
    kms, made = a.kms, [key(a) for _ in range(3)]
    k = made[0]
    describe = lambda: kms.describe_key(KeyId=k)["KeyMetadata"]
    assert sorted(e["KeyArn"] for e in pages(kms, "list_keys", "Keys")) == sorted(made)
    fails("InvalidMarkerException", kms.list_keys, Marker="what")
    fails("UnsupportedOperationException", kms.create_key, Origin="AWS_CLOUDHSM")
    fails(INVALID, kms.create_key, Description="x" * 8193)
    assert "'keyId'" in fails(INVALID, kms.describe_key)["Error"]["Message"]
    for name in str(uuid.uuid4()), "alias/none", "aureole/s3", "arn:aws:s3:::x":
        fails(ABSENT, kms.describe_key, KeyId=name)
    kms.update_key_description(KeyId=k, Description="new")
    kms.disable_key(KeyId=k)
    assert describe().items() >= dict(Description="new", KeyState="Disabled", AWSAccountId=a.id, KeyManager="CUSTOMER").items()
    fails("DisabledException", kms.encrypt, KeyId=k, Plaintext=b"x")
    fails(STATE, kms.cancel_key_deletion, KeyId=k)
    fails(INVALID, kms.schedule_key_deletion, KeyId=k, PendingWindowInDays=6)
    when = kms.schedule_key_deletion(KeyId=k, PendingWindowInDays=7)["DeletionDate"]
    assert round((when.timestamp() - time.time()) / 86400) == 7
    assert describe().items() >= dict(KeyState="PendingDeletion", DeletionDate=when).items()
    for call in kms.enable_key, kms.disable_key, kms.schedule_key_deletion, kms.enable_key_rotation, kms.rotate_key_on_demand:
        fails(STATE, call, KeyId=k)
    fails(STATE, kms.create_alias, AliasName="alias/a", TargetKeyId=k)
    kms.cancel_key_deletion(KeyId=k)
    assert describe()["KeyState"] == "Disabled"
    kms.enable_key(KeyId=k)
    assert describe()["Enabled"]


def test_rotation():
    a = account()
    kms, k = a.kms, key(a)
    blob = kms.encrypt(KeyId=k, Plaintext=b"old")["CiphertextBlob"]
    fails(INVALID, kms.enable_key_rotation, KeyId=k, RotationPeriodInDays=89)
    kms.enable_key_rotation(KeyId=k)
    assert kms.get_key_rotation_status(KeyId=k)["RotationPeriodInDays"] == 365
    kms.disable_key_rotation(KeyId=k)
    assert not kms.get_key_rotation_status(KeyId=k)["KeyRotationEnabled"]
    for _ in range(25):
        kms.rotate_key_on_demand(KeyId=k)
    fails("LimitExceededException", kms.rotate_key_on_demand, KeyId=k)
    assert [r["RotationType"] for r in pages(kms, "list_key_rotations", "Rotations", KeyId=k)] == ["ON_DEMAND"] * 25
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"old"


def test_material_ids():
    a = account()
    kms, k = a.kms, key(a)
    current = lambda: kms.describe_key(KeyId=k)["KeyMetadata"]["CurrentKeyMaterialId"]
    first, old = current(), kms.generate_data_key(KeyId=k, KeySpec="AES_256")
    kms.rotate_key_on_demand(KeyId=k)
    second, moved = current(), kms.re_encrypt(CiphertextBlob=old["CiphertextBlob"], DestinationKeyId=k)
    assert first != second and re.fullmatch("[a-f0-9]{64}", first)
    assert old["KeyMaterialId"] == kms.decrypt(CiphertextBlob=old["CiphertextBlob"])["KeyMaterialId"] == moved["SourceKeyMaterialId"] == first
    assert kms.generate_data_key_without_plaintext(KeyId=k, KeySpec="AES_256")["KeyMaterialId"] == moved["DestinationKeyMaterialId"] == second
    listed = lambda **more: [(r["KeyMaterialId"], r["KeyMaterialState"], r.get("RotationType")) for r in pages(kms, "list_key_rotations", "Rotations", KeyId=k, **more)]
    assert listed() == [(second, "CURRENT", "ON_DEMAND")]
    assert listed(IncludeKeyMaterial="ALL_KEY_MATERIAL") == [(first, "NON_CURRENT", None)] + listed()


def test_encryption():
    a = account()
    kms, k, other, context = a.kms, key(a), key(a), {"ab": "c"}
    blob = kms.encrypt(KeyId=k, Plaintext=b"text", EncryptionContext=context)["CiphertextBlob"]
    assert kms.decrypt(CiphertextBlob=blob, EncryptionContext=context, KeyId=k).items() >= dict(KeyId=k, Plaintext=b"text").items()
    for wrong in {}, {"a": "bc"}, {"ab": "c", "d": ""}:
        fails("InvalidCiphertextException", kms.decrypt, CiphertextBlob=blob, EncryptionContext=wrong)
    for i in range(len(blob)):
        changed = blob[:i] + bytes([blob[i] ^ 1]) + blob[i + 1:]  # the first 17 bytes name the key and its kind
        fails(DENIED if i <= 16 else "InvalidCiphertextException", kms.decrypt, CiphertextBlob=changed, EncryptionContext=context)
        fails("InvalidCiphertextException" if i else INVALID, kms.decrypt, CiphertextBlob=blob[:i], EncryptionContext=context)
    fails("IncorrectKeyException", kms.decrypt, CiphertextBlob=blob, EncryptionContext=context, KeyId=other)
    fails(INVALID, kms.encrypt, KeyId=k, Plaintext=bytes(4097))
    fails("InvalidKeyUsageException", kms.encrypt, KeyId=k, Plaintext=b"x", EncryptionAlgorithm="RSAES_OAEP_SHA_1")
    fails("DryRunOperationException", kms.encrypt, KeyId=k, Plaintext=b"x", DryRun=True)
    move = dict(CiphertextBlob=blob, SourceEncryptionContext=context, DestinationKeyId=other)
    fails(DENIED, a.user(allow("kms:ReEncryptFrom")).kms.re_encrypt, **move)
    fails(DENIED, a.user(allow("kms:ReEncryptTo")).kms.re_encrypt, **move)
    assert kms.decrypt(CiphertextBlob=kms.re_encrypt(**move)["CiphertextBlob"], KeyId=other)["Plaintext"] == b"text"
    data = kms.generate_data_key(KeyId=k, KeySpec="AES_128")
    assert len(data["Plaintext"]) == 16 and kms.decrypt(CiphertextBlob=data["CiphertextBlob"])["Plaintext"] == data["Plaintext"]
    sealed = kms.generate_data_key_without_plaintext(KeyId=k, NumberOfBytes=64)["CiphertextBlob"]
    assert len(kms.decrypt(CiphertextBlob=sealed)["Plaintext"]) == 64
    for size in {}, dict(KeySpec="AES_1"), dict(NumberOfBytes=-1), dict(KeySpec="AES_256", NumberOfBytes=32):
        fails(INVALID, kms.generate_data_key, KeyId=k, **size)
    assert len(kms.generate_random(NumberOfBytes=9)["Plaintext"]) == 9


def test_aliases():
    a = account()
    kms, k, other = a.kms, key(a), key(a)
    names = lambda **of: [e["AliasName"] for e in pages(kms, "list_aliases", "Aliases", **of)]
    for name in "alias/b", "alias/a":
        kms.create_alias(AliasName=name, TargetKeyId=k)
    for code, name in ("AlreadyExistsException", "alias/a"), (INVALID, "a"), ("InvalidAliasNameException", "alias/a:"), ("NotAuthorizedException", "alias/aws/a"):
        fails(code, kms.create_alias, AliasName=name, TargetKeyId=k)
    fails("InvalidArnException", kms.disable_key, KeyId="alias/a")
    kms.update_alias(AliasName="alias/a", TargetKeyId=other)
    assert kms.encrypt(KeyId="alias/a", Plaintext=b"x")["KeyId"] == other
    assert (names(), names(KeyId=k)) == (["alias/a", "alias/aws/ebs", "alias/aws/s3", "alias/b"], ["alias/b"])
    user = a.user(allow("kms:*", Condition={"StringEquals": {"kms:RequestAlias": "alias/a"}}))
    user.kms.describe_key(KeyId="alias/a")
    fails(DENIED, user.kms.describe_key, KeyId=other)
    kms.delete_alias(AliasName="alias/a")
    fails(ABSENT, kms.delete_alias, AliasName="alias/a")
    fails(ABSENT, kms.update_alias, AliasName="alias/a", TargetKeyId=k)
    assert "alias/a" not in names()


def test_tags():
    a = account()
    tags = lambda *names: [{"TagKey": n, "TagValue": "v"} for n in names]
    fails(DENIED, a.user(allow("kms:CreateKey")).kms.create_key, Tags=tags("a"))
    k = a.kms.create_key(Tags=tags("a", "b"))["KeyMetadata"]["KeyId"]
    user = a.user(allow("kms:*", Condition={"StringEquals": {"aws:ResourceTag/a": "v"}}))
    user.kms.tag_resource(KeyId=k, Tags=tags("c"))
    user.kms.untag_resource(KeyId=k, TagKeys=["a"])
    fails(DENIED, user.kms.describe_key, KeyId=k)
    for bad in tags("x", "x"), tags("aws:x"), tags(*map(str, range(49))):
        fails("TagException", a.kms.tag_resource, KeyId=k, Tags=bad)
    fails(INVALID, a.kms.tag_resource, KeyId=k, Tags=tags(""))
    assert pages(a.kms, "list_resource_tags", "Tags", KeyId=k) == tags("b", "c")


def test_policies():
    a, b = account(), account()
    bare, boss, k = a.user(), a.user(allow("*")), key(a)
    use = dict(KeyId=k, Plaintext=b"x")
    boss.kms.encrypt(**use)
    fails(DENIED, bare.kms.encrypt, **use)
    for call in bare.kms.create_key, bare.kms.list_keys, bare.kms.list_aliases:
        fails(DENIED, call)
    assert a.kms.list_key_policies(KeyId=k)["PolicyNames"] == ["default"]
    fails(ABSENT, a.kms.get_key_policy, KeyId=k, PolicyName="other")
    only = policy(allow("kms:*", [bare.arn, b.arn]))
    for bad in "{", policy(allow("kms:*")), policy(allow("kms:*", [a.arn, bare.arn + "x"])), only:
        fails("MalformedPolicyDocumentException", a.kms.put_key_policy, KeyId=k, Policy=bad)
        fails("MalformedPolicyDocumentException", a.kms.create_key, Policy=bad)
    a.kms.put_key_policy(KeyId=k, Policy=only, BypassPolicyLockoutSafetyCheck=True)
    assert bare.kms.get_key_policy(KeyId=k)["Policy"] == only
    for who in bare, b, b.user(allow("kms:Encrypt")):
        who.kms.encrypt(**use)
    for who in a, boss, b.user():
        fails(DENIED, who.kms.encrypt, **use)
    fails(DENIED, b.kms.disable_key, KeyId=k)  # no policy can allow this to another account
    admin("kms", "reset-key", k)
    a.kms.encrypt(**use)
    fails(DENIED, b.kms.encrypt, **use)


def test_grants():
    a = account()
    first, second, k, context = a.user(), a.user(name="second"), key(a), {"team": "red"}
    use = dict(KeyId=k, Plaintext=b"x", EncryptionContext=context)
    terms = dict(KeyId=k, GranteePrincipal=first.arn, RetiringPrincipal=second.arn, Name="g", Operations=["Encrypt", "CreateGrant"],
                 Constraints={"EncryptionContextSubset": context})
    fails("DryRunOperationException", a.kms.create_grant, DryRun=True, **terms)
    fails("InvalidArnException", a.kms.create_grant, **terms | dict(GranteePrincipal=first.arn + "x"))
    fails(INVALID, a.kms.create_grant, **terms | dict(Operations=["PutKeyPolicy"]))
    fails(DENIED, first.kms.encrypt, **use)
    grant = a.kms.create_grant(**terms)
    assert a.kms.create_grant(**terms)["GrantId"] == grant["GrantId"]
    [listed] = a.kms.list_retirable_grants(RetiringPrincipal=second.arn)["Grants"]
    assert listed.items() >= terms.items()
    blob = first.kms.encrypt(**use)["CiphertextBlob"]
    fails(DENIED, first.kms.decrypt, CiphertextBlob=blob, EncryptionContext=context)
    fails(DENIED, first.kms.encrypt, KeyId=k, Plaintext=b"x")
    fails(DENIED, second.kms.encrypt, GrantTokens=[grant["GrantToken"]], **use)
    for wider in dict(Operations=["Decrypt"]), dict(Constraints={}):
        fails(DENIED, first.kms.create_grant, **terms | wider)
    child = first.kms.create_grant(**terms | dict(GranteePrincipal=second.arn))["GrantId"]
    second.kms.encrypt(**use)
    assert len(pages(a.kms, "list_grants", "Grants", KeyId=k)) == 2
    fails(DENIED, first.kms.retire_grant, GrantToken=grant["GrantToken"])
    fails("InvalidGrantTokenException", second.kms.retire_grant, GrantToken="what")
    second.kms.retire_grant(GrantToken=grant["GrantToken"])
    fails(DENIED, first.kms.encrypt, **use)
    a.iam.delete_access_key(UserName="second", AccessKeyId=second.keys["aws_access_key_id"])
    a.iam.delete_user(UserName="second")
    fails(DENIED, a.user(name="second").kms.encrypt, **use)
    a.kms.revoke_grant(KeyId=k, GrantId=child)
    fails(ABSENT, a.kms.revoke_grant, KeyId=k, GrantId=child)
    role = a.role({"AWS": first.arn})
    a.kms.create_grant(KeyId=k, GranteePrincipal=role, Operations=["Encrypt"])
    first.assume(role).kms.encrypt(**use)


def test_s3():
    a = account()
    user, bucket = a.user(allow("s3:*")), a.bucket()
    through = {"kms:ViaService": "s3.us-east-1.amazonaws.com", "kms:EncryptionContext:aws:s3:arn": f"arn:aws:s3:::{bucket}/mine"}
    k = key(a, allow("kms:*", a.arn), allow("kms:GenerateDataKey", user.arn, Condition={"StringEquals": through}))
    put = dict(Bucket=bucket, Body=b"text", ServerSideEncryption="aws:kms")
    user.s3.put_object(Key="mine", SSEKMSKeyId=k, **put)
    claim = {"AWS:s3:arn": f"arn:aws:s3:::{bucket}/mine"}
    fails("AccessDenied", user.s3.put_object, Key="other", SSEKMSKeyId=k, SSEKMSEncryptionContext=base64.b64encode(json.dumps(claim).encode()).decode(), **put)
    fails(DENIED, user.kms.generate_data_key, KeyId=k, KeySpec="AES_256", EncryptionContext=claim)
    fails("AccessDenied", user.s3.get_object, Bucket=bucket, Key="mine")
    a.kms.create_grant(KeyId=k, GranteePrincipal=user.arn, Operations=["Decrypt"])
    assert user.s3.get_object(Bucket=bucket, Key="mine")["Body"].read() == b"text"
    a.kms.schedule_key_deletion(KeyId=k)
    fails("KMS.KMSInvalidStateException", a.s3.get_object, Bucket=bucket, Key="mine")
    # The default key and the operator's shared keys serve only through S3.
    for name in "alias/aws/s3", admin("kms", "create-key")["arn"]:
        arn = user.s3.put_object(Key="k", SSEKMSKeyId=name, **put)["SSEKMSKeyId"]
        fails(DENIED, a.kms.encrypt, KeyId=arn, Plaintext=b"x")
        fails(DENIED, a.kms.schedule_key_deletion, KeyId=arn)
    assert a.kms.describe_key(KeyId="alias/aws/s3")["KeyMetadata"]["KeyManager"] == "AWS"


def test_why_a_snapshot_gets_no_key():
    a = account()
    refused = fails(DENIED, a.user(allow("ebs:*")).ebs.start_snapshot, VolumeSize=1, Encrypted=True, KmsKeyArn=a.kms.create_key()["KeyMetadata"]["Arn"])
    assert "no identity-based policy allows the kms:" in refused["Error"]["Message"], refused
    assert admin("why", refused["ResponseMetadata"]["RequestId"])["action"].startswith("kms:")


main(globals())
