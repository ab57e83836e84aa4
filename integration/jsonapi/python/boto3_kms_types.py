"""Keys of KMS for signatures, MACs and RSA encryption, and data key pairs. OpenSSL checks what the server computes."""
import base64
import functools
import glob
import hashlib
import json
import os
import subprocess
import tempfile

from fixture import DENIED, account, admin, allow, fails, main

INVALID, USAGE, UNSUPPORTED, DRY = "ValidationException", "InvalidKeyUsageException", "UnsupportedOperationException", "DryRunOperationException"
SIGN, CRYPT, MAC = "SIGN_VERIFY", "ENCRYPT_DECRYPT", "GENERATE_VERIFY_MAC"
P256, ED, TEXT = "ECC_NIST_P256", "ECC_NIST_EDWARDS25519", b"a message that nobody may read"
ECDSA = dict(Message=TEXT, SigningAlgorithm="ECDSA_SHA_256")
HMAC = dict(Message=TEXT, MacAlgorithm="HMAC_SHA_256")
OAEP = dict(EncryptionAlgorithm="RSAES_OAEP_SHA_256")

a = account()
kms = a.kms


@functools.cache
def key(spec="SYMMETRIC_DEFAULT", usage=CRYPT, variant=None):
    return kms.create_key(KeySpec=spec, KeyUsage=usage)["KeyMetadata"]["Arn"]


def openssl(*args):
    """Runs OpenSSL. An argument that is bytes becomes a file."""
    with tempfile.TemporaryDirectory() as work:
        args = list(args)
        for i, arg in enumerate(args):
            if isinstance(arg, bytes):
                args[i] = f"{work}/{i}"
                with open(args[i], "wb") as f:
                    f.write(arg)
        return subprocess.check_output(["openssl", *args])


def with_public(k):
    return "-pubin", "-keyform", "DER", "-inkey", kms.get_public_key(KeyId=k)["PublicKey"]


def changed(data):
    return data[:-1] + bytes([data[-1] ^ 1])


def when(action, **keys):
    """Returns the client of a user who may do something only if condition keys of KMS have some values."""
    return a.user(allow(action, Condition={"StringEquals": {"kms:" + name: value for name, value in keys.items()}})).kms


def check_signatures(spec, size, algorithms):
    k = key(spec, SIGN)
    public, described = kms.get_public_key(KeyId=k), kms.describe_key(KeyId=k)["KeyMetadata"]
    assert size in openssl("pkey", "-pubin", "-inform", "DER", "-in", public["PublicKey"], "-text").decode()
    for got in public, described:
        assert (got["KeySpec"], got["KeyUsage"], got["SigningAlgorithms"]) == (spec, SIGN, algorithms), got
        assert not got.keys() & {"EncryptionAlgorithms", "MacAlgorithms", "CurrentKeyMaterialId"}
    for algorithm in algorithms:
        name, use = "sha" + algorithm[-3:], dict(KeyId=k, SigningAlgorithm=algorithm)
        raw, digest = dict(Message=TEXT), dict(Message=hashlib.new(name, TEXT).digest(), MessageType="DIGEST")
        pss = ["-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest"] * ("PSS" in algorithm)
        for signed, verified in (raw, digest), (digest, raw):
            signature = kms.sign(**use, **signed)["Signature"]
            openssl("pkeyutl", "-verify", *with_public(k), "-rawin", "-digest", name, *pss, "-in", TEXT, "-sigfile", signature)
            assert kms.verify(**use, **verified, Signature=signature)["SignatureValid"]
        for message, bad in (changed(TEXT), signature), (TEXT, changed(signature)), (TEXT, signature[:-1]):
            fails("KMSInvalidSignatureException", kms.verify, **use, Message=message, Signature=bad)
        fails(INVALID, kms.sign, **use, Message=TEXT, MessageType="DIGEST")


