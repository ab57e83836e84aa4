//go:build system

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// clean revives all hosts, deletes all instances and volumes, and fails if anything of them is left.
func (r *region) clean(t testing.TB) {
	defer r.wantNoRefusals(t)
	if t.Failed() {
		return
	}
	ctx := context.Background()
	for _, h := range r.hosts {
		if !h.alive() {
			h.revive(t)
		}
	}
	for name, s := range r.status(t) {
		if s.Cordoned {
			r.cluster(t, "promote", name)
		}
	}
	out, err := r.ec2.DescribeInstances(ctx, &ec2.DescribeInstancesInput{})
	testutil.Must(t, err)
	var ids []string
	for _, res := range out.Reservations {
		for _, i := range res.Instances {
			ids = append(ids, *i.InstanceId)
		}
	}
	for some := range slices.Chunk(ids, 500) {
		_, err := r.ec2.TerminateInstances(ctx,
			&ec2.TerminateInstancesInput{InstanceIds: some, SkipOsShutdown: new(true)})
		testutil.Must(t, err)
	}
	eventually(t, "volumes are deleted", func() error {
		out, err := r.ec2.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{})
		testutil.Must(t, err)
		for _, v := range out.Volumes {
			err = fmt.Errorf("%s is %s", *v.VolumeId, v.State)
			if v.State == types.VolumeStateAvailable ||
				v.State == types.VolumeStateError {
				_, derr := r.ec2.DeleteVolume(ctx, &ec2.DeleteVolumeInput{VolumeId: v.VolumeId})
				err = errors.Join(err, derr)
			}
		}
		return err
	})
	for _, h := range r.hosts {
		h.awaitEmpty(t)
		eventually(t, "ways to other hosts left on "+h.name, func() error {
			if left := h.run(t, "sh", "-c",
				"(ip route; ip -6 route show proto 174; ip neigh show nud permanent; bridge fdb) | grep auuhosts; true"); left != "" {
				return errors.New(left)
			}
			return nil
		})
		testutil.Must(t, h.CheckLog())
	}
}

// awaitEmpty waits until a host has nothing of any instance or volume: not in the store, in libvirt, in the kernel or
// on its disk.
func (h *host) awaitEmpty(t testing.TB) {
	t.Helper()
	eventually(t, "left on "+h.name, func() error {
		if s := h.region.status(t)[h.name]; len(s.Instances) > 0 || s.Volumes != 0 || s.UsedVCPUs != 0 ||
			s.UsedMiB != 0 {
			return fmt.Errorf("the status of the host is %+v, want no instances, volumes, vCPUs or memory in use", s)
		}
		if left := h.run(t, "sh", "-c",
			`virsh -q -c qemu:///system list --all --name; virsh -q -c qemu:///system secret-list
			pgrep --ns $$ --nslist uts -l 'qemu|e-proxy'
			ip netns list; ip route show proto 174 type unicast | grep -v auuhosts
			ip -6 route show proto 174 type unicast | grep -v auuhosts; ip neigh show proxy
			ip -brief link | grep '^au[tu]' | grep -v '^auuhosts'
			find /etc/libvirt /var/lib/libvirt/qemu/nvram /run/libvirt -name 'i-*' -o -name '*-i-*' 2>/dev/null
			for p in $(pgrep --ns $$ --nslist uts); do ls -l /proc/$p/fd; done 2>/dev/null | grep -E '/(i|vol)-'
			find "$0/machines" -mindepth 2 2>/dev/null | grep -E '/(i|vol)-|\.new$' | grep -v /consoles/; true`,
			h.Data[0]); left != "" {
			return errors.New(left)
		}
		return nil
	})
}

// wantNoRefusals checks that compute-only hosts were allowed all that they have asked of the store.
func (r *region) wantNoRefusals(t testing.TB) {
	for _, h := range r.stores {
		if _, rest, ok := strings.Cut(h.LogTail(16<<20), "refused a request from a compute-only node"); ok {
			t.Errorf("%s has refused a request of a host: %.300s", h.name, rest)
		}
	}
}
