package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxListed is how many instances, and how many of their problems, Compute lists.
const maxListed = 20

// maxExamined is how many instances Compute reads.
const maxExamined = 20_000

var errEnough = errors.New("enough instances were read")

// Compute is the state of the hosts and the instances of all accounts.
type Compute struct {
	Hypervisor string `json:"hypervisor"` // hypervisor of this node: libvirt, test or off
	Simulated  bool   `json:"simulated"`  // some host simulates its instances

	// The capacity of the hosts that are up and run real guests.
	Hosts     int   `json:"hosts"`
	VCPUs     int64 `json:"vcpus"`
	UsedVCPUs int64 `json:"usedVcpus"`
	MemoryMiB int64 `json:"memoryMiB"`
	UsedMiB   int64 `json:"usedMiB"`

	States    map[string]int `json:"states"`    // number of instances, without the terminated ones
	Instances []Instance     `json:"instances"` // at most maxListed of them
	Problems  []string       `json:"problems"`  // problems of the first few affected mirrored volumes and instances
	// Examined is how many instances were examined for problems; 0 if all were.
	Examined int `json:"examined,omitempty"`

	Volumes health.Volumes `json:"volumes"`
}

// Instance is an instance that is not terminated.
type Instance struct {
	ID        string `json:"id"`
	Account   string `json:"account"`
	Type      string `json:"type"`
	State     string `json:"state"`
	PrivateIP string `json:"privateIp"`
}

func (h *handler) compute(r *http.Request) (any, error) { return h.describeCompute(r.Context()) }

// ComputeHealth returns Compute.Problems and Compute.Volumes, for the server's health report.
func (s Services) ComputeHealth(ctx context.Context) (health.Records, error) {
	// A compute-only node cannot read the instances of all accounts.
	if s.HasShare {
		return health.Records{}, nil
	}
	c, err := (&handler{Services: s}).describeCompute(ctx)
	if err != nil {
		return health.Records{}, err
	}
	return health.Records{Instances: c.Problems, Volumes: &c.Volumes}, nil
}

func (h *handler) describeCompute(ctx context.Context) (Compute, error) {
	all, err := h.Hosting.Hosts(ctx)
	if err != nil {
		return Compute{}, err
	}
	c, hosts := Compute{Hypervisor: h.Hypervisor, Simulated: h.Hypervisor == "test"}, map[string]*records.Host{}
	for _, host := range all {
		hosts[host.ID] = &host.Host
		switch {
		// This host contributes no capacity.
		case host.State != records.HostUp, host.ID == h.Node.ID() && h.Hypervisor == "off":
		case host.Hypervisor == "test":
			c.Simulated = true
		default:
			c.Hosts, c.VCPUs, c.UsedVCPUs = c.Hosts+1, c.VCPUs+host.VCPUs, c.UsedVCPUs+host.UsedVCPUs
			c.MemoryMiB, c.UsedMiB = c.MemoryMiB+host.MemoryMiB, c.UsedMiB+host.UsedMiB
		}
	}
	err = h.Records.View(ctx, func(v kv.View) error {
		if c.States, err = records.CountStates(v); err != nil {
			return err
		}
		delete(c.States, records.Terminated.String())
		c.Instances, c.Problems = []Instance{}, []string{}
		if c.Volumes, err = h.countVolumes(v); err != nil {
			return err
		}
		for _, host := range all {
			if host.Disk.Failed && !host.Removed && len(c.Problems) < maxListed {
				c.Problems = append(c.Problems, fmt.Sprintf("the volume disk of host %s has failed, so that host gets "+
					"no new volumes or instances", h.nodeName(host.ID)))
			}
		}
		pools, err := h.Ceph.Pools(ctx)
		if err != nil {
			return err
		}
		c.Problems = append(c.Problems, cephProblems(pools)...)
		faulty, err := h.Records.MirrorFaults(v, maxListed)
		if err != nil {
			return err
		}
		for _, d := range faulty {
			c.Problems = append(c.Problems, mirrorProblem(d, hosts))
		}
		read := 0
		return records.Scan(v, records.InstancePrefix, func(_ []byte, i *records.Instance) error {
			if read++; read > maxExamined {
				return errEnough
			}
			if p := problemOf(i, hosts[i.Host]); p != "" && len(c.Problems) < maxListed {
				c.Problems = append(c.Problems, p)
			}
			if i.State == records.Terminated {
				return nil
			}
			if len(c.Instances) < maxListed {
				c.Instances = append(c.Instances, Instance{i.ID, i.Account, i.Type, i.State.String(), i.PrivateIP})
			}
			return nil
		})
	})
	if errors.Is(err, errEnough) {
		c.Examined, err = maxExamined, nil
	}
	return c, err
}

// problemOf returns the problem with an instance, or "". host may be nil. A guest that does not respond, and a start
// for which there was no capacity, are not reported, because they are the tenant's concern.
func problemOf(i *records.Instance, host *records.Host) string {
	if code := i.Reason.Code; strings.HasPrefix(code, "Server.") && code != records.ReasonNoCapacity &&
		code != records.ReasonAccountClosed {
		return fmt.Sprintf("%s is %s: %s", i.ID, i.State, i.Reason.Message)
	}
	if i.State != records.Running || host == nil {
		return ""
	}
	system, _, volumes := i.Status(host, time.Now())
	switch records.CheckFailed {
	case system.Status:
		return i.ID + " fails the status check of its host"
	case volumes.Status:
		return i.ID + " fails the status check of its volumes"
	}
	return ""
}

// Compute returns the state of the hosts and the instances.
func (c *Client) Compute(ctx context.Context) (out Compute, err error) {
	return out, c.call(ctx, http.MethodGet, "compute", nil, &out)
}
