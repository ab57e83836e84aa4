package ec2source

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// kind is a kind of EC2 resource.
type kind struct {
	noun, tagType string
	describe, set string // the action that lists the resources, and the element of its list
	id, state     string // XML elements that hold a resource's ID and state
}

var (
	keyPair     = kind{"key pair", "key-pair", "DescribeKeyPairs", "keySet", "keyName", ""}
	dhcpOptions = kind{"DHCP option set", "dhcp-options", "DescribeDhcpOptions", "dhcpOptionsSet",
		"dhcpOptionsId", ""}
	vpc           = kind{"VPC", "vpc", "DescribeVpcs", "vpcSet", "vpcId", ""}
	subnet        = kind{"subnet", "subnet", "DescribeSubnets", "subnetSet", "subnetId", ""}
	routeTable    = kind{"route table", "route-table", "DescribeRouteTables", "routeTableSet", "routeTableId", ""}
	networkACL    = kind{"network ACL", "network-acl", "DescribeNetworkAcls", "networkAclSet", "networkAclId", ""}
	snapshot      = kind{"snapshot", "snapshot", "DescribeSnapshots", "snapshotSet", "snapshotId", "status"}
	machineImage  = kind{"image", "image", "DescribeImages", "imagesSet", "imageId", "imageState"}
	volume        = kind{"volume", "volume", "DescribeVolumes", "volumeSet", "volumeId", "status"}
	instance      = kind{"instance", "instance", "DescribeInstances", "reservationSet", "instanceId", instanceState}
	securityGroup = kind{
		"security group", "security-group", "DescribeSecurityGroups", "securityGroupInfo", "groupId", "",
	}
	gateway = kind{
		"internet gateway", "internet-gateway", "DescribeInternetGateways", "internetGatewaySet",
		"internetGatewayId", "",
	}
)

const instanceState = "instanceState/name"

// list returns the resources that an account owns, without those that are going away.
func (k kind) list(ctx context.Context, c cloud, p params) ([]*node, error) {
	if k == snapshot || k == machineImage {
		p = merge(p, params{"Owner.1": "self"})
	}
	all, err := c.ec2.List(ctx, k.describe, k.set, p)
	if k == instance {
		reservations := all
		all = nil
		for _, r := range reservations {
			all = append(all, r.List("instancesSet")...)
		}
	}
	return slices.DeleteFunc(all, func(n *node) bool {
		gone := []string{"shutting-down", "terminated", "deleting", "deleted", "deregistered"}
		return slices.Contains(gone, n.Text(k.state))
	}), err
}

// get waits until a resource has left transitional states such as pending, and returns it.
func (k kind) get(ctx context.Context, c cloud, id string) (n *node, err error) {
	err = await(ctx, id, func() (bool, error) {
		all, err := k.list(ctx, c, params{capitalize(k.id) + ".1": id})
		if n = find(all, k.id, id); n == nil {
			return false, cmp.Or(err, fmt.Errorf("the %s %s has disappeared", k.noun, id))
		}
		// The suffix "ing" matches the states attaching and detaching.
		return !slices.Contains([]string{"pending", "creating", "stopping"}, n.Text(k.state)) &&
			!strings.HasSuffix(n.Text("attachmentSet/item/status"), "ing"), nil
	})
	if state := n.Text(k.state); err == nil && (state == "error" || state == "failed") {
		err = fmt.Errorf("the %s has failed: %s%s", k.noun, n.Text("stateReason/message"), n.Text("statusMessage"))
	}
	return n, err
}

func capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

func filter(name, value string) params {
	return params{"Filter.1.Name": name, "Filter.1.Value.1": value}
}

// originals returns the resources of the source.
func (m *migration) originals(ctx context.Context, k kind) []*node {
	all, err := k.list(ctx, m.from, nil)
	m.check(k.noun, "all", unlessUnsupported(err))
	return all
}

// targets returns resources of the target. Any error interrupts the run, which would otherwise create duplicates.
func (m *migration) targets(ctx context.Context, k kind, p params) []*node {
	all, err := k.list(ctx, m.to, p)
	m.failure = cmp.Or(m.failure, err)
	return all
}

// copies returns the resources that came from this source, by the ids of their originals.
func (m *migration) copies(ctx context.Context, k kind) map[string][]*node {
	all := map[string][]*node{}
	for _, n := range m.targets(ctx, k, filter("tag:"+sourceTag, m.source)) {
		all[tag(n, idTag)] = append(all[tag(n, idTag)], n)
	}
	return all
}

func tag(n *node, key string) string { return find(n.List("tagSet"), "key", key).Text("value") }

