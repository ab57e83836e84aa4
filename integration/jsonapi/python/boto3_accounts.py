"""Accounts, by Organizations and by the admin commands."""
import unittest
import urllib.request

from fixture import DENIED, Who, account, admin, allow, fails, main, pages, policy, unique

root = Who()
org = root.organizations


def new_member():
    """Returns an administrator of a new account of the organization."""
    made = org.create_account(AccountName="member", Email=unique() + "@example.com")["CreateAccountStatus"]["AccountId"]
    return root.user(allow("sts:AssumeRole")).assume(f"arn:aws:iam::{made}:role/OrganizationAccountAccessRole")


def test_life():
    status = org.create_account(AccountName="Team Red", Email="red@example.com")["CreateAccountStatus"]
    assert org.describe_create_account_status(CreateAccountRequestId=status["Id"])["CreateAccountStatus"] == status
    red, blue, boss = status["AccountId"], account(), root.user(allow("sts:AssumeRole"))
    describe = lambda: org.describe_account(AccountId=red)["Account"]
    assert describe().items() >= dict(Name="Team Red", Email="red@example.com", Status="ACTIVE").items()
    assert [a["Id"] for a in pages(org, "list_accounts", "Accounts")] == sorted([root.id, red])
    assert [a["id"] for a in admin("account", "list")] == sorted([root.id, red, blue.id])
    fails("AWSOrganizationsNotInUseException", blue.organizations.describe_organization)
    fails("AccountNotFoundException", org.close_account, AccountId=blue.id)
    assert org.create_account(AccountName="b", Email="RED@example.com")["CreateAccountStatus"]["FailureReason"] == "EMAIL_ALREADY_EXISTS"
    role = f"arn:aws:iam::{red}:role/OrganizationAccountAccessRole"
    fails("AccessDenied", blue.user(allow("*")).assume, role=role)
    session = boss.assume(role)
    user, bucket = session.user(allow("*")), session.bucket()
    assert [(v["OwnerId"], v["IsDefault"]) for v in user.ec2.describe_vpcs()["Vpcs"]] == [(red, True)]
    admin("quota", "set", "--account", red, "--objects", "5")
    user.s3.put_object(Bucket=bucket, Key="k", Body=b"text")

    org.close_account(AccountId=red)
    assert describe()["Status"] == "SUSPENDED"
    fails("AccountAlreadyClosedException", org.close_account, AccountId=red)
    fails("InvalidAccessKeyId", user.s3.list_buckets)
    fails("UnrecognizedClientException", session.kms.list_keys)
    fails("AccessDenied", boss.assume, role=role)
    admin("account", "reopen", red)
    assert user.s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"text"


def test_organization_in_policies():
    bucket, ours = root.bucket(), org.describe_organization()["Organization"]["Id"]
    user = new_member().user(allow("s3:*", Condition={"StringEquals": {"aws:ResourceOrgID": ours}}))

    def share(to):
        root.s3.put_bucket_policy(Bucket=bucket, Policy=policy(
            allow("s3:ListBucket", "*", Resource="arn:aws:s3:::" + bucket, Condition={"StringEquals": {"aws:PrincipalOrgID": to}})))

    share("o-another123")
    fails("AccessDenied", user.s3.list_objects, Bucket=bucket)
    share(ours)
    user.s3.list_objects(Bucket=bucket)
    fails("AccessDenied", account().s3.list_objects, Bucket=bucket)
    unittest.TestCase().assertRaisesRegex(OSError, "403", urllib.request.urlopen, f"{user.s3.meta.endpoint_url}/{bucket}")


def test_refusals():
    member = new_member()
    assert member.organizations.describe_organization()["Organization"]["MasterAccountId"] == root.id
    for other in member.organizations, root.user().organizations:
        fails(DENIED, other.list_accounts)
        fails(DENIED, other.create_account, AccountName="a", Email="a@example.com")
        fails(DENIED, other.describe_create_account_status, CreateAccountRequestId="car-" + root.id)
        fails(DENIED, other.describe_account, AccountId=root.id)
        fails(DENIED, other.close_account, AccountId=member.id)
    for bad in dict(Email="nobody"), dict(AccountName=""), dict(AccountName="a\n"), dict(RoleName="a b"):
        fails("InvalidInputException", org.create_account, **dict(AccountName="a", Email="a@example.com") | bad)
    fails("InvalidInputException", org.list_accounts, NextToken="what")
    fails("AccountNotFoundException", org.describe_account, AccountId="111111111111")
    fails("CreateAccountStatusNotFoundException", org.describe_create_account_status, CreateAccountRequestId="car-12345678")
    assert fails("ConstraintViolationException", org.close_account, AccountId=root.id)["Reason"] == "CANNOT_CLOSE_MANAGEMENT_ACCOUNT"


main(globals())
