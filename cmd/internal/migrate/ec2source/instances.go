package ec2source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// stoppedInstances copies instances. EC2 cannot create an instance without starting it. So the copy is launched from an
// empty placeholder, is stopped, and only then gets the copied volumes.
func (m *migration) stoppedInstances(ctx context.Context) {
	m.copyAll(ctx, instance, m.instances, func(old, have *node) (_ *node, err error) {
		switch {
		case old.Text("rootDeviceType") != "ebs":
			return nil, errors.New(
				"its root device is an instance store; bundle and register it to migrate it as an image")
		case old.Text(instanceState) != "stopped":
			return nil, errors.New("it is not stopped; stop it, and run the migration again")
		}
		for _, id := range slices.Concat(texts(old.List("blockDeviceMapping"), "ebs/volumeId"),
			texts(old.List("groupSet"), "groupId")) {
			if _, err := m.mapped(id); err != nil {
				return nil, err
			}
		}
		boot, err := m.bootSettings(instance, old)
		if err != nil || m.run.DryRun {
			return have, err
		}
		if have == nil {
			have, err = m.launch(ctx, old, boot)
		}
		if err == nil {
			have, err = m.attachVolumes(ctx, old, have.Text("instanceId"))
		}
		if err != nil {
			return nil, err
		}
		m.copyAttributes(ctx, instance, old, have,
			"instanceType", "userData", "disableApiTermination", "instanceInitiatedShutdownBehavior")
		if old.Text("vpcId") == "" {
			m.run.Note(instance.noun, old.Text(instance.id),
				"it was not in a VPC; its copy has an address in the default VPC")
		}
		return have, m.copyInterfaceSettings(ctx, old, have)
	})
}

func (m *migration) launch(ctx context.Context, old *node, boot params) (*node, error) {
	p, err := m.interfaces(old)
	if err != nil {
		return nil, err
	}
	// The placeholder's root disk is an empty 1 GiB snapshot, tagged for later removal.
	empty, _, err := m.writeSnapshot(ctx, temporary, nil, 1, func(func([]block) error) error { return nil })
	if err != nil {
		return nil, err
	}
	root := old.Text("rootDeviceName")
	placeholder, err := m.ensure(ctx, machineImage, temporary, nil, "RegisterImage", boot, params{
		"Name": "placeholder-" + empty, "RootDeviceName": root,
		"BlockDeviceMapping.1.DeviceName": root, "BlockDeviceMapping.1.Ebs.SnapshotId": empty,
	})
	if err != nil {
		return nil, err
	}
	for _, option := range []string{"httpTokens", "httpEndpoint", "httpPutResponseHopLimit", "instanceMetadataTags"} {
		p["MetadataOptions."+capitalize(option)] = old.Text("metadataOptions/" + option)
	}
	return m.ensure(ctx, instance, old.Text("instanceId"), nil, "RunInstances", p,
		m.tagged(2, volume, temporary), params{
			"ImageId": placeholder.Text("imageId"), "MinCount": "1", "MaxCount": "1",
			"InstanceType": old.Text("instanceType"), "KeyName": m.ids["key pair "+old.Text("keyName")],
			"Placement.AvailabilityZone": m.ids[old.Text("placement/availabilityZone")],
		})
}

