package hostapi

import (
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The RPC endpoints. Each request names its Kind and sets only the fields that this kind needs. The host is identified
// as the caller.

func reportCall() peer.Endpoint[Report, Outcome] {
	return peer.Endpoint[Report, Outcome]{Method: 25, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "report", MaxRequest: 128 << 10, Rate: 300, Parallel: 16}}
}

func readCall() peer.Endpoint[Transfer, Outcome] {
	return peer.Endpoint[Transfer, Outcome]{Method: 26, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "read content", MaxRequest: 4 << 10, Rate: 5000, Parallel: 8}}
}

func uploadCall() peer.Endpoint[Transfer, Outcome] {
	return peer.Endpoint[Transfer, Outcome]{Method: 28, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "upload", MaxRequest: blocksPerCall*chunk.Size + 64<<10, Rate: 2000, Parallel: 4}}
}

const (
	blocksPerCall   = 16      // nonzero blocks per upload call
	indexesPerCall  = 1024    // block indexes per upload call, including all-zero blocks
	chunkSize       = 4 << 20 // bytes of a file in one response
	statusesPerCall = 100
	maxText         = 4 << 10 // bytes of a message that a host reports
)

// Report is a host's report about the resource identified by Account and ID.
type Report struct {
	Kind        string
	Account, ID string   `json:",omitempty"`
	Revision    kv.Index `json:",omitempty"` // revision of the resource's row

	// The resource as it was when the host began the work that it reports.
	Instance seenInstance `json:",omitzero"`
	Volume   seenVolume   `json:",omitzero"`

	Text   string `json:",omitempty"`
	Flag   bool   `json:",omitempty"`
	Number int64  `json:",omitempty"`
	Bottom uint32 `json:",omitempty"` // the volume's lowest layer, for VolumeFilled

	Observation records.Observation     `json:",omitzero"`
	Disk        records.Disk            `json:",omitzero"`
	Interface   records.InterfaceChange `json:",omitzero"`
	Layers      map[string]uint32       `json:",omitempty"` // keyed by volume
	Statuses    []hosting.StatusReport  `json:",omitempty"`
	Host        *records.Host           `json:",omitempty"`
	peer.Payload
}

// seenInstance holds the fields by which package hosting finds that a report on an instance is out of date.
type seenInstance struct {
	Boot, MoveNumber uint32
	State            records.State
	MoveTo           string
	Volumes          []string
}

func instanceReport(kind string, i *records.Instance) *Report {
	seen := seenInstance{Boot: i.Boot, MoveNumber: i.MoveNumber, State: i.State, MoveTo: i.MoveTo}
	for _, d := range i.Disks {
		seen.Volumes = append(seen.Volumes, d.Volume)
	}
	return &Report{Kind: kind, Account: i.Account, ID: i.ID, Instance: seen}
}

func (r *Report) instanceOn(host string) *records.Instance {
	seen := r.Instance
	i := &records.Instance{
		ID: r.ID, Account: r.Account, Host: host, Boot: seen.Boot, MoveNumber: seen.MoveNumber, State: seen.State,
		MoveTo: seen.MoveTo,
	}
	for _, id := range seen.Volumes {
		i.Disks = append(i.Disks, records.Disk{Volume: id})
	}
	return i
}

// seenVolume holds the fields that reveal whether a report on a volume is out of date.
type seenVolume struct {
	PlacementEpoch, Layer uint32
	Modification          records.Modification
	Change                records.BackendChange `json:",omitzero"`
	StaleMarks, Scrubs    uint32
	Filling, Diverged     bool
}

func volumeReport(kind string, d *records.Volume) *Report {
	return &Report{Kind: kind, Account: d.Account, ID: d.ID, Volume: seenVolume{
		PlacementEpoch: d.PlacementEpoch, Layer: d.Layer, Filling: d.Filling, Diverged: d.Diverged,
		StaleMarks: d.StaleMarks, Scrubs: d.ScrubsRequested,
		Modification: records.Modification{Number: d.Modification.Number},
	}}
}

func (r *Report) volumeOn(host string) *records.Volume {
	d, seen := &records.Volume{ID: r.ID, Account: r.Account, Host: host}, r.Volume
	d.PlacementEpoch, d.Layer, d.Filling = seen.PlacementEpoch, seen.Layer, seen.Filling
	d.Change = seen.Change
	d.Modification, d.Diverged = seen.Modification, seen.Diverged
	d.StaleMarks, d.ScrubsRequested = seen.StaleMarks, seen.Scrubs
	return d
}

// Transfer is a step of reading a file or a snapshot, or of uploading a snapshot.
type Transfer struct {
	Kind   string
	ID     string // ID of the snapshot, or the key of the file
	Number int64  `json:",omitempty"`
	Text   string `json:",omitempty"`
	// The indexes of blocks. The payload has the data of Blocks.
	Blocks, Zeros []int64 `json:",omitempty"`
	peer.Payload
}

// Outcome is the response to all calls.
type Outcome struct {
	Failure *failure `json:",omitempty"`
	Index   kv.Index `json:",omitempty"` // index of the report's commit

	Flag   bool            `json:",omitempty"`
	Number int64           `json:",omitempty"`
	Blocks []int64         `json:",omitempty"`
	Hash   chunk.Hash      `json:",omitzero"`
	Host   *records.Host   `json:",omitempty"`
	Grant  *cephpool.Grant `json:",omitempty"`
	peer.Payload
}

// errNotOwn means that a resource is not, or no longer, the host's.
var errNotOwn = errs.New(errs.Conflict, "", "A compute-only node may not use resources that are not assigned to it.")

// sentinels returns the errors that keep their identity in a response.
func sentinels() []error {
	return []error{
		errNotOwn, cluster.ErrOutdated, snapshot.ErrEnded, chunk.ErrDamaged, chunk.ErrSealed, chunk.ErrNoMap,
	}
}

// failure is an error in a response.
type failure struct {
	Kind     errs.Kind
	Reason   errs.Reason
	Message  string
	Cause    string
	Sentinel int // the index in sentinels, or -1
}

// outcome converts a handler's result to a response. An error fails the RPC only if another node might succeed. Other
// errors are returned in Outcome.Failure.
func outcome(out Outcome, err error) (Outcome, error) {
	if err == nil {
		return out, nil
	}
	f := &failure{Kind: errs.KindOf(err), Reason: errs.ReasonOf(err), Cause: err.Error()}
	f.Sentinel = slices.IndexFunc(sentinels(), func(s error) bool { return errors.Is(err, s) })
	if e, ok := errors.AsType[*errs.E](err); ok {
		f.Message = e.Msg
	}
	if errors.Is(err, kv.ErrUnavailable) || errors.Is(err, kv.ErrClosed) || errors.Is(err, kv.ErrFailed) ||
		errors.Is(err, kv.ErrNoSpace) || f.Kind == errs.Canceled {
		return Outcome{}, err
	}
	return Outcome{Failure: f, Index: out.Index}, nil
}

// result is the inverse of outcome: it converts Outcome.Failure back to an error.
func result(out Outcome, err error) (Outcome, error) {
	f := out.Failure
	if err != nil || f == nil {
		return out, errs.Wrap("hostapi", errs.Unavailable, err)
	}
	cause := errors.New(f.Cause)
	if all := sentinels(); f.Sentinel >= 0 && f.Sentinel < len(all) {
		cause = fmt.Errorf("%w (%s)", all[f.Sentinel], f.Cause)
	}
	return out, &errs.E{Op: "hostapi", Kind: f.Kind, Reason: f.Reason, Msg: f.Message, Err: cause}
}