def check_rsa(bits):
    check_signatures(f"RSA_{bits}", f"({bits} bit)", [f"RSASSA_{p}_SHA_{n}" for p in ("PKCS1_V1_5", "PSS") for n in (256, 384, 512)])
    k = key(f"RSA_{bits}")
    assert kms.get_public_key(KeyId=k)["EncryptionAlgorithms"] == ["RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"]
    for n, overhead in ("1", 42), ("256", 66):
        use, longest = dict(KeyId=k, EncryptionAlgorithm="RSAES_OAEP_SHA_" + n), os.urandom(bits // 8 - overhead)
        theirs = openssl("pkeyutl", "-encrypt", *with_public(k), "-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha" + n, "-in", longest)
        for blob in theirs, kms.encrypt(**use, Plaintext=longest)["CiphertextBlob"]:
            got = kms.decrypt(**use, CiphertextBlob=blob)
            assert got.items() >= dict(use, Plaintext=longest).items() and "KeyMaterialId" not in got
        for bad in changed(theirs), theirs + b"x", b"x":
            fails("InvalidCiphertextException", kms.decrypt, **use, CiphertextBlob=bad)
        fails(INVALID, kms.encrypt, **use, Plaintext=longest + b"x")


def check_pair(spec, size):
    context = dict(EncryptionContext={"for": "tests"})
    with_plain = kms.generate_data_key_pair(KeyId=key(), KeyPairSpec=spec, **context)
    without = kms.generate_data_key_pair_without_plaintext(KeyId=key(), KeyPairSpec=spec, **context)
    for pair in without, with_plain:
        opened = kms.decrypt(CiphertextBlob=pair["PrivateKeyCiphertextBlob"], **context)
        private = openssl("pkcs8", "-nocrypt", "-inform", "DER", "-in", opened["Plaintext"])
        assert openssl("pkey", "-in", private, "-pubout", "-outform", "DER") == pair["PublicKey"]
        assert size in openssl("pkey", "-in", private, "-text").decode()
        assert (pair["KeyPairSpec"], pair["KeyMaterialId"]) == (spec, opened["KeyMaterialId"])
    assert with_plain["PrivateKeyPlaintext"] == opened["Plaintext"] and without["PublicKey"] != with_plain["PublicKey"]
    fails("InvalidCiphertextException", kms.decrypt, CiphertextBlob=without["PrivateKeyCiphertextBlob"])


def large_rsa_keys():
    for bits in 3072, 4096:
        check_rsa(bits)
        check_pair(f"RSA_{bits}", f"({bits} bit")


def test_rsa():
    check_rsa(2048)
    k, blob = key("RSA_2048"), kms.encrypt(KeyId=key(), Plaintext=TEXT)["CiphertextBlob"]
    moved = kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=k, DestinationEncryptionAlgorithm="RSAES_OAEP_SHA_256")["CiphertextBlob"]
    back = dict(CiphertextBlob=moved, SourceKeyId=k, SourceEncryptionAlgorithm="RSAES_OAEP_SHA_256", DestinationKeyId=key())
    assert kms.decrypt(CiphertextBlob=kms.re_encrypt(**back)["CiphertextBlob"])["Plaintext"] == TEXT
    same_key = when("kms:ReEncrypt*", ReEncryptOnSameKey="true")
    fails(DENIED, same_key.re_encrypt, **back)
    same_key.re_encrypt(**back | dict(DestinationKeyId=k, DestinationEncryptionAlgorithm="RSAES_OAEP_SHA_1"))
    fails(INVALID, kms.decrypt, CiphertextBlob=moved, **OAEP)
    fails(USAGE, kms.decrypt, CiphertextBlob=moved, KeyId=k)
    fails(USAGE, kms.encrypt, KeyId=k, Plaintext=TEXT)
    fails(INVALID, kms.encrypt, KeyId=k, Plaintext=TEXT, EncryptionContext={"a": "b"}, **OAEP)
    fails(INVALID, kms.decrypt, KeyId=k, CiphertextBlob=moved, EncryptionContext={"a": "b"}, **OAEP)


