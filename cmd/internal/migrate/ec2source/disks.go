package ec2source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
)

const verified = "disks verified by checksum"

// marker is the description of the temporary snapshots in the source. Old sources cannot tag a snapshot as they
// create it.
func (m *migration) marker() string {
	return "Temporary, for aureole migrate into the account " + m.to.account
}

// removeLeftovers removes the temporary and the unfinished resources of this run and of earlier runs.
func (m *migration) removeLeftovers(ctx context.Context) {
	if m.run.DryRun {
		return
	}
	for _, step := range []struct {
		kind
		action string
	}{{machineImage, "DeregisterImage"}, {volume, "DeleteVolume"}, {snapshot, "DeleteSnapshot"}} {
		for original, copies := range m.copies(ctx, step.kind) {
			for _, n := range copies {
				// A resource that never became ready cannot have been used. An attached placeholder is left to its
				// instance.
				if state := n.Text(step.state); state == "pending" || state == "failed" ||
					state == "error" && step.kind == snapshot || original == temporary && state != "in-use" {
					id := n.Text(step.id)
					m.check("removal of a leftover", id, m.do(ctx, step.action, params{capitalize(step.id): id}))
				}
			}
		}
	}
	m.check("removal of a leftover", m.stagingBucket(), m.removeStaging(ctx))
}

