"""Libcloud's driver for Eucalyptus, from the sizes to a running node."""
import os
import sys

from libcloud.compute.providers import get_driver

host, port = sys.argv[1].split(":")
driver = get_driver("eucalyptus")(
    os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"], secure=False, host=host, port=int(port))
size = driver.list_sizes()[0]
assert size.ram == 512, size
driver.create_key_pair("libcloud")
node = driver.create_node(name="first", size=size, image=driver.list_images()[0], ex_keyname="libcloud")
(node, addresses), = driver.wait_until_running([node], wait_period=0.2, timeout=120)
assert node.name == "first" and addresses, node
assert driver.destroy_node(node)
