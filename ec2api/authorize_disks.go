package ec2api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
)

// requestedVolume returns what CreateVolume or ImportVolume asks for.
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
	if volume := c.Input().Get("VolumeId"); r.ID == ec2policy.Any && volume != "" {
		set("parentvolume", s.cfg.Policy.ARN(c.Account(), "volume", volume))
	}
	set("availabilityzone", s.listedZones(c)...)
	set("snapshotlockduration", c.Input().Get("LockDuration"))
	set("snapshotcooloffperiod", c.Input().Get("CoolOffPeriod"))
	for _, verb := range []string{"Add", "Remove"} {
		for key, old := range map[string]string{"UserId": "UserId.*", "Group": "UserGroup.*"} {
			values := c.Input().Values("CreateVolumePermission." + verb + ".*." + key)
			if strings.EqualFold(c.Input().Get("OperationType"), verb) {
				values = append(values, c.Input().Values(old)...)
			}
			set(strings.ToLower(verb+"/"+key), values...)
		}
	}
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

// snapshotVolumes adds the volumes of the instance that CreateSnapshots names.
func (s *Server) snapshotVolumes(ctx context.Context, c *Call, add func(kind, id string)) error {
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), cmp.Or(c.Input().Values("InstanceSpecification.InstanceId")...))
	if err != nil {
		return unlessAbsent(err)
	}
	for _, d := range i.Disks {
		add("volume", d.Volume)
	}
	return nil
}

func unlessAbsent(err error) error {
	if errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}
