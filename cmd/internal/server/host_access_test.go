package server_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/cmd/internal/cli"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/tlscert"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// hostile is a compute-only host with an instance of the account bob. The instance of alice is on the other node.
type hostile struct {
	*testing.T
	server        *cloud
	truth, store  kv.Store // of the server, and of the host
	host          *cloud
	first, second config.Config // of the server, and of the host
	alice, bob    *resident
	foreign, own  *records.Instance
}

func newHostile(t *testing.T, firstIP, secondIP string) *hostile {
	first, second := nodeSettings(t, "first", firstIP), nodeSettings(t, "second", secondIP)
	// The server has an authority, although the tests speak plain HTTP.
	log := slog.New(slog.DiscardHandler)
	testutil.MustGet(tlscert.SelfSigned(datadir.Secrets{}, datadir.TLSDir(first.Data[0]), nil, log))(t)
	h := &hostile{T: t, server: startCloud(t, first)}
	h.alice = h.server.newResident("alice", 1)
	second.Join, second.ComputeOnly = token(t, first), true
	h.first, h.second = first, second
	h.host = startCloud(t, second)
	if cli.Main([]string{"cluster", "cordon", "first", "--data", first.Data[0]}, nil, nil, os.Stdout, os.Stdout) != 0 {
		t.Fatal("the first node cannot be cordoned")
	}
	h.bob = h.server.newResident("bob", 1)
	h.truth, _ = h.server.Cluster()
	h.store, _ = h.host.Cluster()
	instanceOf := func(r *resident) *records.Instance {
		i := new(records.Instance)
		h.load(records.InstanceRow(r.Account, r.ec2Text("instanceId", "DescribeInstances", "")), i)
		return i
	}
	h.foreign, h.own = instanceOf(h.alice), instanceOf(h.bob)
	return h
}

func (r *resident) ec2Text(field, action, params string, args ...any) string {
	return r.must(tenant.Query("ec2", action, params, args...)).Text(field)
}

func (h *hostile) load(key []byte, into msgp.Unmarshaler) kv.Index {
	v := testutil.MustGet(h.truth.Get(h.Context(), kv.Control, key))(h)
	testutil.Must(h, records.Schema.Decode(v.Data, into))
	return v.Revision
}

func (h *hostile) wantRefusal(what string, err error) {
	h.Helper()
	if !strings.Contains(fmt.Sprint(err), "a compute-only node may not") || errors.Is(err, kv.ErrNotFound) {
		h.Errorf("%q returned %v, want a refusal", what, err)
	}
}

// refusals stops both nodes, and returns the lines about refusals in the log of the server.
func (h *hostile) refusals() (lines []string) {
	h.host.close()
	h.server.close()
	for line := range strings.Lines(h.server.log.String()) {
		if strings.Contains(line, "refused a request from a compute-only node") {
			lines = append(lines, line)
		}
	}
	return lines
}

// forged returns a plan that changes a stored record.
func forged[T any, P interface {
	*T
	controlstore.Record
	msgp.Unmarshaler
}](h *hostile, key []byte, change func(P)) func(*kv.Batch) {
	return func(b *kv.Batch) {
		r := P(new(T))
		b.IfRevision(key, h.load(key, r))
		change(r)
		b.Put(key, records.Schema.Encode(r))
	}
}

