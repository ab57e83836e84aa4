"""Route 53 with boto 2, which signs with AWS3-HTTPS."""
import os
from urllib.parse import urlparse

from boto.route53.connection import Route53Connection
from boto.route53.exception import DNSServerError


def connect(secret=None):
    url = urlparse(os.environ["AWS_ENDPOINT_URL"])
    c = Route53Connection(host=url.hostname, port=url.port, aws_secret_access_key=secret)
    c.is_secure, c.protocol = False, "http"  # the constructor has no argument for that
    return c


c = connect()
zone = c.create_zone("old.test.")
assert zone.add_a("www.old.test.", "192.0.2.1").update() == "INSYNC"
zone.update_a("www.old.test.", "192.0.2.2")
assert c.get_zone("old.test.").get_a("www.old.test.").resource_records == ["192.0.2.2"]
zone.delete_a("www.old.test.")
zone.delete()
assert c.get_zones() == []
try:
    connect("wrong").get_zones()
    raise AssertionError("a wrong secret is accepted")
except DNSServerError as e:
    assert e.error_code == "SignatureDoesNotMatch", e