def test_curves():
    for bits, sha in (256, 256), (384, 384), (521, 512):
        check_signatures(f"ECC_NIST_P{bits}", f"P-{bits}", [f"ECDSA_SHA_{sha}"])
    use = dict(KeyId=key(ED, SIGN), SigningAlgorithm="ED25519_SHA_512", Message=TEXT)
    signature = kms.sign(**use)["Signature"]
    openssl("pkeyutl", "-verify", *with_public(use["KeyId"]), "-rawin", "-in", TEXT, "-sigfile", signature)
    assert kms.verify(**use, Signature=signature)["SignatureValid"]
    fails("KMSInvalidSignatureException", kms.verify, **use, Signature=changed(signature))
    for wrong in dict(MessageType="DIGEST", Message=bytes(64)), dict(MessageType="EXTERNAL_MU"), dict(SigningAlgorithm="ED25519_PH_SHA_512"):
        fails(INVALID, kms.sign, **use | wrong)


def test_macs():
    for bits in 224, 256, 384, 512:
        use = dict(KeyId=key(f"HMAC_{bits}", MAC), MacAlgorithm=f"HMAC_SHA_{bits}", Message=TEXT)
        assert kms.describe_key(KeyId=use["KeyId"])["KeyMetadata"]["MacAlgorithms"] == [use["MacAlgorithm"]]
        mac = kms.generate_mac(**use)["Mac"]
        assert len(mac) == bits // 8 and kms.verify_mac(**use, Mac=mac)["MacValid"]
        for wrong in dict(Mac=changed(mac)), dict(Mac=mac[:-1]), dict(Message=b"other"), dict(KeyId=key(f"HMAC_{bits}", MAC, "other")):
            fails("KMSInvalidMacException", kms.verify_mac, **use | dict(Mac=mac) | wrong)


def test_pairs():
    for spec, size in ("RSA_2048", "(2048 bit"), (P256, "P-256"), (ED, "ED25519"):
        check_pair(spec, size)
    for dry in False, True:
        fails(UNSUPPORTED, kms.generate_data_key_pair, KeyId=key(), KeyPairSpec="ECC_SECG_P256K1", DryRun=dry)


def test_types_that_cannot_be_created():
    b = account().kms
    for spec in "ECC_SECG_P256K1", "SM2", "ML_DSA_65":
        assert spec in fails(UNSUPPORTED, b.create_key, KeySpec=spec, KeyUsage=SIGN)["Error"]["Message"]
    assert "KEY_AGREEMENT" in fails(UNSUPPORTED, b.create_key, KeySpec=P256, KeyUsage="KEY_AGREEMENT")["Error"]["Message"]
    for wrong in [dict(KeySpec="RSA_2048"), dict(KeyUsage=SIGN), dict(KeySpec=P256, KeyUsage=CRYPT), dict(KeySpec="HMAC_256", KeyUsage=SIGN),
                  dict(KeySpec="RSA_1024", KeyUsage=SIGN), dict(KeySpec=P256, CustomerMasterKeySpec="RSA_2048", KeyUsage=SIGN)]:
        fails(INVALID, b.create_key, **wrong)
    assert b.list_keys()["Keys"] == []


def operations():
    """Returns for each action the key that it works with, and its other parameters."""
    signer, macs, pair = key(P256, SIGN), key("HMAC_256", MAC), dict(KeyPairSpec=P256)
    return {
        "Sign": (signer, ECDSA), "Verify": (signer, dict(ECDSA, Signature=kms.sign(KeyId=signer, **ECDSA)["Signature"])),
        "GenerateMac": (macs, HMAC), "VerifyMac": (macs, dict(HMAC, Mac=kms.generate_mac(KeyId=macs, **HMAC)["Mac"])),
        "Encrypt": (key("RSA_2048"), dict(OAEP, Plaintext=TEXT)),
        "Decrypt": (key("RSA_2048"), dict(OAEP, CiphertextBlob=kms.encrypt(KeyId=key("RSA_2048"), Plaintext=TEXT, **OAEP)["CiphertextBlob"])),
        "GenerateDataKey": (key(), dict(KeySpec="AES_256")), "GenerateDataKeyPair": (key(), pair), "GenerateDataKeyPairWithoutPlaintext": (key(), pair),
    }


