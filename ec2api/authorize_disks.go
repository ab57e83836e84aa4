package ec2api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
)

// requestedVolume returns the volume that CreateVolume or ImportVolume requests.
func requestedVolume(c *Call) compute.DiskRequest {
	number := func(names ...string) *int {
		n, _ := strconv.Atoi(c.first(names...)) // the decoder refuses what is not a number
		return &n
	}
	return compute.DiskRequest{
		Snapshot: c.first("SnapshotId"), SizeGiB: number("Size", "Volume.Size"), Type: c.first("VolumeType"),
		IOPS: number("Iops"), Throughput: number("Throughput"),
		Encryption: volumekey.Encryption{On: c.first("Encrypted") == "true", Key: c.first("KmsKeyId")},
	}
}

// addSnapshotRequestKeys adds the condition keys of a snapshot that come from the request.
func (s *Server) addSnapshotRequestKeys(c *Call, r ec2policy.Resource) {
	set := r.Keys.Set
	set("availabilityzone", s.listedZones(c)...)
	set("snapshotlockduration", c.Input().Get("LockDuration"))
	set("snapshotcooloffperiod", c.Input().Get("CoolOffPeriod"))
	for _, verb := range []string{"Add", "Remove"} {
		// Sharing has two syntaxes: CreateVolumePermission, and the older OperationType with flat lists.
		for key, old := range map[string]string{"UserId": "UserId.*", "Group": "UserGroup.*"} {
			values := c.Input().Values("CreateVolumePermission." + verb + ".*." + key)
			if strings.EqualFold(c.Input().Get("OperationType"), verb) {
				values = append(values, c.Input().Values(old)...)
			}
			set(strings.ToLower(verb+"/"+key), values...)
		}
	}
}

// addSnapshotSourceKeys adds the condition keys that a new snapshot gets from its source, and those of a lock that is
// being removed.
func (s *Server) addSnapshotSourceKeys(ctx context.Context, c *Call, r ec2policy.Resource) error {
	if c.Action == "UnlockSnapshot" {
		if p, err := s.cfg.Snapshots.Snapshot(ctx, c.Account(), r.ID); c.found(err) && p.Lock.Expires != 0 {
			const day = 24 * 60 * 60 * 1000
			r.Keys.Set("snapshotlockduration", strconv.FormatInt((p.Lock.Expires-p.Lock.Start)/day, 10))
			r.Keys.Set("snapshotcooloffperiod", strconv.Itoa(p.Lock.CoolOff))
		}
	}
	// Only a new snapshot has the wildcard ID. readErr holds any metadata store failure that c.found has seen.
	if r.ID != ec2policy.Any {
		return c.readErr
	}
	if source := c.first("SourceSnapshotId"); source != "" {
		r.Keys.Set("parentsnapshot", s.cfg.Policy.ARN("", "snapshot", source))
	}
	var parents, sizes []string
	addVolume := func(kind, id string) {
		parents = append(parents, s.cfg.Policy.ARN(c.Account(), kind, id))
		if v, err := s.cfg.Compute.Volume(ctx, c.Account(), id); c.found(err) {
			sizes = append(sizes, strconv.Itoa(v.SizeGiB))
		}
	}
	switch c.Action {
	case "CreateSnapshot":
		addVolume("volume", c.first("VolumeId"))
	case "CreateSnapshots", "CreateImage":
		c.found(s.snapshotVolumes(ctx, c, addVolume))
	}
	slices.Sort(sizes)
	r.Keys.Set("parentvolume", parents...)
	r.Keys.Set("volumesize", slices.Compact(sizes)...)
	return c.readErr
}

// listedZones returns the zones that a request for fast restore lists by name or by ID. The handler refuses others.
func (s *Server) listedZones(c *Call) (listed []string) {
	names, ids := c.Input().Values("AvailabilityZone.*"), c.Input().Values("AvailabilityZoneId.*")
	for _, z := range s.network.Zones() {
		if slices.Contains(names, z.Name) || slices.Contains(ids, z.ID) {
			listed = append(listed, z.Name)
		}
	}
	return listed
}

// snapshotVolumes adds the volumes of the instance that CreateSnapshots or CreateImage names.
func (s *Server) snapshotVolumes(ctx context.Context, c *Call, add func(kind, id string)) error {
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), c.first("InstanceSpecification.InstanceId", "InstanceId"))
	if err != nil {
		return ignoreNotFound(err)
	}
	for _, d := range i.Disks {
		add("volume", d.Volume)
	}
	return nil
}

func ignoreNotFound(err error) error {
	if errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}