// withDisk calls use with the content of a volume or a snapshot: from a file, from the snapshot itself, or from a
// temporary snapshot. A dry run does not call use.
func (m *migration) withDisk(ctx context.Context, k kind, id string, sizeGiB int64, use func(disk) error) error {
	open := func(content disk, err error) error {
		if err != nil || m.run.DryRun {
			return err
		}
		return use(content)
	}
	if f, err := m.openFile(id + ".raw"); err == nil {
		defer f.Close()
		return open(m.fileDisk(ctx, f, sizeGiB))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	action, p := "CreateSnapshot", params{"VolumeId": id}
	if k == snapshot {
		// Aureole exposes the disk of an imported image only through a copy.
		content, err := m.snapshotDisk(ctx, id, sizeGiB)
		if queryclient.Code(err) != "ValidationException" {
			return open(content, err)
		}
		action, p = "CopySnapshot", params{"SourceSnapshotId": id, "SourceRegion": m.EC2.Region}
	}
	if !m.AllowSnapshots {
		return errors.New("its content needs --allow-snapshots, or ID.raw in the directory of --files")
	}
	if m.run.DryRun {
		return nil
	}
	// An interruption must not lose the id of the snapshot, nor prevent its removal.
	made, err := m.from.ec2.Call(context.WithoutCancel(ctx), action, merge(p, params{"Description": m.marker()}))
	if err != nil {
		return err
	}
	defer m.removeSourceSnapshot(ctx, made.Text("snapshotId"))
	if _, err := snapshot.get(ctx, m.from, made.Text("snapshotId")); err != nil {
		return err
	}
	return open(m.snapshotDisk(ctx, made.Text("snapshotId"), sizeGiB))
}

func (m *migration) removeSourceSnapshot(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	_, err := m.from.ec2.Call(ctx, "DeleteSnapshot", params{"SnapshotId": id})
	m.check("removal of a temporary snapshot from the source", id, err)
}

func (m *migration) snapshots(ctx context.Context) {
	var all []*node
	for _, old := range m.originals(ctx, snapshot) {
		id := old.Text("snapshotId")
		switch {
		case old.Text("description") != m.marker():
			all = append(all, old)
		case m.AllowSnapshots && !m.run.DryRun:
			m.removeSourceSnapshot(ctx, id)
		default:
			m.run.Note(snapshot.noun, id, "an interrupted run has left it; a run with --allow-snapshots removes it")
		}
	}
	m.copyAll(ctx, snapshot, all, func(old, have *node) (_ *node, err error) {
		id, size := old.Text("snapshotId"), old.Int("volumeSize")
		if state := old.Text("status"); state != "completed" {
			return nil, fmt.Errorf("its state is %s", state)
		}
		if have == nil {
			err = m.withDisk(ctx, snapshot, id, size, func(content disk) error {
				made, _, err := m.writeSnapshot(ctx, id, old, size, content)
				if err == nil {
					have, err = snapshot.get(ctx, m.to, made)
				}
				return err
			})
		}
		if have != nil {
			m.run.Count(verified, 1)
		}
		if err == nil {
			m.reportSharing(ctx, snapshot, id, "createVolumePermission")
		}
		return have, err
	})
}

// reportSharing records that the copy of a shared snapshot or image is private.
func (m *migration) reportSharing(ctx context.Context, k kind, id, attribute string) {
	shared, err := m.from.ec2.Call(ctx, "Describe"+capitalize(k.tagType)+"Attribute",
		params{capitalize(k.id): id, "Attribute": attribute})
	m.check("attribute", id+" "+attribute, unlessUnsupported(err))
	if len(shared.List(attribute)) > 0 {
		m.run.Note(k.noun, id, "it was shared with other accounts; its copy is private")
	}
}

func (m *migration) volumes(ctx context.Context) {
	copies := m.copies(ctx, volume)
	m.copyAll(ctx, volume, m.originals(ctx, volume), func(old, _ *node) (have *node, err error) {
		id := old.Text("volumeId")
		for _, user := range texts(old.List("attachmentSet"), "instanceId") {
			// Hours may have passed since the instances were listed.
			if i, err := instance.get(ctx, m.from, user); i.Text(instanceState) != "stopped" {
				return nil, cmp.Or(err, fmt.Errorf("it is in use; stop %s, and run the migration again", user))
			}
		}
		err = m.withDisk(ctx, volume, id, old.Int("size"), func(content disk) (err error) {
			if have, err = m.copyVolume(ctx, old, copies[id], content); err != nil {
				return err
			}
			m.run.Count(verified, 1)
			if slices.ContainsFunc(copies[id],
				func(n *node) bool { return n.Text(volume.id) != have.Text(volume.id) }) {
				m.run.Note(volume.noun, id,
					"it had changed; its copy is "+have.Text(volume.id)+", and earlier copies stay")
			}
			return nil
		})
		if m.run.DryRun {
			have = cmp.Or(copies[id]...)
		}
		return have, err
	})
}

// copyVolume returns the earlier copy that was made of the same content, or else a new copy.
func (m *migration) copyVolume(ctx context.Context, old *node, earlier []*node, content disk) (*node, error) {
	if len(earlier) > 0 {
		digest, err := content.read(nil)
		if err != nil {
			return nil, err
		}
		for _, n := range earlier {
			if tag(n, digestTag) == digest && n.Int("size") >= old.Int("size") && n.Text("status") != "error" {
				return volume.get(ctx, m.to, n.Text("volumeId"))
			}
		}
	}
	from, digest, err := m.writeSnapshot(ctx, temporary, old, old.Int("size"), content)
	if err != nil {
		return nil, err
	}
	have, err := m.ensure(ctx, volume, old.Text("volumeId"), nil, "CreateVolume", performance("", old), params{
		"SnapshotId": from, "AvailabilityZone": m.ids[old.Text("availabilityZone")],
		"MultiAttachEnabled":           old.Text("multiAttachEnabled"),
		"TagSpecification.1.Tag.3.Key": digestTag, "TagSpecification.1.Tag.3.Value": digest,
	})
	return have, errors.Join(err, m.do(ctx, "DeleteSnapshot", params{"SnapshotId": from}))
}

// performance returns the type of a volume or a mapping, with the metrics that a request may name for that type.
func performance(prefix string, n *node) params {
	p := params{prefix + "VolumeType": n.Text("volumeType")}
	if slices.Contains([]string{"gp3", "io1", "io2"}, n.Text("volumeType")) {
		p[prefix+"Iops"], p[prefix+"Throughput"] = n.Text("iops"), n.Text("throughput")
	}
	return p
}
