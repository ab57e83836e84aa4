"""Parameter Store."""
import json

from fixture import DENIED, account, allow, fails, main, pages, until


def value(who, name, **more):
    return who.ssm.get_parameter(Name=name, **more)["Parameter"]["Value"]


def test_versions_and_labels():
    who = account()
    ssm = who.ssm
    assert ssm.put_parameter(Name="a", Value="1", Type="String", Description="d", AllowedPattern=r"\d+")["Version"] == 1
    fails("ParameterAlreadyExists", ssm.put_parameter, Name="/a", Value="2", Type="String")
    fails("ParameterPatternMismatchException", ssm.put_parameter, Name="a", Value="1x", Overwrite=True)
    got = ssm.label_parameter_version(Name="a", Labels=["old", "1st", "awsome"])
    assert (got["ParameterVersion"], got["InvalidLabels"]) == (1, ["1st", "awsome"]), got
    for n in range(2, 101):
        ssm.put_parameter(Name="a", Value=str(n), Overwrite=True)
    arn = f"arn:aws:ssm:us-east-1:{who.id}:parameter/a"
    assert [value(who, name) for name in ("a", "/a:7", "a:old", arn + ":2")] == ["100", "7", "1", "2"]
    fails("ParameterMaxVersionLimitExceeded", ssm.put_parameter, Name="a", Value="101", Overwrite=True)
    ssm.label_parameter_version(Name="a", Labels=["old"], ParameterVersion=2)
    ssm.put_parameter(Name="a", Value="101", Overwrite=True)
    fails("ParameterVersionNotFound", ssm.get_parameter, Name="a:1")
    history = ssm.get_paginator("get_parameter_history").paginate(Name="a").build_full_result()["Parameters"]
    assert [h["Version"] for h in history] == list(range(2, 102))
    assert (history[0]["Labels"], history[-1]["Description"]) == (["old"], "d")
    fails("ParameterVersionLabelLimitExceeded", ssm.label_parameter_version, Name="a", Labels=list("abcdefghij"), ParameterVersion=2)
    got = ssm.unlabel_parameter_version(Name="a", Labels=["old", "none"], ParameterVersion=2)
    assert (got["RemovedLabels"], got["InvalidLabels"]) == (["old"], ["none"]), got
    assert ssm.get_parameters(Names=["a:old", "a:2"])["InvalidParameters"] == ["a:old"]
    got = ssm.delete_parameters(Names=["a", "b"])
    assert (got["DeletedParameters"], got["InvalidParameters"]) == (["a"], ["b"]), got
    assert ssm.put_parameter(Name="a", Value="again", Type="String")["Version"] == 1
    fails("ParameterVersionNotFound", ssm.get_parameter, Name="a:2")
    fails("ParameterNotFound", account().ssm.get_parameter, Name=arn)


def test_paths_and_filters():
    ssm = account().ssm
    for name in "/app/a", "/app/db/b", "/app/db/c", "/apple", "top":
        ssm.put_parameter(Name=name, Value="x,y", Type="StringList" if name[-1] == "c" else "String", Tags=[{"Key": "k", "Value": name}])
    names = lambda action, **more: [p["Name"] for p in pages(ssm, action, "Parameters", **more)]
    assert names("get_parameters_by_path", Path="/app") == ["/app/a"]
    assert names("get_parameters_by_path", Path="/app/", Recursive=True) == ["/app/a", "/app/db/b", "/app/db/c"]
    assert names("get_parameters_by_path", Path="/") == ["/apple", "top"]
    ssm.label_parameter_version(Name="/app/db/b", Labels=["prod"])
    ssm.put_parameter(Name="/app/db/b", Value="new", Overwrite=True)
    labeled = ssm.get_parameters_by_path(Path="/app/db", ParameterFilters=[{"Key": "Label", "Values": ["prod"]}])
    assert [p["Value"] for p in labeled["Parameters"]] == ["x,y"]
    for key, option, wanted, want in [
        ("Name", "Equals", "top", ["top"]), ("Name", "BeginsWith", "/appl", ["/apple"]), ("Name", "Contains", "b/c", ["/app/db/c"]),
        ("Path", "OneLevel", "/app", ["/app/a"]), ("Type", "Equals", "StringList", ["/app/db/c"]), ("tag:k", "Equals", "top", ["top"]),
    ]:
        assert names("describe_parameters", ParameterFilters=[{"Key": key, "Option": option, "Values": [wanted]}]) == want, key
    assert names("describe_parameters", Filters=[{"Key": "Name", "Values": ["/app/d"]}]) == ["/app/db/b", "/app/db/c"]
    fails("InvalidFilterKey", ssm.get_parameters_by_path, Path="/", ParameterFilters=[{"Key": "Name", "Values": ["a"]}])
    fails("ValidationException", ssm.get_parameters_by_path, Path="app")


