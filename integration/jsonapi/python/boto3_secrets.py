"""Secrets Manager."""
import os
import pathlib

from fixture import DENIED, account, allow, fails, main, pages, policy

who = account()
sm = who.secretsmanager


def value(client, id, **more):
    return client.get_secret_value(SecretId=id, **more)["SecretString"]


def test_versions():
    first = dict(SecretString="one", ClientRequestToken="1" * 32)
    arn = sm.create_secret(Name="a", **first)["ARN"]
    assert sm.create_secret(Name="a", **first)["ARN"] == arn
    fails("ResourceExistsException", sm.put_secret_value, SecretId="a", **first | {"SecretString": "other"})
    sm.update_secret_version_stage(SecretId="a", VersionStage="kept", MoveToVersionId="1" * 32)
    for n in range(101):
        sm.put_secret_value(SecretId="a", SecretString=str(n))
    assert [value(sm, arn[:-7], VersionStage=s) for s in ["kept", "AWSPREVIOUS", "AWSCURRENT"]] == ["one", "99", "100"]
    assert "NextToken" not in sm.list_secret_version_ids(SecretId="a", IncludeDeprecated=True)
    reference = dict(Name="/aws/reference/secretsmanager/a:kept", WithDecryption=True)
    assert who.ssm.get_parameter(**reference)["Parameter"]["Value"] == "one"
    user = who.user(allow(["ssm:*", "secretsmanager:BatchGetSecretValue"]))
    fails(DENIED, user.ssm.get_parameter, **reference)
    assert user.secretsmanager.batch_get_secret_value(SecretIdList=["a"])["Errors"][0]["ErrorCode"] == DENIED
    fails("InvalidRequestException", sm.rotate_secret, SecretId="a")


def test_deletion():
    arn = sm.create_secret(Name="b", SecretString="v")["ARN"]
    short = {"NumericLessThan": {"secretsmanager:RecoveryWindowInDays": 30}}
    user = who.user(allow("secretsmanager:*"), allow("*", Effect="Deny", Condition=short)).secretsmanager
    fails(DENIED, user.delete_secret, SecretId="b", ForceDeleteWithoutRecovery=True)
    user.delete_secret(SecretId="b")
    fails("InvalidRequestException", sm.get_secret_value, SecretId="b")
    assert "b" not in [s["Name"] for s in pages(sm, "list_secrets", "SecretList")]
    sm.restore_secret(SecretId="b")
    assert value(sm, arn) == "v"
    sm.delete_secret(SecretId="b", ForceDeleteWithoutRecovery=True)
    sm.create_secret(Name="b", SecretString="w")
    fails("ResourceNotFoundException", sm.get_secret_value, SecretId=arn)


def test_another_account_needs_the_policy_and_the_key():
    other, arn = account(), sm.create_secret(Name="c", SecretString="canary-value")["ARN"]
    get = other.secretsmanager.get_secret_value
    assert arn not in str(fails(DENIED, get, SecretId=arn[:-7]))
    fails(DENIED, get, SecretId=arn + "none")
    fails("PublicPolicyException", sm.put_resource_policy, SecretId="c", ResourcePolicy=policy(allow("*", "*")), BlockPublicPolicy=True)
    sm.put_resource_policy(SecretId="c", ResourcePolicy=policy(allow("secretsmanager:GetSecretValue", other.arn)))
    fails("InvalidRequestException", get, SecretId=arn)
    key = who.kms.create_key()["KeyMetadata"]["Arn"]
    sm.update_secret(SecretId="c", KmsKeyId=key)
    fails(DENIED, get, SecretId=arn)
    who.kms.create_grant(KeyId=key, GranteePrincipal=other.arn, Operations=["Decrypt"])
    assert value(other.secretsmanager, arn) == sm.batch_get_secret_value(SecretIdList=["c"])["SecretValues"][0]["SecretString"]
    who.kms.disable_key(KeyId=key)
    fails("DecryptionFailure", get, SecretId=arn)
    password = sm.get_random_password(ExcludePunctuation=True)["RandomPassword"]
    audit = "".join(f.read_text() for f in pathlib.Path(os.environ["SERVER_DATA"]).glob("audit/**/*.jsonl"))
    assert password.isalnum() and arn in audit and "canary-value" not in audit and password not in audit


main(globals())
