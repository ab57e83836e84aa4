package instance

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// Hosting reads the records of instances, and accepts the reports of their host. *hosting.Service implements it.
type Hosting interface {
	Assigned(ctx context.Context, host, id string) (*records.Instance, error)
	Delay(ctx context.Context, account, id string, boot uint32, text string) error
	FailMove(ctx context.Context, seen *records.Instance, why string) error
	FinishMove(ctx context.Context, seen *records.Instance) error
	InstanceAccount(ctx context.Context, host, id string) (string, error)
	InstanceOn(ctx context.Context, host, id string) (*records.Instance, error)
	HostBooted(ctx context.Context, id, bootID string) error
	Incoming(ctx context.Context, host, id string) (*records.Instance, error)
	InstancesOn(ctx context.Context, host string) ([]*records.Instance, error)
	OutlivesInstance(ctx context.Context, d *records.Volume) (bool, error)
	Report(ctx context.Context, account, id string, observation records.Observation) error
	ReportAttachment(ctx context.Context, account, instance string, seen records.Disk, has bool) error
	ReportInterface(ctx context.Context, seen *records.Instance, change records.InterfaceChange, has bool) error
	ReportVariables(ctx context.Context, seen *records.Instance, variables []byte) error
	RetryMove(ctx context.Context, seen *records.Instance) error
	VisibleTerminated(ctx context.Context, host string) (map[string]bool, error)
	Volume(ctx context.Context, account, id string) (*records.Volume, error)
	VolumeWithWork(ctx context.Context, host, id string) (d *records.Volume, err error)
}