def test_secure_string():
    who = account()
    key = who.kms.create_key()["KeyMetadata"]["Arn"]
    who.ssm.put_parameter(Name="/own", Value="canary-one", Type="SecureString", KeyId=key)
    user = who.user(allow("ssm:*"))
    user.ssm.put_parameter(Name="/default", Value="canary-two", Type="SecureString")
    assert value(user, "/default", WithDecryption=True) == "canary-two"
    assert "canary" not in value(user, "/own")
    fails(DENIED, user.ssm.get_parameter, Name="/own", WithDecryption=True)
    fails(DENIED, user.ssm.get_parameter_history, Name="/own", WithDecryption=True)
    fails(DENIED, user.ssm.get_parameters_by_path, Path="/", WithDecryption=True)
    fails(DENIED, user.ssm.put_parameter, Name="/new", Value="canary-three", Type="SecureString", KeyId=key)
    fails(DENIED, account().ssm.put_parameter, Name="/new", Value="v", Type="SecureString", KeyId=key)
    context = {"kms:EncryptionContext:PARAMETER_ARN": f"arn:aws:ssm:us-east-1:{who.id}:parameter/own", "kms:ViaService": "ssm.us-east-1.amazonaws.com"}
    reader = who.user(allow("ssm:GetParameter"), allow("kms:Decrypt", Condition={"StringEquals": context}))
    assert value(reader, "/own", WithDecryption=True) == "canary-one"
    who.kms.disable_key(KeyId=key)
    fails("InvalidKeyId", who.ssm.get_parameter, Name="/own", WithDecryption=True)
    events = lambda: who.cloudtrail.lookup_events(LookupAttributes=[{"AttributeKey": "EventName", "AttributeValue": "PutParameter"}])["Events"]
    until(lambda: len(events()) == 3)
    assert "canary" not in json.dumps(events(), default=str)


def test_conditions():
    who = account()
    who.ssm.put_parameter(Name="/prod/a", Value="v", Type="String", Tags=[{"Key": "team", "Value": "blue"}])
    put = dict(Value="v", Type="String")
    for key, denied, action, parameters in [
        ("aws:ResourceTag/team", "blue", "get_parameters", dict(Names=["other", "prod/a:1"])),
        ("ssm:resourceTag/team", "blue", "delete_parameter", dict(Name=" /prod/a")),
        ("ssm:Overwrite", "true", "put_parameter", dict(Name="/prod/a", Overwrite=True, **put)),
        ("ssm:Recursive", "true", "get_parameters_by_path", dict(Path="/", Recursive=True)),
        ("aws:RequestTag/k", "v", "put_parameter", dict(Name="b", Tags=[{"Key": "k", "Value": "v"}], **put)),
    ]:
        user = who.user(allow("ssm:*"), allow("ssm:*", Effect="Deny", Condition={"StringEquals": {key: denied}}))
        fails(DENIED, getattr(user.ssm, action), **parameters)
    for named, other in [("/prod", "/prod/"), ("/prod/", "/prod")]:
        arn = f"arn:aws:ssm:us-east-1:{who.id}:parameter{named}"
        fails(DENIED, who.user(allow("ssm:*"), allow("ssm:*", Effect="Deny", Resource=arn)).ssm.get_parameters_by_path, Path=other)
        assert len(who.user(allow("ssm:*", Resource=arn)).ssm.get_parameters_by_path(Path=named)["Parameters"]) == 1


def test_bad_input_changes_nothing():
    ssm = account().ssm
    for code, more in [
        ("ValidationException", dict(Name="a/b")), ("ValidationException", dict(Name="/a//b")), (DENIED, dict(Name="/AWS/x")),
        ("HierarchyLevelLimitExceededException", dict(Name="/a" * 16)), ("ValidationException", dict(Name="n" * 1000)),
        ("ValidationException", dict(Value="")), ("ValidationException", dict(Value="v" * 4097)),
        ("ValidationException", dict(Value="v" * 8193, Tier="Advanced")), ("ValidationException", dict(Value="{{ssm:b}}")),
        ("ValidationException", dict(KeyId="alias/k")), ("InvalidKeyId", dict(KeyId="alias/k", Type="SecureString")),
        ("InvalidAllowedPatternException", dict(AllowedPattern="(")), ("ValidationException", dict(DataType="aws:ec2:image")),
        ("InvalidAllowedPatternException", dict(AllowedPattern="a{1,1000}", Value="a" * 4096)),
        ("InvalidPolicyTypeException", dict(Policies='[{"Type":"Expiration"}]')),
        ("ValidationException", dict(Overwrite=True, Tags=[{"Key": "k", "Value": ""}])),
        ("TooManyTagsError", dict(Tags=[{"Key": str(n), "Value": ""} for n in range(51)])),
    ]:
        fails(code, ssm.put_parameter, **{"Name": "a", "Value": "v", "Type": "String", **more})
    fails("ValidationException", ssm.put_parameter, Name="a", Value="v")
    fails("InvalidResourceId", ssm.list_tags_for_resource, ResourceType="Parameter", ResourceId="a")
    assert ssm.describe_parameters()["Parameters"] == []
    assert ssm.put_parameter(Name="a", Value="v" * 4097, Type="String", Tier="Intelligent-Tiering")["Tier"] == "Advanced"
    fails("ValidationException", ssm.put_parameter, Name="a", Value="v", Tier="Standard", Overwrite=True)


main(globals())
