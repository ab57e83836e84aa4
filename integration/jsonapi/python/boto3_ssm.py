"""Public parameters that name images."""
import os
import subprocess
import tempfile

from fixture import DENIED, Who, account, allow, fails, main, pages, unique

PATH = "/aws/service/lab"
NAME = PATH + "/first"
root = Who()


def publish(name, *flags):
    with tempfile.NamedTemporaryFile() as disk:
        disk.truncate(1 << 20)
        command = [os.environ["SERVER_BINARY"], "image", "import", disk.name, "--name", unique(), "--data", os.environ["SERVER_DATA"]]
        image = subprocess.check_output([*command, *flags], text=True).strip()
    root.ec2.create_tags(Resources=[image], Tags=[{"Key": name, "Value": ""}])
    return image


def test_parameters():
    other = account()
    launch = dict(ImageId="resolve:ssm:" + NAME, InstanceType="t3.nano", MinCount=1, MaxCount=1, DryRun=True)
    second = publish(PATH + "/second", "--public")
    publish(NAME)  # a private image
    other.ec2.create_tags(Resources=[second], Tags=[{"Key": NAME, "Value": ""}])  # not the operator
    fails("ParameterNotFound", other.ssm.get_parameter, Name=NAME)
    fails("SsmInvalidParameter", other.ec2.run_instances, **launch)

    old, new = publish(NAME, "--public"), publish(NAME, "--public")
    assert other.ssm.get_parameter(Name=NAME, WithDecryption=True)["Parameter"]["Value"] == new
    assert [p["Value"] for p in pages(other.ssm, "get_parameters_by_path", "Parameters", Path=PATH)] == [new, second]
    assert other.ssm.get_parameters_by_path(Path="/aws/service")["Parameters"] == []
    user = other.user(allow("ec2:*"), allow("ec2:*", Effect="Deny", Resource="arn:aws:ec2:*::image/" + new))
    fails(DENIED, user.ssm.get_parameter, Name=NAME)
    fails("UnauthorizedOperation", user.ec2.run_instances, **launch)

    root.ec2.deregister_image(ImageId=new)
    fails("DryRunOperation", user.ec2.run_instances, **launch)
    got = other.ssm.get_parameters(Names=[NAME, "none"])
    assert ([p["Value"] for p in got["Parameters"]], got["InvalidParameters"]) == ([old], ["none"]), got


def test_parameter_of_a_tenant():
    who, image = account(), publish("Name", "--public")
    launch = dict(InstanceType="t3.nano", MinCount=1, MaxCount=1)
    put = dict(Name="/golden", Type="String", DataType="aws:ec2:image", Overwrite=True)
    fails("ValidationException", who.ssm.put_parameter, Value=publish("Name"), **put)  # private to another account
    who.ssm.put_parameter(Value=image, **put)
    who.ssm.label_parameter_version(Name="/golden", Labels=["prod"])
    who.ssm.put_parameter(Value=publish("Name", "--public"), **put)
    who.ssm.put_parameter(Name="/text", Type="String", Value=image)
    for selector in ":1", ":prod":
        assert who.ec2.run_instances(ImageId="resolve:ssm:/golden" + selector, **launch)["Instances"][0]["ImageId"] == image
    for name in "/text", "/none", "/golden:3":
        fails("SsmInvalidParameter", who.ec2.run_instances, ImageId="resolve:ssm:" + name, **launch)
    fails("SsmInvalidParameter", root.ec2.run_instances, ImageId="resolve:ssm:/golden", **launch)
    fails("SsmAccessDenied", who.user(allow("ec2:*")).ec2.run_instances, ImageId="resolve:ssm:/golden", **launch)


def test_bad_input():
    fails("ValidationException", root.ssm.get_parameter)
    fails("ValidationException", root.ssm.get_parameters, Names=list("abcdefghijk"))
    fails("ValidationException", root.ssm.get_parameters_by_path, Path=PATH, MaxResults=11)
    fails("InvalidNextToken", root.ssm.get_parameters_by_path, Path=PATH, NextToken="!")


main(globals())
