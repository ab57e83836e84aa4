"""Uses the balancers of the test's fixture. The argument is an instance in their VPC."""
import sys

import boto3
from botocore.exceptions import ClientError

v1, v2, acm = map(boto3.client, ["elb", "elbv2", "acm"])
instance, quick = sys.argv[1], {"Delay": 0.1, "MaxAttempts": 1000}


def same(got, want):
    assert got == want, f"got {got}, want {want}"


v2.get_waiter("load_balancer_available").wait(Names=["app", "net"], WaiterConfig=quick)
group = v2.describe_target_groups(Names=["web"])["TargetGroups"][0]
v2.register_targets(TargetGroupArn=group["TargetGroupArn"], Targets=[{"Id": instance}])
v2.get_waiter("target_in_service").wait(TargetGroupArn=group["TargetGroupArn"], WaiterConfig=quick)

# What a description returns can be sent back.
balancer = {"LoadBalancerArn": group["LoadBalancerArns"][0]}
attributes = v2.describe_load_balancer_attributes(**balancer)["Attributes"]
for some in attributes[:20], attributes[20:]:
    same(v2.modify_load_balancer_attributes(Attributes=some, **balancer)["Attributes"], attributes)
listener = v2.describe_listeners(**balancer)["Listeners"][0]
same(v2.modify_listener(**{k: v for k, v in listener.items() if k not in balancer})["Listeners"], [listener])
rule = v2.describe_rules(ListenerArn=listener["ListenerArn"])["Rules"][0]
same(v2.modify_rule(**{k: rule[k] for k in ["RuleArn", "Conditions", "Actions"]})["Rules"], [rule])
same(acm.describe_certificate(**listener["Certificates"][0])["Certificate"]["InUseBy"], group["LoadBalancerArns"])
same(v2.describe_ssl_policies(Names=[listener["SslPolicy"]])["SslPolicies"][0]["SslProtocols"][-1], "TLSv1.2")
v2.delete_load_balancer(**balancer)
v2.get_waiter("load_balancers_deleted").wait(Names=["app"], WaiterConfig=quick)

member = {"LoadBalancerName": "old", "Instances": [{"InstanceId": instance}]}
v1.register_instances_with_load_balancer(**member)
v1.get_waiter("instance_in_service").wait(WaiterConfig=quick, **member)
v1.deregister_instances_from_load_balancer(**member)
v1.get_waiter("instance_deregistered").wait(WaiterConfig=quick, **member)

# The client of a service that the server lacks can read the refusal.
for service, action, code in [
    ("cloudfront", "list_distributions", "InvalidAction"),
    ("eks", "list_clusters", "UnknownOperationException"),
]:
    try:
        sys.exit(f"{service} returned {getattr(boto3.client(service), action)()}")
    except ClientError as e:
        same(e.response["Error"]["Code"], code)
        assert "does not support" in e.response["Error"]["Message"], e
