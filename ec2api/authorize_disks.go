package ec2api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
)

// launchedVolumes returns the volumes of a launch: those of the request, and the others of the image.
func (s *Server) launchedVolumes(ctx context.Context, c *Call) (all []resource) {
	ofImage := map[string]records.Mapping{}
	if img, err := s.cfg.Images.Image(ctx, c.Account(), c.form.Get("ImageId")); c.found(err) {
		for _, m := range img.Mappings() {
			if m.Virtual == "" {
				ofImage[m.Device] = m
			}
		}
	}
	names := c.form.Names()
	for _, prefix := range memberPrefixes(c, "BlockDeviceMapping.") {
		device, ebs := cmp.Or(c.form.Values(prefix+"DeviceName")...), prefix+"Ebs."
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, ebs) }) {
			all = append(all, resource{kind: "volume", id: "*", prefix: ebs, mapping: ofImage[device]})
			delete(ofImage, device)
		} else if slices.Contains(names, prefix+"NoDevice") {
			delete(ofImage, device)
		}
	}
	for _, device := range slices.Sorted(maps.Keys(ofImage)) {
		all = append(all, resource{kind: "volume", id: "*", mapping: ofImage[device]})
	}
	return all
}

// volumeFacts sets the condition keys of a volume that exists, or that the request makes.
func (s *Server) volumeFacts(ctx context.Context, c *Call, r *resource, set func(string, ...string)) (err error) {
	var m records.Mapping
	if r.id == "*" {
		m, err = s.requestedVolume(ctx, c, r)
		set("availabilityzone", s.placementZone(c))
		set("kmskeyid", c.form.Values(r.prefix+"KmsKeyId")...)
	} else {
		v, err := s.cfg.Compute.Volume(ctx, c.Account(), r.id)
		if err != nil {
			return unlessAbsent(err)
		}
		m = records.Mapping{Snapshot: v.Snapshot, SizeGiB: v.SizeGiB, Type: v.Type, IOPS: v.IOPS, Throughput: v.Throughput, Encrypted: v.Key.Encrypted()}
		set("volumeid", v.ID)
		set("availabilityzone", v.Zone)
		set("kmskeyid", v.Key.ARN)
	}
	for key, n := range map[string]int{"volumesize": m.SizeGiB, "volumeiops": m.IOPS, "volumethroughput": m.Throughput} {
		if n != 0 {
			set(key, strconv.Itoa(n))
		}
	}
	set("volumetype", m.Type)
	set("encrypted", strconv.FormatBool(m.Encrypted))
	if m.Snapshot != "" {
		set("parentsnapshot", s.arnOf("", "snapshot", m.Snapshot))
	}
	return err
}

// requestedVolume returns what a new volume will be. What the request leaves out comes from the image, the snapshot and the
// settings of the account.
func (s *Server) requestedVolume(ctx context.Context, c *Call, r *resource) (records.Mapping, error) {
	text := func(name string) string { return cmp.Or(c.form.Values(r.prefix + name)...) }
	number := func(name string) int {
		n, _ := strconv.Atoi(text(name)) // the decoder refuses what is no number
		return n
	}
	m := r.mapping
	if id := text("SnapshotId"); id != "" && id != m.Snapshot {
		m.Snapshot, m.Encrypted = id, false
		if p, err := s.cfg.Snapshots.Snapshot(ctx, c.Account(), id); err == nil {
			m.SizeGiB, m.Encrypted = max(m.SizeGiB, p.SizeGiB), p.Key.Encrypted()
		} else if unlessAbsent(err) != nil {
			return m, err
		}
	}
	m.SizeGiB, m.Type = cmp.Or(number("VolumeSize"), number("Size"), m.SizeGiB), cmp.Or(text("VolumeType"), m.Type)
	if m.SizeGiB != 0 {
		m.Type = cmp.Or(m.Type, "gp2")
	}
	m.IOPS, m.Throughput = cmp.Or(number("Iops"), m.IOPS), cmp.Or(number("Throughput"), m.Throughput)
	settings, err := s.cfg.Compute.Settings(ctx, c.Account())
	m.Encrypted = m.Encrypted || settings.Encrypt || strings.EqualFold(text("Encrypted"), "true")
	return m, err
}

// snapshotFacts sets the condition keys of a snapshot that exists, or that the request makes.
func (s *Server) snapshotFacts(ctx context.Context, c *Call, id string, set func(string, ...string)) error {
	if volume := c.form.Get("VolumeId"); id == "*" && volume != "" {
		set("parentvolume", s.arnOf(c.Account(), "volume", volume))
	}
	set("snapshotlockduration", c.form.Get("LockDuration"))
	set("snapshotcooloffperiod", c.form.Get("CoolOffPeriod"))
	for _, verb := range []string{"Add", "Remove"} {
		for key, old := range map[string]string{"UserId": "UserId.*", "Group": "UserGroup.*"} {
			values := c.form.Values("CreateVolumePermission." + verb + ".*." + key)
			if strings.EqualFold(c.form.Get("OperationType"), verb) {
				values = append(values, c.form.Values(old)...)
			}
			set(strings.ToLower(verb+"/"+key), values...)
		}
	}
	p, err := s.cfg.Snapshots.Snapshot(ctx, c.Account(), id)
	if err != nil {
		return unlessAbsent(err)
	}
	set("snapshotid", p.ID)
	set("snapshottime", time.UnixMilli(p.Started).UTC().Format(time.RFC3339))
	set("owner", p.Account)
	set("volumesize", strconv.Itoa(p.SizeGiB))
	set("encrypted", strconv.FormatBool(p.Key.Encrypted()))
	set("parentvolume", s.arnOf(p.Account, "volume", cmp.Or(p.Volume, noVolume)))
	return nil
}

// snapshotVolumes adds the volumes of the instance that CreateSnapshots names.
func (s *Server) snapshotVolumes(ctx context.Context, c *Call, add func(kind, id string)) error {
	i, err := s.cfg.Compute.Instance(ctx, c.Account(), cmp.Or(c.form.Values("InstanceSpecification.InstanceId")...))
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
