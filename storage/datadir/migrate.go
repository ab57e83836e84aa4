package datadir

import "fmt"

// layout describes the schemas that a release supports.
type layout struct {
	schema int // the schema that it writes
	steps  []step
}

// step migrates a directory from schema from to from+1. It must be possible to repeat it after a crash: the new schema
// number is written only after the step.
type step struct {
	from int
	what string
	run  func(dir string) error
}

// current returns the layout of this version. To change the directory's layout, or to make older releases refuse what
// it contains, increase schema and add a step.
func current() layout {
	// No step converts anything yet. Each only locks out older releases, and says what the directory may now hold.
	nothing := func(string) error { return nil }
	return layout{schema: 14, steps: []step{
		{1, "may be that of a node", nothing},
		{2, "may have shared object data, holes in segments and copies on several disks", nothing},
		{3, "may have UEFI variables, nested virtualization and the tunnel keys of hosts", nothing},
		{4, "may have parameters, and rows for the members of Auto Scaling groups", nothing},
		{5, "may have MFA devices, MFA delete, accounts that are being deleted and a wrapped key", nothing},
		{6, "may have a paired region, replicas, lifecycle policies and object data in remote tiers", nothing},
		{7, "may have queues, topics, hosted zones, secrets, log groups and stacks", nothing},
		{8, "has usage, which every change must keep up to date", nothing},
		{9, "may have suspended work, YAML 1.1 templates and zones that need a delegation", nothing},
		{10, "may have volumes in Ceph, mirrors with bitmaps, and the mark of an unconfirmed copy", nothing},
		{11, "may have a backup schedule that includes tiered data", nothing},
		{12, "may have current delete markers in rows of their own", nothing},
		{13, "may have blob files in the metadata store, and device classes", nothing},
	}}
}

// migrate runs the necessary steps in order.
func (d *Dir) migrate(l layout) error {
	for d.manifest.Schema < l.schema {
		s, ok := l.from(d.manifest.Schema)
		if !ok {
			return fmt.Errorf("%s: no migration from schema %d to %d", d.path, d.manifest.Schema, l.schema)
		}
		if err := s.run(d.path); err != nil {
			return fmt.Errorf("%s: migration from schema %d (%s): %w", d.path, s.from, s.what, err)
		}
		d.manifest.Schema = s.from + 1
		if err := d.writeManifest(); err != nil {
			return err
		}
	}
	return nil
}

func (l layout) from(schema int) (step, bool) {
	for _, s := range l.steps {
		if s.from == schema {
			return s, true
		}
	}
	return step{}, false
}

// Downgrade undoes the migration from schema 4, after the metadata store was refused with kv.ErrOlderVersion.
// The release that this error names can then open the directory.
func (d *Dir) Downgrade() error {
	d.manifest.Schema = 4
	return d.writeManifest()
}