// groups returns the parameters that name the copies of the security groups of an instance or an interface.
func (m *migration) groups(prefix string, old *node) (p params, err error) {
	p = params{}
	for n, id := range texts(old.List("groupSet"), "groupId") {
		if p[fmt.Sprint(prefix, "SecurityGroupId.", n+1)], err = m.mapped(id); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// interfaces returns the parameters that give a new instance the subnets, addresses and groups of its original.
func (m *migration) interfaces(old *node) (params, error) {
	if old.Text("vpcId") == "" {
		return m.groups("", old)
	}
	if len(old.List("networkInterfaceSet")) == 0 {
		return nil, errors.New("the source lists no network interface for it")
	}
	var all []params
	for n, nic := range old.List("networkInterfaceSet") {
		at := fmt.Sprintf("NetworkInterface.%d.", n+1)
		p, err := m.groups(at, nic)
		in, missing := m.mapped(nic.Text("subnetId"))
		if err := cmp.Or(missing, err); err != nil {
			return nil, err
		}
		p[at+"SubnetId"], p[at+"DeviceIndex"] = in, nic.Text("attachment/deviceIndex")
		p[at+"Description"], p[at+"PrivateIpAddress"] = nic.Text("description"), nic.Text("privateIpAddress")
		for k, a := range nic.List("privateIpAddressesSet") {
			if !a.Is("primary") {
				p[fmt.Sprintf("%sPrivateIpAddresses.%d.PrivateIpAddress", at, k+1)] = a.Text("privateIpAddress")
			}
		}
		all = append(all, p)
	}
	return merge(all...), nil
}

// copyInterfaceSettings copies the security groups and the source check of an instance's network interfaces.
func (m *migration) copyInterfaceSettings(ctx context.Context, old, have *node) error {
	const index, action = "attachment/deviceIndex", "ModifyNetworkInterfaceAttribute"
	for _, nic := range old.List("networkInterfaceSet") {
		now := find(have.List("networkInterfaceSet"), index, nic.Text(index))
		if now == nil {
			m.run.Skip("network interface", nic.Text("networkInterfaceId"), "it is newer than the copy of its instance")
			continue
		}
		to := params{"NetworkInterfaceId": now.Text("networkInterfaceId")}
		groups, err := m.groups("", nic)
		if err == nil && !slices.Equal(slices.Sorted(maps.Values(groups)), texts(now.List("groupSet"), "groupId")) {
			err = m.do(ctx, action, to, groups)
		}
		if check := nic.Text("sourceDestCheck"); err == nil && check != "" && check != now.Text("sourceDestCheck") {
			err = m.do(ctx, action, to, params{"SourceDestCheck.Value": check})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// attachVolumes replaces the placeholder and outdated copies by the current copies of the original's volumes.
func (m *migration) attachVolumes(ctx context.Context, old *node, id string) (*node, error) {
	have, err := instance.get(ctx, m.to, id)
	if err != nil {
		return nil, err
	}
	attached := m.targets(ctx, volume, filter("attachment.instance-id", id))
	// Stop the copy only if it still runs on the empty placeholder, where no data can be lost.
	if have.Text(instanceState) == "running" && len(attached) == 1 && tag(attached[0], idTag) == temporary {
		if err = m.do(ctx, "StopInstances", params{"InstanceId.1": id, "SkipOsShutdown": "true"}); err == nil {
			have, err = instance.get(ctx, m.to, id)
		}
	}
	step := func(action, disk string, p params) {
		if err == nil && have.Text(instanceState) != "stopped" {
			err = errors.New("its volumes have changed in the source, but its copy is running")
		}
		if err == nil {
			err = m.do(ctx, action, p, params{"VolumeId": disk, "InstanceId": id})
		}
		if err == nil {
			_, err = volume.get(ctx, m.to, disk)
		}
	}
	want := map[string]*node{} // the original's mappings, by the ids of the copies
	for _, mapping := range old.List("blockDeviceMapping") {
		want[m.ids[mapping.Text("ebs/volumeId")]] = mapping
	}
	for _, n := range attached {
		disk := n.Text("volumeId")
		n, unsettled := volume.get(ctx, m.to, disk) // an interrupted run may have begun to detach the volume
		err = cmp.Or(err, unsettled)
		if want[disk] == nil && tag(n, sourceTag) == m.source &&
			n.Text("status") == "in-use" {
			step("DetachVolume", disk, nil)
		}
	}
	// A guest finds its disks in the order in which they were attached.
	for _, mapping := range old.List("blockDeviceMapping") {
		disk, device := m.ids[mapping.Text("ebs/volumeId")], mapping.Text("deviceName")
		now := find(have.List("blockDeviceMapping"), "ebs/volumeId", disk)
		if now == nil {
			step("AttachVolume", disk, params{"Device": device})
		}
		if deletes := mapping.Is("ebs/deleteOnTermination"); err == nil &&
			deletes != now.Is("ebs/deleteOnTermination") {
			err = m.do(ctx, "ModifyInstanceAttribute", params{"InstanceId": id,
				"BlockDeviceMapping.1.DeviceName":              device,
				"BlockDeviceMapping.1.Ebs.DeleteOnTermination": fmt.Sprint(deletes)})
		}
	}
	return have, err
}

// associateProfiles associates migrated instances with their migrated instance profiles.
func (m *migration) associateProfiles(ctx context.Context) {
	const element = "iamInstanceProfile/arn"
	name := func(i *node) string { return i.Text(element)[strings.LastIndexByte(i.Text(element), '/')+1:] }
	copies := m.copies(ctx, instance)
	for _, old := range m.instances {
		id := old.Text("instanceId")
		now := name(cmp.Or(copies[id]...))
		if m.ids[id] == "" || name(old) == now {
			continue
		}
		profile, err := m.mapped("InstanceProfile " + name(old))
		if now != "" {
			err = fmt.Errorf("the copy has the profile %s, which stays", now)
		} else if err == nil {
			err = m.do(ctx, "AssociateIamInstanceProfile",
				params{"InstanceId": m.ids[id], "IamInstanceProfile.Name": profile})
		}
		m.check("profile of an instance", id, err)
	}
}
