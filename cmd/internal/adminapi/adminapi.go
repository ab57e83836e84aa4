// Package adminapi is the server's interface for operators. Over TCP it serves health, metrics and profiles. Over a
// UNIX socket it also serves the admin API, which the commands of the program use to control the server.
//
//	GET    /healthz                            the process responds
//	GET    /readyz                             requests can be served, with what is limited; otherwise 503 and the reasons
//	GET    /metrics                            Prometheus
//	       /debug/pprof/                       profiles, if enabled
//
// and only over the socket:
//
//	GET    /admin/v1/compute                   the hypervisor, its capacity and the instances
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
//	GET    /admin/v1/master-key                the state of the master key
//	POST   /admin/v1/master-key/versions       rotate the master key
//	GET    /admin/v1/cluster/tokens            list join tokens
//	DELETE /admin/v1/cluster/tokens/{id}       revoke a join token, or all
//	POST   /admin/v1/iam/{account}             IAM's protocol, as the root of the account
//	GET    /admin/v1/policies                  list the managed policies of AWS that the operator has added
//	PUT    /admin/v1/policies                  add or replace such a policy
//	DELETE /admin/v1/policies                  delete the policy ?arn=
//	GET    /admin/v1/denials/{id}              why a request was denied
//	POST   /admin/v1/authorization-messages    decode an authorization failure message of EC2
//	GET    /admin/v1/quotas                    list quotas (?all=true: of every account), or show ?bucket= or ?account=
//	PUT    /admin/v1/quotas                    set a quota
//	GET    /admin/v1/images                    list the machine images of the root account
//	POST   /admin/v1/images                    make a machine image from an upload or from an object
//	PUT    /admin/v1/images/{id}/warm          warm an image for an instance type, and wait for that
//	GET    /admin/v1/targets                   list targets of notifications and replicas
//	PUT    /admin/v1/targets/{name}            add or replace a target
//	DELETE /admin/v1/targets/{name}            delete a target
//	POST   /admin/v1/snapshots                 take a snapshot that lasts as long as the connection
//	POST   /admin/v1/tasks/{name}              run scrub, compact, gc or lifecycle now
//
// Nothing can be changed over TCP, and the server is protected from DNS rebinding, by which a web page could read the
// responses. The size of bodies is limited. Every error is a JSON document with a message for the operator. Client
// calls this API.
//
// Only the operator may have access to the socket, because every client that connects may do everything.
//
// Every call but GET and HEAD is recorded in the audit; a handler needs to do nothing for that.
//
// The package only translates requests; the [Services] perform them.
package adminapi

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/hosting"
	"github.com/aureole-cloud/aureole/core/compute/image"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/delivery"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
	"github.com/aureole-cloud/aureole/core/masterkey"
	"github.com/aureole-cloud/aureole/core/object"
	"github.com/aureole-cloud/aureole/core/quota"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/recovery"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Services are the parts of the server that the admin API calls. If one returns an *errs.E, the error's kind determines
// the HTTP status.
type Services struct {
	IAM     *iam.Service
	Keys    *kms.Service
	Objects *object.Service
	Targets *delivery.Targets
	Compute *compute.Service
	Images  *image.Service
	Quotas  *quota.Service

	MasterKey *masterkey.Rotator

	Records    *records.Store
	Hosting    *hosting.Service
	Hypervisor string // the setting of this node

	Node     *cluster.Node
	Cluster  *cluster.Service
	Store    *membership.Store
	Devices  *datadir.Devices
	Repairer *repair.Repairer

	// CatchUp returns once this node has applied every change that was made through other nodes.
	CatchUp func(context.Context) error
	// PerformIAM performs a request of IAM's protocol for a principal that needs no signature.
	PerformIAM func(who iam.Principal, form []byte) (status int, response []byte)
	// Audit gets an event for every call that may change something. It may be nil.
	Audit awshttp.Observer
	// Why returns why policies denied a request, as JSON.
	Why func(requestID string) ([]byte, error)
	// TakeSnapshot takes a snapshot for a backup. The snapshot exists until release is called.
	TakeSnapshot func(context.Context) (s recovery.Snapshot, release func(), err error)
}

// failure is the body of all error responses.
type failure struct {
	Error string `json:"error"`
}
