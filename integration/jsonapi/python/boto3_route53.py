"""Route 53, with dig as the client of DNS."""
import http.server
import os
import subprocess
import threading

from fixture import Who, account, allow, fails, main, pages, unique, until


def operator(*args):
    subprocess.check_output([os.environ["SERVER_BINARY"], "admin", *args, "--data", os.environ["SERVER_DATA"]])


def dig(*args):
    port = open(os.environ["SERVER_DATA"] + ".dns").read()
    return subprocess.check_output(["dig", "@127.0.0.1", "-p", port, "+time=30", *args], text=True)


def short(*args):
    return sorted(dig("+short", *args).splitlines())


def record(name, kind, *values, **more):
    return dict(Name=name, Type=kind, TTL=60, ResourceRecords=[{"Value": v} for v in values], **more)


def alias(name, zone, target, **more):
    return dict(Name=name, Type="A", AliasTarget=dict(HostedZoneId=zone, DNSName=target, EvaluateTargetHealth=True), **more)


def batch(*sets, action="CREATE"):
    return {"Changes": [{"Action": action, "ResourceRecordSet": s} for s in sets]}


def change(who, zone, *sets, **more):
    info = who.route53.change_resource_record_sets(HostedZoneId=zone, ChangeBatch=batch(*sets, **more))["ChangeInfo"]
    until(lambda: who.route53.get_change(Id=info["Id"])["ChangeInfo"]["Status"] == "INSYNC")


def create(who, name, *sets, grant=True):
    zone = who.route53.create_hosted_zone(Name=name, CallerReference=unique())["HostedZone"]["Id"]
    if grant:
        operator("domain", "grant", name, who.id)
    if sets:
        change(who, zone, *sets)
    return zone


root = Who()


def test_resolution():
    values = {"A": "192.0.2.1", "AAAA": "2001:db8::1", "MX": "10 mail.a.test.", "TXT": '"a; b" "c"', "SRV": "1 2 3 x.test.",
              "CAA": '0 issue "ca.test"', "HTTPS": '1 . alpn="h2"', "NAPTR": '1 2 "S" "SIP+D2U" "" x.test.'}
    zone = create(root, "a.test", *[record("x.deep.a.test", k, v) for k, v in values.items()],
                  record("*.a.test", "CNAME", "x.deep.a.test"), record("sub.a.test", "NS", "ns.sub.a.test"),
                  record("ns.sub.a.test", "A", "192.0.2.53"), record(r"a\057b.a.test", "TXT", r'"\101"'),
                  record("big.a.test", "A", *[f"192.0.2.{n}" for n in range(200)]))
    for kind, value in values.items():
        assert short("X.deep.a.test", kind) == [value], kind
    assert short("any.thing.a.test") == ["192.0.2.1", "x.deep.a.test."]
    assert short("a/b.a.test", "TXT") == ['"A"'] and len(short("big.a.test")) == 200
    for name, wanted in {"deep.a.test": ["NOERROR", " aa ", "ANSWER: 0", "SOA"], "y.deep.a.test": ["NXDOMAIN", "SOA"],
                         "www.sub.a.test": ["qr rd;", "ANSWER: 0", "192.0.2.53"], "other.test": ["REFUSED"]}.items():
        got = dig(name)
        assert all(w in got for w in wanted), got
    listed = pages(root.route53, "list_resource_record_sets", "ResourceRecordSets", HostedZoneId=zone)
    assert len(listed) == 15 and listed[2]["Name"] == r"\052.a.test.", listed
    fails("HostedZoneNotEmpty", root.route53.delete_hosted_zone, Id=zone)
    change(root, zone, *listed[2:], action="DELETE")
    root.route53.delete_hosted_zone(Id=zone)
    assert "REFUSED" in dig("a.test")


def test_only_the_owner_of_a_domain_is_served():
    other = account()
    create(other, "b.test", record("*.b.test", "A", "192.0.2.66"), grant=False)
    create(other, "team.b.test", record("team.b.test", "A", "192.0.2.2"), grant=False)
    assert "REFUSED" in dig("team.b.test")
    zone = create(root, "b.test", record("*.b.test", "A", "192.0.2.1"))
    create(root, "b.test", grant=False)
    assert short("team.b.test") == ["192.0.2.1"]
    operator("domain", "grant", "team.b.test", other.id)
    assert short("team.b.test") == ["192.0.2.2"] and short("www.b.test") == ["192.0.2.1"]
    fails("NoSuchHostedZone", other.route53.get_hosted_zone, Id=zone)
    vpc = dict(VPCRegion="us-east-1", VPCId=root.ec2.describe_vpcs()["Vpcs"][0]["VpcId"])
    fails("InvalidVPCId", other.route53.create_hosted_zone, Name="x.test", CallerReference="r", VPC=vpc)
    operator("account", "close", other.id)
    assert "REFUSED" in dig("team.b.test")
    operator("domain", "revoke", "team.b.test")
    assert short("team.b.test") == ["192.0.2.1"]


