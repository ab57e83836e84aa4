"""The Resource Groups Tagging API. A test of the server has it find and tag a resource of each service."""
from fixture import DENIED, account, allow, fails, main, until


def test_pages_and_filters():
    who = account()
    api = who.resourcegroupstaggingapi
    for n in range(450):
        who.ssm.put_parameter(Name=f"p{n * 7 % 450:03}", Value="v", Type="String", Tags=[{"Key": "n", "Value": str(n)}, {"Key": "odd" if n % 2 else "even", "Value": ""}])
    key = who.kms.create_key(Tags=[{"TagKey": "n", "TagValue": "key"}])["KeyMetadata"]["Arn"]
    every = lambda action, member, **more: api.get_paginator(action).paginate(**more).build_full_result()[member]
    arns = lambda **more: [m["ResourceARN"] for m in every("get_resources", "ResourceTagMappingList", **more)]
    want = [key] + [f"arn:aws:ssm:us-east-1:{who.id}:parameter/p{n:03}" for n in range(450)]
    assert arns() == arns(ResourcesPerPage=37) == arns(TagsPerPage=101) == want
    assert arns(ResourceTypeFilters=["kms"]) == arns(ResourceTypeFilters=["kms:key", "ssm:document"]) == arns(ResourceARNList=[key]) == [key]
    assert arns(TagFilters=[{"Key": "n", "Values": ["1", "2"]}, {"Key": "odd"}]) == [want[8]]
    assert every("get_tag_keys", "TagKeys") == ["even", "n", "odd"]
    assert every("get_tag_values", "TagValues", Key="n") == sorted(["key", *map(str, range(450))])
    assert every("get_tag_values", "TagValues", Key="odd") == [""]
    for bad in dict(PaginationToken="!"), dict(ResourcesPerPage=0), dict(ResourceARNList=["key"]), dict(ResourceARNList=[key], ResourceTypeFilters=["kms"]):
        fails("InvalidParameterException", api.get_resources, **bad)


def test_caller_needs_the_permission_of_the_service():
    who = account()
    key = who.kms.create_key()["KeyMetadata"]["Arn"]
    bucket = "arn:aws:s3:::" + who.bucket()

    def failures(*statements, arns=(key, bucket)):
        failed = who.user(*statements).resourcegroupstaggingapi.tag_resources(ResourceARNList=arns, Tags={"k": "v"})["FailedResourcesMap"]
        return [failed.get(arn, {}).get("ErrorCode") for arn in arns]

    fails(DENIED, who.user(allow("kms:*")).resourcegroupstaggingapi.tag_resources, ResourceARNList=[key], Tags={"k": "v"})
    assert failures(allow("tag:*")) == [DENIED, "AccessDenied"]
    for condition in {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, {"StringEquals": {"aws:RequestTag/k": "v"}}:
        assert failures(allow("*"), allow(["kms:*", "s3:*"], Effect="Deny", Condition=condition)) == [DENIED, "AccessDenied"]
    assert who.kms.list_resource_tags(KeyId=key)["Tags"] == []
    assert failures(allow(["tag:TagResources", "kms:TagResource", "s3:TagResource"])) == [None, None]
    assert failures(allow("*"), arns=[key.replace("us-east-1", "eu-west-1"), f"arn:aws:eks:us-east-1:{who.id}:q"]) == ["InvalidParameterException"] * 2
    until(lambda: len(who.cloudtrail.lookup_events(LookupAttributes=[{"AttributeKey": "EventName", "AttributeValue": "TagResource"}])["Events"]) == 4)


main(globals())
