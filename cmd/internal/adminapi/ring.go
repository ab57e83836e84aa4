package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Ring is the state of the ring, which divides object data into partitions and assigns their replicas to devices.
type Ring struct {
	Version    uint64  `json:"version"`
	Partitions int     `json:"partitions"`
	Replicas   int     `json:"replicas"` // the configured number
	Width      int     `json:"width"`    // replicas per partition that the current devices allow
	Quorum     int     `json:"quorum"`
	Balance    float64 `json:"balance"` // largest deviation of a device from its share, in percent
	// partitions whose replicas are not spread as widely as possible, in percent
	Dispersion      float64  `json:"dispersion"`
	Overload        float64  `json:"overload"`      // how much more than its weight a device may get
	PendingMoves    int      `json:"pendingMoves"`  // replicas that later steps still have to move
	PendingReplicas int64    `json:"pendingCopies"` // blobs to copy; -1 until this ring version was checked
	Devices         []Device `json:"devices"`

	Redundancy cluster.Redundancy `json:"redundancy"`
	Forecast   repair.Forecast    `json:"forecast,omitzero"` // forecast of the change that was just made
	Capacity   blobpool.Capacity  `json:"capacity"`
}

// Device is the state of one device.
type Device struct {
	ID         uint16  `json:"id"`
	Path       string  `json:"path"`
	Zone       string  `json:"zone,omitempty"`
	Weight     float64 `json:"weight"`
	Class      string  `json:"class"`  // hdd or ssd
	State      string  `json:"state"`  // active, draining, failed
	Health     string  `json:"health"` // healthy, full, suspect, broken, missing
	Partitions int     `json:"partitions"`
	Off        float64 `json:"off"` // deviation from its share, in percent
	Blobs      int64   `json:"blobs"`
	Bytes      int64   `json:"bytes"` // size of the live blobs
	DiskBytes  int64   `json:"diskBytes"`
	Removable  bool    `json:"removable"`         // it is draining and empty, or failed
	Warning    string  `json:"warning,omitempty"` // about a device that was just added

	Forecast repair.Forecast `json:"forecast,omitzero"` // forecast of the change that was just made

	blobpool.Space
	Verified time.Time `json:"verified,omitzero"` // end of its last complete scrub
}

// NewDevice describes a device to add, in the data directory Path.
type NewDevice struct {
	Path   string  `json:"path"`
	Zone   string  `json:"zone,omitempty"`
	Weight float64 `json:"weight,omitempty"` // 0 means the size of the file system
}

// Change is a ring change.
type Change struct {
	// add, drain, fail, activate, weight, class, remove, code, replicas, pause or resume; "" plans the pending steps
	Verb   string     `json:"verb"`
	ID     uint16     `json:"id,omitempty"`
	Weight float64    `json:"weight,omitempty"` // for the verb weight
	Class  string     `json:"class,omitempty"`  // for the verb class: hdd or ssd
	Code   string     `json:"code,omitempty"`   // for the verb code: auto, off, or DATA+PARITY
	Device *NewDevice `json:"device,omitempty"`

	Replicas int `json:"replicas,omitempty"` // for the verb replicas, which can only be planned
}

// Plan is the effect that a change would have.
type Plan struct {
	Moves      int     `json:"moves"`   // replicas that the first step moves
	Pending    int     `json:"pending"` // replicas that later steps move
	Flows      []Flow  `json:"flows"`
	Balance    float64 `json:"balance"` // after the first step
	Dispersion float64 `json:"dispersion"`
	Fragments  int     `json:"fragments"`          // erasure-coded fragments that the first step moves
	Converts   string  `json:"converts,omitempty"` // see cluster.Conversion

	Forecast repair.Forecast `json:"forecast"`
}

// Flow is the number of replicas that move from one device to another. Device 0 means none.
type Flow struct {
	From     uint16 `json:"from"`
	To       uint16 `json:"to"`
	Replicas int    `json:"replicas"`
}

func (h *handler) ring(r *http.Request) (any, error) { return h.describeRing(r.Context()), nil }

func (h *handler) describeRing(ctx context.Context) Ring {
	rg := h.Devices.Manager.Ring()
	rep := rg.Report()
	r := Ring{
		Version: rg.Version(), Partitions: rg.Partitions(), Replicas: rg.Replicas(), Width: rg.Width(),
		Quorum: rg.Quorum(), Balance: rep.Balance, Dispersion: rep.Dispersion, Overload: rg.Overload(),
		PendingMoves: rep.Misplaced,
	}
	r.Redundancy, r.PendingReplicas = h.Cluster.Redundancy(ctx, rg)
	reports := make(map[blobref.DeviceID]ring.DeviceReport, len(rep.Devices))
	for _, d := range rep.Devices {
		reports[d.Device.ID] = d
	}
	usage := h.Devices.Manager.Pool().Usage()
	r.Capacity = blobpool.CapacityOf(rg, usage)
	for _, u := range usage {
		if _, inRing := rg.Device(u.Device.ID); inRing {
			r.Devices = append(r.Devices, device(u, reports[u.Device.ID]))
		}
	}
	return r
}

