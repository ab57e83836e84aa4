// Package adminapi is the server's interface for operators. Over TCP it serves health, metrics and profiles. Over a UNIX
// socket it also serves the admin API, which the commands of the program use to control the server.
//
//	GET    /healthz                            the process answers
//	GET    /readyz                             requests can be served, with what is limited; otherwise 503 and the reasons
//	GET    /metrics                            Prometheus
//	       /debug/pprof/                       profiles, if enabled
//
// and only over the socket:
//
//	GET    /admin/v1/ring                      placement and devices
//	POST   /admin/v1/ring/devices              add a device
//	POST   /admin/v1/ring/devices/{id}/{verb}  drain, fail or activate a device, or change its weight
//	DELETE /admin/v1/ring/devices/{id}         remove a device
//	POST   /admin/v1/ring/plan                 what a change would move
//	GET    /admin/v1/accounts                  list accounts and their roots
//	POST   /admin/v1/accounts                  create an account, its root and an access key
//	DELETE /admin/v1/accounts/{id}/root        delete the root of an account
//	PUT    /admin/v1/accounts/{id}/closed      close an account (true) or open it again
//	PUT    /admin/v1/accounts/{id}/mirror      mirror the new volumes of an account (true) or not
//	GET    /admin/v1/keys                      list keys of the key service
//	POST   /admin/v1/keys                      create a key
//	POST   /admin/v1/keys/{verb}               rotate, disable or enable a key
//	POST   /admin/v1/iam/{account}             IAM's protocol, as the root of the account
//	GET    /admin/v1/denials/{id}              why a request was denied
//	POST   /admin/v1/authorization-messages    decode an authorization failure message of EC2
//	GET    /admin/v1/quotas                    list quotas, or show that of ?bucket= or ?account=
//	PUT    /admin/v1/quotas                    set a quota
//	POST   /admin/v1/images                    make a machine image from an upload or from an object
//	PUT    /admin/v1/images/{id}/warm          warm an image for an instance type, and wait for that
//	GET    /admin/v1/targets                   list targets of notifications and replicas
//	PUT    /admin/v1/targets/{name}            add or replace a target
//	DELETE /admin/v1/targets/{name}            delete a target
//	POST   /admin/v1/snapshots                 take a snapshot that lasts as long as the connection
//	POST   /admin/v1/tasks/{name}              run scrub, compact, gc or lifecycle now
//
// Nothing can be changed over TCP, and the server is protected from DNS rebinding, by which a web page could read the
// responses. The size of bodies is limited. Every error is a JSON document with a message for the operator. Client calls
// this API.
//
// Only the operator may have access to the socket, because every client that connects may do everything.
//
// The package only translates requests; Backend performs them.
package adminapi

import (
	"context"
	"io"
)

// Backend performs the operations on the server. If an error is an *errs.E, its kind determines the HTTP status.
type Backend interface {
	// Starting reports whether the server is still starting. Until it returns false, only NotReady may be called.
	Starting() bool
	// NotReady returns the reasons why requests cannot be served, or nil if they can.
	NotReady() []string
	// Limits returns messages about what does not work although requests can be served.
	Limits() []string

	Ring(ctx context.Context) (Ring, error)
	Plan(ctx context.Context, c Change) (Plan, error)
	AddDevice(ctx context.Context, d NewDevice) (Device, error)
	ChangeDevice(ctx context.Context, c Change) (Device, error) // all verbs except add

	Identities

	// DecodeMessage decodes an authorization failure message and returns its content as JSON.
	DecodeMessage(ctx context.Context, message string) ([]byte, error)

	// WarmImage enables fast launch and waits until the image is warm.
	WarmImage(ctx context.Context, id, instanceType string) error
	// AddImage makes an image. next returns the uploaded parts one after the other, then io.EOF.
	AddImage(ctx context.Context, n NewImage, next func() (name string, body io.Reader, err error)) (Image, error)

	RunTask(ctx context.Context, name string) (TaskResult, error)

	KeyBackend
	AccountBackend
	QuotaBackend
	ClusterBackend
	TargetBackend
	SnapshotBackend
}