func (h *hostile) readRows() {
	ctx, alice := h.Context(), h.alice.Account
	view := testutil.MustGet(h.store.View(ctx, kv.Control))(h)
	defer view.Close()
	all := testutil.MustGet(h.truth.View(ctx, kv.Control))(h)
	defer all.Close()
	it := all.Scan(kv.ScanOptions{})
	for ok := it.First(); ok; ok = it.Next() {
		key := string(it.Key())
		if !strings.Contains(key+string(it.Value()), alice) && !strings.HasPrefix(key, chunk.RowPrefix) {
			continue
		}
		got, err := h.store.Get(ctx, kv.Control, it.Key())
		viewed, viewErr := view.Get(it.Key())
		if strings.HasPrefix(key, records.SnapshotPrefix) {
			var p records.Snapshot
			if err := records.Schema.Decode(got.Data, &p); err != nil || p.Started != 0 || p.Volume != "" {
				h.Errorf("reading %s returned %+v, %v; want only its size", key, p, err)
			}
			continue
		}
		if !records.IsInstanceOrVolume(it.Key()) {
			h.wantRefusal("Get "+key, err)
			h.wantRefusal("a view of "+key, viewErr)
			continue
		}
		for _, data := range [][]byte{got.Data, viewed.Data} {
			if controlstore.Field("ho")(nil, data) != h.foreign.Host || controlstore.Field("az")(nil, data) != "" {
				h.Errorf("reading %s returned %q, %v; want only its host", key, data, errors.Join(err, viewErr))
			}
		}
	}
	testutil.Must(h, it.Close())
	_, err := view.Get(rows.NameKey("absent"))
	h.wantRefusal("an absent bucket", err)
	testutil.MustGet(view.Get([]byte("net.v" + h.own.VPC)))(h)

	tags := records.PrefixRange("tag.r" + h.bob.Account)
	for _, o := range []kv.ScanOptions{
		{}, {Lower: tags.Lower}, {Lower: tags.Lower, Upper: []byte("z")}, records.PrefixRange("tag.r" + alice),
		records.PrefixRange(records.InstancePrefix + alice), records.PrefixRange(records.AssignmentPrefix),
		records.PrefixRange("iam."), records.PrefixRange(records.ImagePrefix), records.PrefixRange(chunk.RowPrefix),
	} {
		it := view.Scan(o)
		it.First()
		h.wantRefusal(fmt.Sprintf("a scan from %s to %s", o.Lower, o.Upper), it.Close())
	}
	for _, seek := range []func(kv.Iterator) bool{
		func(it kv.Iterator) bool { return it.SeekGE([]byte("a")) },
		func(it kv.Iterator) bool { return it.SeekLT([]byte("z")) },
	} {
		if it := view.Scan(records.PrefixRange(records.HostPrefix)); !seek(it) || !records.IsHost(it.Key()) {
			h.Errorf("a seek beyond the bounds of a scan has found no host; the error is %v", it.Close())
		}
	}
	own := testutil.MustGet(kv.ShareOf(h.store).View(ctx))(h)
	defer own.Close()
	it = own.Scan(kv.ScanOptions{})
	for ok := it.First(); ok; ok = it.Next() {
		if strings.Contains(string(it.Key())+string(it.Value()), alice) {
			h.Errorf("the host's share has the row %q", it.Key())
		}
	}
	testutil.Must(h, it.Close())

	const methodStore, opEvents = 12, 6
	_, node := h.host.Cluster()
	events := testutil.MustGet(node.Peer().CallStorageNode(ctx, methodStore,
		peer.Message{}.Uint(opEvents, uint64(kv.Control), uint64(all.Index()-1), 1000).Bool(false)))(h)
	h.wantRefusal("all events", errors.New(string(events)))
}

func (h *hostile) useBuckets() {
	var bucket, system rows.Bucket
	h.load(rows.NameKey(h.alice.Bucket), &bucket)
	h.load(rows.NameKey("aureole-images"), &system)
	ctx, id := h.Context(), rows.BucketID(bucket.ID)
	shard, key := rows.NewShardMap(h.truth.Shards()).Bucket(id).Home(), rows.ObjectKey(id, "secret")
	testutil.MustGet(h.truth.Get(ctx, shard, key))(h)
	_, err := h.store.Get(ctx, shard, key)
	h.wantRefusal("reading an object", err)
	h.wantRefusal("listing a bucket", kv.Read(ctx, h.store, shard, func(v kv.View) error {
		it := v.Scan(rows.Span(rows.FamObject, id, nil))
		it.First()
		return it.Close()
	}))
	for _, key := range [][]byte{key, rows.ObjectKey(rows.BucketID(system.ID), "chunks/x")} {
		var b kv.Batch
		b.Delete(key)
		_, err = h.store.Commit(ctx, shard, &b)
		h.wantRefusal("deleting "+string(key), err)
	}
}