def test_bad_batches_change_nothing():
    zone, good = create(root, "c.test", grant=False), record("ok.c.test", "A", "192.0.2.1")
    for bad in [good, record("xc.test", "A", "192.0.2.1"), record("ok.c.test", "CNAME", "x"), record("c.test", "CNAME", "x"),
                *[record("c.test", "A", v) for v in ["::1", "", "192.0.2.1 ;", "192.0.2.1\n$INCLUDE /etc/passwd", r"\# 0"]],
                record("c.test", "TXT", "bare"), record("c.test", "TXT", '"%s"' % ("x" * 256)), record("c.test", "MX", "10"),
                *[record(n + ".c.test", "A", "192.0.2.1") for n in ["a.", "x" * 64, "x." * 123 + "x", "x." * 124 + "x"]],
                alias("c.test", zone, "none.c.test"), alias("c.test", "Z1", "elsewhere.test"),
                {**good, "SetIdentifier": "s", "Weight": 1}][::-1]:
        fails("InvalidChangeBatch", root.route53.change_resource_record_sets, HostedZoneId=zone, ChangeBatch=batch(good, bad))
    for bad in [{"Weight": 1}, {"SetIdentifier": "s", "Region": "us-east-1"}]:
        fails("InvalidInput", root.route53.change_resource_record_sets, HostedZoneId=zone, ChangeBatch=batch(good | bad))
    names = {"route53:ChangeResourceRecordSetsNormalizedRecordNames": "ok.c.test"}
    user = root.user(allow("route53:*"), allow("route53:*", Effect="Deny", Condition={"ForAnyValue:StringEquals": names}))
    fails("AccessDenied", user.route53.change_resource_record_sets, HostedZoneId=zone,
          ChangeBatch=batch(good | {"Name": r"\157K.c.test."}))
    assert len(root.route53.list_resource_record_sets(HostedZoneId=zone)["ResourceRecordSets"]) == 2
    fails("NoSuchChange", root.route53.get_change, Id="C1")


def test_aliases():
    subnet = root.ec2.describe_subnets()["Subnets"][0]["SubnetId"]
    b = root.elbv2.create_load_balancer(Name="n", Type="network", Subnets=[subnet])["LoadBalancers"][0]
    zone, to = create(root, "d.test"), (b["CanonicalHostedZoneId"], b["DNSName"])
    change(root, zone, alias("www.d.test", zone, "d.test"), alias("d.test", *to),
           alias("f.d.test", *to, SetIdentifier="1", Failover="PRIMARY"),
           alias("f.d.test", "Z1", "s3-website-us-east-1.amazonaws.com", SetIdentifier="2", Failover="SECONDARY"),
           alias("x.d.test", zone, "y.d.test"), alias("y.d.test", zone, "x.d.test"), record("z.d.test", "CNAME", "z.d.test"))
    assert short("www.d.test") == [b["DNSName"]]  # without a public domain, that is an address
    assert short("f.d.test") == ["192.0.2.80"]  # the balancer has no healthy target
    assert "SERVFAIL" in dig("x.d.test") and "SERVFAIL" in dig("z.d.test")


def test_routing_follows_health_checks():
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_error(int(self.path[1:]))

    def check(**config):
        return root.route53.create_health_check(CallerReference=unique(), HealthCheckConfig=config)["HealthCheck"]["Id"]

    def report(id):
        return str(root.route53.get_health_check_status(HealthCheckId=id)["HealthCheckObservations"])

    web = http.server.HTTPServer(("127.0.0.2", 0), Handler)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    id = check(Type="HTTP", IPAddress="127.0.0.2", Port=web.server_port, ResourcePath="/200", FailureThreshold=1)
    policies = {"f": ({"Failover": "PRIMARY"}, {"Failover": "SECONDARY"}), "w": ({"Weight": 1}, {"Weight": 0}),
                "m": ({"MultiValueAnswer": True},) * 2}
    zone, one, two = create(root, "e.test"), "192.0.2.1", "192.0.2.2"
    for name, (first, second) in policies.items():
        change(root, zone, record(name + ".e.test", "A", one, SetIdentifier="1", HealthCheckId=id, **first),
               record(name + ".e.test", "A", two, SetIdentifier="2", **second))
    until(lambda: "Success" in report(id))
    assert [short(n + ".e.test") for n in policies] == [[one], [one], [one, two]]
    root.route53.update_health_check(HealthCheckId=id, ResourcePath="/503")
    until(lambda: "503" in report(id))
    assert [short(n + ".e.test") for n in policies] == [[two]] * 3
    for want, other in [
        ("Failure: 0 children", check(Type="CALCULATED", ChildHealthChecks=[id], HealthThreshold=1)),
        ("no address", check(Type="TCP", FullyQualifiedDomainName="localhost", Port=22)),
        ("Failure: The alarm", check(Type="CLOUDWATCH_METRIC", AlarmIdentifier=dict(Region="us-east-1", Name="none"),
                                     InsufficientDataHealthStatus="Unhealthy")),
    ]:
        until(lambda: want in report(other))
    fails("InvalidInput", check, Type="HTTP", IPAddress="169.254.169.254")


def after_octodns():
    operator("domain", "grant", "octo.test", root.id)
    assert short("www.octo.test") == ["192.0.2.1", "192.0.2.2", "octo.test."]
    assert short("_dmarc.octo.test", "TXT") == ['"v=DMARC1; p=none"'] and short("x.octo.test", "AAAA") == ["2001:db8::1"]


main(globals())