def call(client, action):
    return getattr(client, {api: name for name, api in client.meta.method_to_api_mapping.items()}[action])


def test_a_key_does_only_what_its_type_and_state_allow():
    every = operations()
    for action, (k, parameters) in every.items():
        for other in {other for other, _ in every.values()} - {k}:
            fails(USAGE, call(kms, action), KeyId=other, **parameters)
        fails(DRY, call(kms, action), KeyId=k, DryRun=True, **parameters)
        kms.disable_key(KeyId=k)
        fails("DisabledException", call(kms, action), KeyId=k, **parameters)
        kms.enable_key(KeyId=k)
    fails(USAGE, kms.encrypt, KeyId=key("RSA_2048", SIGN), Plaintext=TEXT, **OAEP)
    fails(USAGE, kms.sign, KeyId=key("RSA_2048"), Message=TEXT, SigningAlgorithm="RSASSA_PSS_SHA_256")
    fails(USAGE, kms.sign, KeyId=key(P256, SIGN), Message=TEXT, SigningAlgorithm="ECDSA_SHA_384")
    fails(USAGE, kms.generate_mac, KeyId=key("HMAC_512", MAC), **HMAC)
    for k in key(), key("HMAC_256", MAC):
        fails(UNSUPPORTED, kms.get_public_key, KeyId=k)
    deleted = key(P256, SIGN, "deleted")
    kms.schedule_key_deletion(KeyId=deleted)
    fails("KMSInvalidStateException", kms.get_public_key, KeyId=deleted)


def test_no_rotation_and_no_data_keys():
    bucket = a.bucket()
    for k in key("RSA_2048"), key(P256, SIGN), key("HMAC_256", MAC):
        for refused in kms.enable_key_rotation, kms.rotate_key_on_demand, kms.list_key_rotations:
            fails(UNSUPPORTED, refused, KeyId=k)
        assert not kms.get_key_rotation_status(KeyId=k)["KeyRotationEnabled"]
        for write in a.s3.put_object, a.s3.create_multipart_upload:
            fails("KMS.InvalidKeyUsageException", write, Bucket=bucket, Key="k", ServerSideEncryption="aws:kms", SSEKMSKeyId=k)
        fails(INVALID, a.ebs.start_snapshot, VolumeSize=1, Encrypted=True, KmsKeyArn=k)
        fails("InvalidKMSKey.InvalidState", a.ec2.modify_ebs_default_kms_key_id, KmsKeyId=k)
    try:
        raise AssertionError(admin("kms", "rotate-key", k))
    except subprocess.CalledProcessError:
        assert {e["arn"]: e["spec"] for e in admin("kms", "list-keys", "--account", a.id)}[k] == "HMAC_256"


def test_aliases_keep_their_type():
    kms.create_alias(AliasName="alias/signer", TargetKeyId=key(ED, SIGN))
    kms.create_alias(AliasName="alias/cipher", TargetKeyId=key())
    fails(INVALID, kms.update_alias, AliasName="alias/signer", TargetKeyId=key("RSA_2048"))
    fails(INVALID, kms.update_alias, AliasName="alias/cipher", TargetKeyId=key("RSA_2048"))
    kms.update_alias(AliasName="alias/signer", TargetKeyId=key(P256, SIGN))
    assert kms.sign(KeyId="alias/signer", **ECDSA)["KeyId"] == kms.get_public_key(KeyId="alias/signer")["KeyId"] == key(P256, SIGN)