func (h *hostile) writeRows() {
	type instance = *records.Instance
	type volume = *records.Volume
	own, foreign, self := h.own, h.foreign, h.own.Host
	ownRow, foreignRow := records.InstanceRow(own.Account, own.ID), records.InstanceRow(foreign.Account, foreign.ID)
	ownDisk := records.VolumeRow(own.Account, own.Disks[0].Volume)
	report := func(b *kv.Batch) {
		b.Put(records.LeaseRow(self), records.Schema.Encode(&records.HostLease{Millis: 60_000}))
	}
	with := func(more func(*kv.Batch)) func(*kv.Batch) { return func(b *kv.Batch) { report(b); more(b) } }
	put := func(key, value []byte) func(*kv.Batch) { return with(func(b *kv.Batch) { b.Put(key, value) }) }
	commit := func(plan func(*kv.Batch)) error {
		err := controlstore.Update(h.Context(), h.store, "", func(b *kv.Batch) error { plan(b); return nil })
		return errors.Join(err, errors.Unwrap(err))
	}
	testutil.Must(h, commit(report))
	assignment := records.Schema.Encode(&records.Assignment{Account: foreign.Account})
	for what, plan := range map[string]func(*kv.Batch){
		"write its instance": forged(h, ownRow, func(i instance) { i.MoveError = "x" }),
		"write its volume":   forged(h, ownDisk, func(d volume) { d.Error = "x" }),
		"take a long lease": func(b *kv.Batch) {
			b.Put(records.LeaseRow(self), records.Schema.Encode(&records.HostLease{Millis: 3600_000}))
		},
		"keep blobs":         put([]byte(rows.CtlLeases+self), nil),
		"delete a chunk map": with(func(b *kv.Batch) { b.Delete([]byte("chunk.h" + h.alice.Snapshot)) }),
		"take an instance":   forged(h, foreignRow, func(i instance) { i.Host = self }),
		"stop an instance":   forged(h, foreignRow, func(i instance) { i.Desired = records.Stopped }),
		"enter a VPC":        forged(h, ownRow, func(i instance) { i.VPC = foreign.VPC }),
		"take a role":        forged(h, ownRow, func(i instance) { i.Profile = &records.Profile{ARN: "admin"} }),
		"attach a disk":      forged(h, ownRow, func(i instance) { i.Disks = foreign.Disks }),
		"push an instance":   forged(h, ownRow, func(i instance) { i.Host = foreign.Host }),
		"take a data key":    forged(h, ownDisk, func(d volume) { d.Key.For = foreign.Disks[0].Volume }),
		"attach a volume":    forged(h, ownDisk, func(d volume) { d.Instance = foreign.ID }),
		"mirror a volume": with(forged(h, records.VolumeRow(foreign.Account, foreign.Disks[0].Volume),
			func(d volume) { d.MirrorHost = self })),
		"publish an image": forged(h, records.ImageRow(h.alice.Image), func(i *records.Image) { i.Public = true }),
		"fail a snapshot": forged(h, records.SnapshotRow(h.alice.Snapshot),
			func(p *records.Snapshot) { p.State = records.SnapshotError }),
		"change a host":  forged(h, records.HostRow(foreign.Host), func(r *records.Host) { r.Address = "10.0.0.1" }),
		"set its cordon": forged(h, records.HostRow(self), func(r *records.Host) { r.Cordoned = true }),
		"move an interface": with(forged(h, []byte("net.e"+own.Interface),
			func(n *network.Interface) { n.VPC = foreign.VPC })),
		"change its VPC":      forged(h, []byte("net.v"+own.VPC), func(v *network.VPC) { v.Account = foreign.Account }),
		"assign an instance":  put(records.AssignmentRow(self, foreign.ID), assignment),
		"assign an account":   put(records.AssignmentRow(self, own.ID), assignment),
		"assign a volume":     put(records.VolumeWorkRow(self, foreign.Disks[0].Volume), assignment),
		"have files removed":  put(records.ObsoleteVolumeRow(foreign.Host, foreign.Disks[0].Volume), nil),
		"renew another lease": put(records.LeaseRow(foreign.Host), records.Schema.Encode(new(records.HostLease))),
		"replace the ring":    put([]byte("ring.current"), nil),
		"delete an interface": with(func(b *kv.Batch) { b.Delete([]byte("net.e" + foreign.Interface)) }),
		"delete tags":         with(func(b *kv.Batch) { b.Delete([]byte("tag.r" + foreign.Account + foreign.ID)) }),
		"drop an index":       with(func(b *kv.Batch) { b.Delete([]byte(records.UsePrefix)) }),
		"delete a range":      func(b *kv.Batch) { b.DeleteRange(records.LeaseRow(self), []byte("d")) },
		"use up a quota":      with(func(b *kv.Batch) { b.Add(records.VolumeCountRow(foreign.Account), 1) }),
		"test a bucket":       with(func(b *kv.Batch) { b.IfExists(rows.NameKey(h.alice.Bucket)) }),
		"guess a value":       with(func(b *kv.Batch) { b.IfValue(foreignRow, nil) }),
	} {
		h.wantRefusal(what, commit(plan))
	}
	var b kv.Batch
	b.IfExists([]byte("net.v" + foreign.VPC))
	if _, err := h.store.Commit(h.Context(), kv.Control, &b); !errors.Is(err, kv.ErrConditionFailed) {
		h.Errorf("a true condition on a foreign VPC returned %v, want the same error as for a false one", err)
	}
}