// copyAll calls copyOne with each original and with its copy, which may be nil. copyOne returns the copy, which is nil
// only in a dry run.
func (m *migration) copyAll(ctx context.Context, k kind, all []*node, copyOne func(old, have *node) (*node, error)) {
	copies := m.copies(ctx, k)
	m.each(k.noun, k.id, all, func(old *node) error {
		id := old.Text(k.id)
		have, err := copyOne(old, cmp.Or(copies[id]...))
		delete(copies, id)
		if err != nil {
			return err
		}
		if k != keyPair { // a key pair's name may look like any id
			// A dry run has no copy. The stand-in ID lets dependent resources count as migratable.
			m.ids[id] = cmp.Or(have.Text(k.id), "the copy of "+id)
		}
		m.copyTags(ctx, id, old, have, cmp.Or(have.Text("keyPairId"), have.Text(k.id)))
		return nil
	})
	for id := range copies {
		if id != temporary && m.failure == nil {
			m.run.Note(k.noun, id, "the source no longer lists it; its copy stays")
		}
	}
}

// copyTags copies the original's tags to a migrated resource, and adds tags that identify the original.
func (m *migration) copyTags(ctx context.Context, id string, old, have *node, to string) {
	want := map[string]string{}
	for _, t := range old.List("tagSet") {
		want[t.Text("key")] = t.Text("value")
	}
	delete(want, digestTag)
	want[idTag], want[sourceTag] = id, m.source
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if t := find(have.List("tagSet"), "key", key); t == nil || t.Text("value") != want[key] {
			m.check("tag", id+" "+key,
				m.do(ctx, "CreateTags", params{"ResourceId.1": to, "Tag.1.Key": key, "Tag.1.Value": want[key]}))
		}
	}
}

// tagged returns the n-th tag specification of a request, which marks a new resource as the copy of an original.
func (m *migration) tagged(n int, k kind, original string) params {
	at := fmt.Sprintf("TagSpecification.%d.", n)
	return params{
		at + "ResourceType": k.tagType, at + "Tag.1.Key": idTag, at + "Tag.1.Value": original,
		at + "Tag.2.Key": sourceTag, at + "Tag.2.Value": m.source,
	}
}

// ensure returns the existing copy, have. If that is nil, it creates a tagged copy by calling action.
func (m *migration) ensure(
	ctx context.Context, k kind, original string, have *node, action string, p ...params,
) (*node, error) {
	if have != nil {
		return have, nil
	}
	out, err := m.change(ctx, m.to.ec2, action, append(p, m.tagged(1, k, original))...)
	// A dry run has neither a result nor an error.
	if out == nil {
		return nil, err
	}
	// The position of the new ID in the response depends on the action.
	id := cmp.Or(out.Text(k.id), out.Text(strings.TrimSuffix(k.id, "Id")+"/"+k.id), out.Text("instancesSet/item/"+k.id))
	return k.get(ctx, m.to, id)
}

// entries holds a resource's rules or routes. It maps each one's name in the report to the parameters that create it.
type entries map[string]params

// syncEntries removes the entries that are not wanted, and then adds the missing entries. It returns the names of
// the entries that could not be added.
func (m *migration) syncEntries(
	noun, owner string, want, have entries, add, remove func(params) error,
) (lost []string) {
	missing := maps.Clone(want)
	// Match entries by their parameters, because their names can differ between source and target.
	names := map[string]string{}
	for name, p := range want {
		names[fmt.Sprint(p)] = name
	}
	for name, p := range have {
		if wanted, ok := names[fmt.Sprint(p)]; ok {
			delete(missing, wanted)
		} else {
			m.check("removal of a "+noun, owner+" "+name, remove(p))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if missing[name] == nil || m.check(noun, owner+" "+name, add(want[name])) {
			m.run.Count(strings.Replace(noun+"s", "policys", "policies", 1), 1)
		} else {
			lost = append(lost, name)
		}
	}
	return lost
}

func (m *migration) keyPairs(ctx context.Context) {
	withKeys := params{"IncludePublicKey": "true"}
	all, err := keyPair.list(ctx, m.from, withKeys)
	if err != nil { // the parameter is newer than Eucalyptus
		all = m.originals(ctx, keyPair)
	}
	present := m.targets(ctx, keyPair, withKeys)
	m.copyAll(ctx, keyPair, all, func(old, have *node) (*node, error) {
		name, public := old.Text("keyName"), []byte(old.Text("publicKey"))
		if f, err := m.openFile(name + ".pub"); err == nil {
			defer f.Close()
			if public, err = io.ReadAll(io.LimitReader(f, 16<<10)); err != nil {
				return nil, err
			}
		}
		// now holds the target's key of that name: its type, then its base64 data.
		switch now := strings.Fields(find(present, "keyName", name).Text("publicKey")); {
		case have == nil && len(now) > 0:
			return nil, errExists
		case have == nil && len(public) == 0:
			return nil, errors.New("the source does not expose public keys; put NAME.pub into the directory of --files")
		case len(now) > 1 && len(public) > 0 && !strings.Contains(string(public), now[1]): // the key was replaced
			if err := m.do(ctx, "DeleteKeyPair", params{"KeyName": name}); err != nil {
				return nil, err
			}
			have = nil
		}
		have, err := m.ensure(ctx, keyPair, name, have, "ImportKeyPair",
			params{"KeyName": name, "PublicKeyMaterial": base64.StdEncoding.EncodeToString(public)})
		if err == nil {
			m.ids["key pair "+name] = name
		}
		return have, err
	})
}

var errExists = errors.New("the target has another one with this name, which is left unchanged")