// device builds a Device from the blob pool's usage figures and the ring's report.
func device(u blobpool.DeviceUsage, rep ring.DeviceReport) Device {
	d := Device{
		ID: uint16(u.Device.ID), Path: u.Device.Hint, Zone: u.Device.Zone, Weight: u.Device.Weight,
		State: u.Device.State.String(), Health: u.Health.String(), Partitions: rep.Replicas, Off: rep.Off,
		Blobs: u.Blob.Blobs, Bytes: u.Blob.Live, DiskBytes: u.Blob.Disk, Space: u.Space(),
		Verified: u.Blob.Verified.UTC().Truncate(time.Second), Class: u.Device.Class.String(),
	}
	if !u.Attached {
		d.Health = missing
	}
	empty := u.Attached && rep.Replicas == 0 && u.Blob.Blobs == 0 && u.Writing == 0
	d.Removable = u.Device.State == ring.Failed || empty && (u.Device.State == ring.Draining || u.Device.Weight == 0)
	return d
}

// missing is the health of a device that could not be opened.
const missing = "missing"

// deviceByID returns one of the devices of the ring.
func (h *handler) deviceByID(ctx context.Context, id blobref.DeviceID) (Device, error) {
	for _, d := range h.describeRing(ctx).Devices {
		if d.ID == uint16(id) {
			return d, nil
		}
	}
	return Device{}, errs.New(errs.NotFound, "", "there is no device %d", id)
}

func (h *handler) addDevice(r *http.Request) (any, error) {
	var n NewDevice
	if err := readJSON(r, &n); err != nil {
		return nil, err
	}
	// RequireStore fails on a compute-only node. Its argument completes the error message.
	if err := h.Node.RequireStore("have a device"); err != nil {
		return nil, err
	}
	id, forecast, err := h.Devices.Add(r.Context(), n.Path, n.Zone, n.Weight)
	if err != nil {
		return nil, cluster.RingError(err)
	}
	d, err := h.deviceByID(r.Context(), id)
	d.Warning, d.Forecast = h.Devices.NewDiskWarning(n.Path), forecast
	return d, err
}

// Replacement identifies a lost disk by its device or, if ID is 0, by its path. With both, Path is that of the new
// disk.
type Replacement struct {
	ID   uint16 `json:"id,omitempty"`
	Path string `json:"path,omitempty"`
}

// ReplaceDevice replaces a lost disk with an empty one. The result has no ID if the disk holds only the metadata store.
func (c *Client) ReplaceDevice(ctx context.Context, r Replacement) (d Device, err error) {
	return d, c.call(ctx, http.MethodPost, "ring/replace", r, &d)
}

func (h *handler) replaceDevice(r *http.Request) (_ any, err error) {
	var in Replacement
	if err := cmp.Or(readJSON(r, &in), h.Node.RequireStore("have a device")); err != nil {
		return nil, err
	}
	id := blobref.DeviceID(in.ID)
	if id == 0 {
		id, err = h.Devices.ReplaceAt(r.Context(), in.Path)
	} else {
		err = h.Devices.Replace(r.Context(), id, in.Path)
	}
	// Without an error, ID 0 means that the disk holds only the metadata store.
	if err != nil || id == 0 {
		return Device{Path: in.Path}, cluster.RingError(err)
	}
	d, err := h.deviceByID(r.Context(), id)
	d.Warning = h.Devices.NewDiskWarning(d.Path)
	return d, err
}

// deviceOf returns the number of the device in the path of a request.
func deviceOf(r *http.Request) (uint16, error) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 16)
	if err != nil || id == 0 {
		return 0, errs.New(errs.Invalid, "", "%q is not a device ID", errs.Clip(r.PathValue("id")))
	}
	return uint16(id), nil
}

func (h *handler) removeDevice(r *http.Request) (any, error) {
	id, err := deviceOf(r)
	if err != nil {
		return nil, err
	}
	return h.applyChange(r.Context(), Change{Verb: "remove", ID: id})
}

func (h *handler) changeDevice(r *http.Request) (any, error) {
	id, err := deviceOf(r)
	if err != nil {
		return nil, err
	}
	c := Change{Verb: r.PathValue("verb"), ID: id}
	switch c.Verb {
	case "weight", "class":
		var body Change
		if err := readJSON(r, &body); err != nil {
			return nil, err
		}
		c.Weight, c.Class = body.Weight, body.Class
	case "drain", "fail", "activate":
	default:
		return nil, errs.New(errs.NotFound, "",
			"the device action must be drain, fail, activate, weight or class, not %q", errs.Clip(c.Verb))
	}
	return h.applyChange(r.Context(), c)
}