func (h *hostile) openDataKeys() {
	_, node := h.host.Cluster()
	for r, allowed := range map[*resident]bool{h.alice: false, h.bob: true} {
		id := r.ec2Text("volumeId", "CreateVolume", "Size=1&AvailabilityZone=%s&Encrypted=true", h.own.Zone)
		r.awaitEC2("available", "status", "DescribeVolumes", "VolumeId.1="+id)
		if allowed {
			r.ec2Text("", "AttachVolume", "VolumeId=%s&InstanceId=%s&Device=/dev/sdf", id, h.own.ID)
		}
		var d records.Volume
		h.load(records.VolumeRow(r.Account, id), &d)
		_, err := node.Secrets().OpenDataKey(h.Context(), d.Key.ID, d.Key.Sealed, []byte(id))
		if allowed != (err == nil) {
			h.Errorf("opening the key of a volume returned %v, want allowed = %t", err, allowed)
		}
	}
}

func (r *resident) awaitEC2(want, field, action, params string) {
	r.t.Helper()
	testutil.EventuallySucceeds(r.t, action+" "+params, func() error {
		if got := r.ec2Text(field, action, "%s", params); got != want {
			return fmt.Errorf("%s is %q, want %q", field, got, want)
		}
		return nil
	})
}

func TestHonestHostIsNeverRefused(t *testing.T) {
	h := newHostile(t, "127.0.7.7", "127.0.7.8")
	defer func() {
		if lines := h.refusals(); len(lines) > 0 {
			t.Errorf("the server has logged refusals:\n%s", lines)
		}
	}()
	alice, bob := h.alice, h.bob

	// The host has only a volume of alice, which then leaves for her instance.
	volume := alice.ec2Text("volumeId", "CreateVolume", "Size=1&AvailabilityZone=%s&Encrypted=true", h.own.Zone)
	alice.awaitEC2("available", "status", "DescribeVolumes", "VolumeId.1="+volume)
	snapshot := alice.ec2Text("snapshotId", "CreateSnapshot", "VolumeId=%s", volume)
	alice.awaitEC2("completed", "status", "DescribeSnapshots", "SnapshotId.1="+snapshot)
	alice.ec2Text("", "ModifyVolume", "VolumeId=%s&Size=2", volume)
	alice.awaitEC2("completed", "modificationState", "DescribeVolumesModifications", "VolumeId.1="+volume)
	alice.ec2Text("", "AttachVolume", "VolumeId=%s&InstanceId=%s&Device=/dev/sdf", volume, h.foreign.ID)
	alice.awaitEC2(volume, "volumeId", "DescribeVolumes",
		"Filter.1.Name=attachment.status&Filter.1.Value.1=attached&VolumeId.1="+volume)
	alice.ec2Text("", "EnableFastSnapshotRestores", "SourceSnapshotId.1=%s&AvailabilityZone.1=%s", alice.Snapshot,
		h.own.Zone)
	alice.awaitEC2("enabled", "state", "DescribeFastSnapshotRestores", "")
	alice.ec2Text("", "EnableFastLaunch", "ImageId=%s", alice.Image)

	// An instance that uses much of what its host releases in the end.
	block := bob.ec2Text("ipv6CidrBlock", "AssociateVpcCidrBlock", "VpcId=%s&AmazonProvidedIpv6CidrBlock=true",
		h.own.VPC)
	bob.ec2Text("", "AssociateSubnetCidrBlock", "SubnetId=%s&Ipv6CidrBlock=%s", bob.Subnet,
		strings.Replace(block, "/56", "/64", 1))
	bob.ec2Text("", "ModifySubnetAttribute", "SubnetId=%s&MapPublicIpOnLaunch.Value=true", bob.Subnet)
	bob.must(tenant.REST("rbin", "POST", "/rules",
		[]byte(`{"ResourceType":"EBS_VOLUME","RetentionPeriod":{"RetentionPeriodValue":1,"RetentionPeriodUnit":"DAYS"}}`)))
	launched := bob.must(tenant.Query("ec2", "RunInstances", "ImageId=%s&InstanceType=t3.large&MinCount=1&MaxCount=1&"+
		"SubnetId=%s&Placement.GroupName=g0&Ipv6AddressCount=1", bob.Image, bob.Subnet))
	id, nic := launched.Text("instanceId"), launched.Text("networkInterfaceId")
	bob.awaitEC2("running", "name", "DescribeInstances", "InstanceId.1="+id)
	bob.ec2Text("", "AssignPrivateIpAddresses", "NetworkInterfaceId=%s&Ipv4PrefixCount=1", nic)
	bob.ec2Text("", "AssignIpv6Addresses", "NetworkInterfaceId=%s&Ipv6PrefixCount=1", nic)
	bob.ec2Text("", "CreateFlowLogs", "ResourceType=NetworkInterface&ResourceId.1=%s&TrafficType=ALL&"+
		"LogDestinationType=s3&LogDestination=arn:aws:s3:::%s", nic, bob.Bucket)
	image := bob.ec2Text("imageId", "CreateImage", "InstanceId=%s&Name=copy", id)
	bob.awaitEC2("available", "imageState", "DescribeImages", "ImageId.1="+image)

	elb := func(field, action, params string, args ...any) string {
		return bob.must(tenant.Query("elbv2", action, params, args...)).Text(field)
	}
	group := elb("TargetGroupArn", "DescribeTargetGroups", "")
	elb("", "RegisterTargets", "TargetGroupArn=%s&Targets.member.1.Id=%s", group, id)
	elb("", "CreateListener", "LoadBalancerArn=%s&Protocol=TCP&Port=1&DefaultActions.member.1.Type=forward&"+
		"DefaultActions.member.1.TargetGroupArn=%s", elb("LoadBalancerArn", "CreateLoadBalancer",
		"Name=b&Type=network&Scheme=internal&Subnets.member.1=%s", bob.Subnet), group)
	testutil.Eventually(t, "the target is healthy", func() bool {
		return elb("State", "DescribeTargetHealth", "TargetGroupArn=%s", group) == "healthy"
	})
	for _, step := range [][2]string{{"Stop", "stopped"}, {"Start", "running"}, {"Terminate", "terminated"}} {
		bob.ec2Text("", step[0]+"Instances", "InstanceId.1=%s", id)
		bob.awaitEC2(step[1], "name", "DescribeInstances", "InstanceId.1="+id)
	}
	testutil.MustGet(h.host.admin.Status(t.Context()))(t)
	h.host.adminPage("/metrics")
}