// Ring is the state of the ring.
type Ring struct {
	Version      uint64   `json:"version"`
	Partitions   int      `json:"partitions"`
	Replicas     int      `json:"replicas"` // the configured number
	Width        int      `json:"width"`    // replicas per partition that the present devices allow
	Quorum       int      `json:"quorum"`
	Balance      float64  `json:"balance"`       // largest deviation of a device from its share, in percent
	Dispersion   float64  `json:"dispersion"`    // partitions whose replicas are not spread as widely as possible, in percent
	Overload     float64  `json:"overload"`      // how much more than its weight a device may get
	PendingMoves int      `json:"pendingMoves"`  // replicas that further steps are still to move
	PendingCopy  int64    `json:"pendingCopies"` // blobs to copy; -1 until this version of the ring was checked
	Devices      []Device `json:"devices"`
}

// Device is the state of one device.
type Device struct {
	ID         uint16  `json:"id"`
	Path       string  `json:"path"`
	Zone       string  `json:"zone,omitempty"`
	Weight     float64 `json:"weight"`
	State      string  `json:"state"`  // active, draining, failed
	Health     string  `json:"health"` // healthy, full, suspect, broken, missing
	Partitions int     `json:"partitions"`
	Off        float64 `json:"off"` // deviation from its share, in percent
	Blobs      int64   `json:"blobs"`
	Bytes      int64   `json:"bytes"` // size of the live blobs
	DiskBytes  int64   `json:"diskBytes"`
	FreeBytes  int64   `json:"freeBytes"`
	Removable  bool    `json:"removable"`         // it is draining and empty, or failed
	Warning    string  `json:"warning,omitempty"` // about a device that was just added
}

// NewDevice describes a device to add, in the data folder Path.
type NewDevice struct {
	Path   string  `json:"path"`
	Zone   string  `json:"zone,omitempty"`
	Weight float64 `json:"weight,omitempty"` // 0 means the size of the file system
}

// Change is a change of the ring.
type Change struct {
	Verb   string     `json:"verb"` // add, drain, fail, activate, weight or remove; "" only plans the pending steps
	ID     uint16     `json:"id,omitempty"`
	Weight float64    `json:"weight,omitempty"` // for the verb weight
	Device *NewDevice `json:"device,omitempty"`
}

// Plan is the effect that a change would have.
type Plan struct {
	Moves      int     `json:"moves"`   // replicas that the first step moves
	Pending    int     `json:"pending"` // replicas that later steps move
	Flows      []Flow  `json:"flows"`
	Balance    float64 `json:"balance"` // after the first step
	Dispersion float64 `json:"dispersion"`
}

// Flow is the number of replicas that move from one device to another. Device 0 means none.
type Flow struct {
	From     uint16 `json:"from"`
	To       uint16 `json:"to"`
	Replicas int    `json:"replicas"`
}

// NewImage describes a machine image to make.
type NewImage struct {
	Name         string `json:"name"`
	Description  string `json:"description,omitempty"`
	Architecture string `json:"architecture,omitempty"`
	BootMode     string `json:"bootMode,omitempty"`
	Cmdline      string `json:"cmdline,omitempty"` // command line for an uploaded kernel
	Public       bool   `json:"public,omitempty"`
	Alias        string `json:"alias,omitempty"`    // owner alias, such as amazon
	Location     string `json:"location,omitempty"` // BUCKET/KEY, if nothing is uploaded
	Existing     bool   `json:"existing,omitempty"` // return an existing image of that name instead of an error
}

// Image is a machine image.
type Image struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	State   string `json:"state"`
	SizeGiB int    `json:"sizeGiB"`
}

// TaskResult is the result of a task, or says that it was started.
type TaskResult struct {
	Task    string           `json:"task"`
	Seconds float64          `json:"seconds"`
	Counts  map[string]int64 `json:"counts,omitempty"`
}

// failure is the body of all error responses.
type failure struct {
	Error string `json:"error"`
}