// applyChange performs any change of a device except add.
func (h *handler) applyChange(ctx context.Context, c Change) (Device, error) {
	id := blobref.DeviceID(c.ID)
	was, err := h.deviceByID(ctx, id)
	if err != nil {
		return was, err
	}
	if c.Verb == "remove" {
		was.Forecast, err = h.Devices.Remove(ctx, id)
		return was, cluster.RingError(err)
	}
	if c.Verb == "activate" && (was.Health == missing || was.Health == blobpool.Broken.String()) {
		// The disk was repaired or mounted again.
		if err := h.Devices.Manager.Reopen(ctx, id); err != nil {
			return was, cluster.RingError(err)
		}
	}
	var p repair.Proposal
	if c.Verb == "fail" { // failing a device is never refused, and does not wait for any disk
		_, err = h.Devices.Manager.Change(ctx, change(c, ring.Device{}))
	} else {
		p, err = h.Devices.Manager.Request(ctx, change(c, ring.Device{}))
	}
	if err != nil {
		return was, cluster.RingError(err)
	}
	d, err := h.deviceByID(ctx, id)
	d.Forecast = p.Forecast
	return d, err
}

func (h *handler) setCode(r *http.Request) (any, error) {
	var c Change
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	c.Verb = "code"
	return h.changeRing(r.Context(), c)
}

// SetMovement pauses or resumes the movement of blobs. verb is "pause" or "resume".
func (c *Client) SetMovement(ctx context.Context, verb string) (r Ring, err error) {
	return r, c.call(ctx, http.MethodPut, "ring/movement", Change{Verb: verb}, &r)
}

func (h *handler) setMovement(r *http.Request) (any, error) {
	var c Change
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	if c.Verb != "pause" && c.Verb != "resume" {
		return nil, errs.New(errs.Invalid, "", "the action must be pause or resume, not %q", errs.Clip(c.Verb))
	}
	return h.changeRing(r.Context(), c)
}

func (h *handler) changeRing(ctx context.Context, c Change) (any, error) {
	p, err := h.Devices.Manager.Request(ctx, change(c, ring.Device{}))
	if err != nil {
		return nil, cluster.RingError(err)
	}
	r := h.describeRing(ctx)
	r.Forecast = p.Forecast
	return r, nil
}

func (h *handler) plan(r *http.Request) (any, error) {
	ctx := r.Context()
	var c Change
	if err := readJSON(r, &c); err != nil {
		return nil, err
	}
	var d ring.Device
	if c.Verb == "add" {
		if c.Device == nil {
			return nil, errs.New(errs.Invalid, "", "specify the device to add")
		}
		if callOf(r).account != "" { // the plan would let a remote caller probe any path on the server
			return nil, errs.New(errs.Invalid, "", "this addition cannot be planned, because "+socketOnly)
		}
		var err error
		if d, err = h.Devices.Candidate(c.Device.Path, c.Device.Zone, c.Device.Weight); err != nil {
			return nil, cluster.RingError(err)
		}
	}
	// The batch is never committed, so the ring does not change.
	proposal, err := h.Devices.Manager.Propose(ctx, new(kv.Batch), change(c, d))
	if err != nil {
		return nil, cluster.RingError(err)
	}
	next, plan, rep := proposal.Ring, proposal.Plan, proposal.Ring.Report()
	p := Plan{Moves: len(plan.Moves), Pending: plan.Pending, Balance: rep.Balance, Dispersion: rep.Dispersion}
	p.Fragments, p.Converts = len(plan.FragmentMoves), cluster.Conversion(h.Devices.Manager.Ring(), next)
	p.Forecast = proposal.Forecast
	for _, f := range plan.Flows() {
		p.Flows = append(p.Flows, Flow{From: uint16(f.From), To: uint16(f.To), Replicas: f.Replicas})
	}
	return p, nil
}

// change returns the function that applies a change to the ring. d is the new device for the verb add.
func change(c Change, d ring.Device) func(*ring.Builder) error {
	return func(b *ring.Builder) error {
		id := blobref.DeviceID(c.ID)
		switch c.Verb {
		case "":
			return nil
		case "add":
			_, err := b.Add(d)
			return err
		case "drain":
			return b.Drain(id)
		case "fail":
			return b.Fail(id)
		case "activate":
			return b.Activate(id)
		case "weight":
			return b.SetWeight(id, c.Weight)
		case "class":
			class, err := ring.ParseClass(c.Class)
			if err != nil {
				return err
			}
			return b.SetClass(id, class)
		case "remove":
			return b.Remove(id)
		case "replicas":
			return b.SetReplicas(c.Replicas)
		case "pause", "resume":
			return b.SetPaused(c.Verb == "pause")
		case "code":
			coding, err := ring.ParseCoding(c.Code)
			if err != nil {
				return err
			}
			return b.SetCoding(coding)
		}
		return errs.New(errs.Invalid, "", "%q is not a valid ring change", c.Verb)
	}
}