def test_conditions():
    creator = when("kms:CreateKey", KeySpec=P256, KeyUsage=SIGN)
    assert creator.create_key(CustomerMasterKeySpec=P256, KeyUsage=SIGN)["KeyMetadata"]["KeySpec"] == P256
    for other in {}, dict(CustomerMasterKeySpec="RSA_2048", KeyUsage=SIGN):
        fails(DENIED, creator.create_key, **other)
    rsa = dict(KeyId=key("RSA_2048", SIGN), Message=bytes(32), SigningAlgorithm="RSASSA_PSS_SHA_256")
    for action, keys, good, wrongs in [
        ("Sign", dict(KeySpec="RSA_2048", KeyUsage=SIGN), rsa, [dict(ECDSA, KeyId=key(P256, SIGN)), dict(KeyId=key("RSA_2048"))]),
        ("Sign", dict(SigningAlgorithm="RSASSA_PSS_SHA_256", MessageType="RAW"), rsa, [dict(SigningAlgorithm="RSASSA_PSS_SHA_512"), dict(MessageType="DIGEST")]),
        ("GenerateMac", dict(MacAlgorithm="HMAC_SHA_256"), dict(HMAC, KeyId=key("HMAC_256", MAC)), [dict(MacAlgorithm="HMAC_SHA_512")]),
        ("Encrypt", OAEP, dict(OAEP, KeyId=key("RSA_2048"), Plaintext=TEXT), [dict(EncryptionAlgorithm="RSAES_OAEP_SHA_1")]),
        ("GenerateDataKeyPair", dict(DataKeyPairSpec=P256, EncryptionAlgorithm="SYMMETRIC_DEFAULT"), dict(KeyId=key(), KeyPairSpec=P256), [dict(KeyPairSpec=ED)]),
    ]:
        do = call(when("kms:" + action, **keys), action)
        do(**good)
        for wrong in wrongs:
            fails(DENIED, do, **good | wrong)
    fails(DENIED, when("kms:Sign", EncryptionAlgorithm="SYMMETRIC_DEFAULT").sign, **rsa)


def test_grants_and_other_accounts():
    b = account()
    for action, (k, parameters) in (operations() | {"GetPublicKey": (key(P256, SIGN), {})}).items():
        fails(DENIED, call(b.kms, action), KeyId=k, **parameters)
        grant = kms.create_grant(KeyId=k, GranteePrincipal=b.arn, Operations=[action])["GrantId"]
        call(b.kms, action)(KeyId=k, **parameters)
        kms.revoke_grant(KeyId=k, GrantId=grant)
    for k, action in (key(), "Sign"), (key(), "GetPublicKey"), (key(P256, SIGN), "Decrypt"), (key("RSA_2048"), "GenerateDataKey"), (key("HMAC_256", MAC), "Verify"):
        fails(INVALID, kms.create_grant, KeyId=k, GranteePrincipal=b.arn, Operations=[action], DryRun=True)
    fails(INVALID, kms.create_grant, KeyId=key(P256, SIGN), GranteePrincipal=b.arn, Operations=["Sign"], Constraints={"EncryptionContextSubset": {"a": "b"}})
    for name in key("RSA_2048"), f"arn:aws:kms:us-east-1:{a.id}:alias/none":  # the error does not tell which keys exist
        fails(DENIED, b.kms.decrypt, KeyId=name, CiphertextBlob=b"x")


def test_audit_has_no_secrets():
    secrets = [TEXT]
    for action, (k, parameters) in operations().items():
        got = call(kms, action)(KeyId=k, **parameters)
        secrets += [got[name] for name in ("Signature", "Mac", "PrivateKeyPlaintext") if name in got]
    find = lambda name: [json.loads(e["CloudTrailEvent"]) for e in a.cloudtrail.lookup_events(LookupAttributes=[{"AttributeKey": "EventName", "AttributeValue": name}])["Events"]]
    kms.sign(KeyId=key(P256, SIGN), **ECDSA)
    material = kms.create_key()["KeyMetadata"]["CurrentKeyMaterialId"]
    assert material in json.dumps(find("CreateKey"))
    signed = find("Sign")[0]
    assert signed["readOnly"] and signed["requestParameters"]["signingAlgorithm"] == "ECDSA_SHA_256" and signed["resources"][0]["ARN"] == key(P256, SIGN), signed
    text = "".join(open(name).read() for name in glob.glob(os.environ["SERVER_DATA"] + "/audit/*/*/*.jsonl"))
    assert '"VerifyMac"' in text and [s for s in secrets if base64.b64encode(s).decode() in text] == []


main(globals())
