"""boto 2 with the paths and the parameters of Eucalyptus."""
import sys

import boto

host, port = sys.argv[1].split(":")
at = dict(host=host, port=int(port), is_secure=False)
ec2 = boto.connect_euca(**at)
small = [t for t in ec2.get_all_instance_types() if t.name == "m1.small"][0]
assert (small.cores, small.memory) == ("1", "1740"), small
assert len(ec2.get_all_zones(["verbose"])) > len(ec2.get_all_zones())
ec2.run_instances("e" + ec2.get_all_images()[0].id[1:], addressing_type="private")
assert len(ec2.get_all_reservations(["verbose"])) == 1
s3 = boto.connect_walrus(**at)
bucket = s3.create_bucket("walrus")
bucket.new_key("a b/c").set_contents_from_string("text", policy="aws-exec-read")
assert [k.get_contents_as_string() for k in bucket.list()] == [b"text"]
assert "walrus" in [b.name for b in s3.get_all_buckets()]
iam = boto.connect_iam(path="/services/Euare", **at)
iam.create_user("ann")
assert iam.get_user("ann").user_name == "ann"
