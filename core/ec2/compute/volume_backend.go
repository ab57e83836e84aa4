package compute

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MirrorTag is the tag that says whether a volume is mirrored: true or false.
const MirrorTag = "aureole:mirror"

// VolumeTypes returns the operator's mapping of volume types to backends.
func (s *Service) VolumeTypes(ctx context.Context) (records.VolumeTypes, error) {
	all, _, err := records.GetVolumeTypes(s.store.Latest(ctx))
	return all, controlstore.Failed("compute.VolumeTypes", err)
}

// MapVolumeType chooses the backend for new volumes of a type, which may be records.OtherTypes. That name as the
// backend removes the type's entry. No existing volume moves.
func (s *Service) MapVolumeType(ctx context.Context, volumeType, backend string) error {
	if _, ok := typeOfVolume(volumeType); !ok && volumeType != records.OtherTypes {
		return errs.New(errs.Invalid, "", "%q is not a volume type; use gp2, gp3, io1, io2, st1, sc1, standard or %s",
			errs.Clip(volumeType), records.OtherTypes)
	}
	return s.store.Update(ctx, "compute.MapVolumeType", func(v kv.View, b *kv.Batch) error {
		all, rev, err := records.GetVolumeTypes(v)
		if err != nil {
			return err
		}
		all.Backends[volumeType] = backend
		if backend == records.OtherTypes && volumeType != records.OtherTypes {
			delete(all.Backends, volumeType)
		} else if _, err := requireBackend(v, b, backend); err != nil {
			return err
		}
		b.IfRevision([]byte(records.VolumeTypesRow), rev)
		b.Put([]byte(records.VolumeTypesRow), records.Schema.Encode(&all))
		return nil
	})
}

// requireBackend makes a commit depend on the existence of a backend. It returns the Ceph pool, if the backend is one.
func requireBackend(v kv.View, b *kv.Batch, backend string) (*records.CephPool, error) {
	if backend != "" && records.PoolOfBackend(backend) == "" {
		return nil, nil
	}
	row := records.CephPools.Key("", backend)
	value, err := v.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, errs.New(errs.Invalid, "", "%q is not a backend; use auto, local, mirror or a registered Ceph pool",
			errs.Clip(backend))
	} else if err != nil {
		return nil, err
	}
	b.IfRevision(row, value.Revision)
	return records.CephPools.Get(v, "", backend)
}

// checkCapacity fails if a backend cannot take another volume now.
func checkCapacity(tx *records.Tx, backend string) error {
	pool, err := requireBackend(tx.View, tx.Batch, backend)
	if pool == nil {
		return err
	}
	return pool.CheckCapacity()
}

// chooseBackend sets the backend of a new volume, whose host is chosen.
func chooseBackend(tx *records.Tx, d *records.Volume, tagged tags.Set) error {
	backend, err := backendFor(tx, d, tagged)
	if err != nil {
		return err
	}
	d.SetBackend(backend)
	if err := checkMirrorTag(d, tagged); err != nil {
		return err
	}
	return checkCapacity(tx, backend)
}

// followType schedules the move of a modified volume to the backend of its type.
func followType(tx *records.Tx, d *records.Volume) error {
	tagged, err := tags.Of(tx.View, d.Account, d.ID)
	if err != nil {
		return err
	}
	to, err := backendFor(tx, d, tagged)
	if err != nil || to == d.Backend() {
		return err
	}
	return changeBackend(tx, d, to)
}

// changeBackend schedules the move of a volume to another backend.
func changeBackend(tx *records.Tx, d *records.Volume, to string) error {
	if d.MultiAttach { // each VM would copy only its own writes
		return records.Unsupportedf("The type %s uses other storage, to which a Multi-Attach volume cannot move. "+
			"Create another volume from a snapshot of this one.", d.Type)
	}
	if d.Diverged { // the move would keep the primary copy, which may be the corrupt one
		return errs.New(errs.Conflict, records.WrongState,
			"The volume '%s' differs from its mirror. Ask the operator to resolve that first.", d.ID).On(d.ID)
	}
	h, err := tx.Host(d.Host)
	if err != nil {
		return err
	}
	if h != nil && h.NoMirrors && to == records.BackendMirror {
		return records.Unsupportedf("The host of the volume '%s' cannot run mirrored volumes.", d.ID)
	}
	d.Change.To = to
	return checkCapacity(tx, to)
}

// checkMirrorTag rejects a MirrorTag that cannot have its effect on a volume.
func checkMirrorTag(d *records.Volume, tagged tags.Set) error {
	switch value, ok := tagged.Get(MirrorTag); {
	case ok && value != "true" && value != "false":
		return records.InvalidValuef("The tag %s must be true or false, not '%.64s'.", MirrorTag, value)
	case value == "true" && d.MultiAttach:
		return records.InvalidCombinationf("A Multi-Attach volume cannot be mirrored.")
	case value == "false" && d.Pool != "":
		return records.InvalidCombinationf("This %s volume is replicated by Ceph, so the tag %s cannot be false.",
			d.Type, MirrorTag)
	}
	return nil
}

// backendFor returns the backend that a volume should have. The first rule that applies decides.
func backendFor(tx *records.Tx, d *records.Volume, tagged tags.Set) (string, error) {
	types, _, err := records.GetVolumeTypes(tx.View)
	if err != nil {
		return "", err
	}
	settings, err := tx.Settings()
	if err != nil {
		return "", err
	}
	tag, _ := tagged.Get(MirrorTag)
	switch mapped := types.Backend(d.Type); {
	case records.PoolOfBackend(mapped) != "":
		return mapped, nil
	case d.MultiAttach, tag == "false":
		return records.BackendLocal, nil
	case tag == "true", settings.Mirror:
		return records.BackendMirror, nil
	// An existing volume loses its mirror only if its owner changes from a redundant type to a local one.
	case d.Mirrored && (mapped == records.BackendAuto || mapped == types.Backend(d.Modification.Type)):
		return records.BackendMirror, nil
	case mapped != records.BackendAuto:
		return mapped, nil
	}
	if ok, err := placement.CanFailOver(tx, d); !ok {
		return records.BackendLocal, err
	}
	return records.BackendMirror, nil
}
