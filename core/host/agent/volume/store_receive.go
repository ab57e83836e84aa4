package volume

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// MethodMirror is the call by which the host of a volume sends the volume to the mirror host, which accepts with an
// empty frame. A plain copy follows on the same connection. For a mirror, both ends pass the connection to their helper
// processes.
const MethodMirror peer.Method = 10

// errDetached ends a call whose connection the helper process has taken over. The caller does not see it.
var errDetached = errors.New("agent: the connection was passed on")

// callMirrorHost connects to [Store.ServeMirror] on the mirror host of a volume.
func (st *Store) callMirrorHost(ctx context.Context, v *records.Volume, mirror bool) (*peer.Conn, error) {
	c, err := st.cfg.Call(ctx, v.MirrorHost, MethodMirror,
		peer.Message{}.Bytes([]byte(v.Account)).Bytes([]byte(v.ID)).Uint(uint64(v.PlacementEpoch)).Bool(mirror))
	if err != nil {
		return nil, err
	}
	defer c.Expect(helperTimeout)()
	if _, err := c.Receive(nil); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// ServeMirror handles MethodMirror: it stores the files that the host of a volume sends. It calls cancel, which must
// abort the call, when this host needs the files for something else.
func (st *Store) ServeMirror(ctx context.Context, cancel func(), c *peer.Conn, request []byte) error {
	d := peer.Decoder{Rest: request}
	account, id, epoch, mirror := string(d.Bytes()), string(d.Bytes()), d.Uint(), d.Bool()
	if d.Err != nil || !hostfs.IsVolumeID(id) {
		return peer.ErrMalformed
	}
	// Check before locking, so that a delayed call cannot abort the current one.
	if _, err := st.expectedMirror(ctx, c.NodeID(), account, id, epoch); err != nil {
		return err
	}
	release, err := st.roles.Acquire(ctx, cancel, id)
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	v, err := st.expectedMirror(ctx, c.NodeID(), account, id, epoch)
	if err != nil {
		return err
	}
	if err := st.cfg.MayGrow(id); err != nil {
		return err
	}
	if !mirror {
		return st.receiveCopy(c, id)
	}
	if err := st.receiveMirror(ctx, c, v); err != nil {
		return err
	}
	release()
	st.prefetchImage(controller.ForAccount(ctx, account), v)
	return errDetached
}

func (st *Store) receiveCopy(c *peer.Conn, id string) error {
	// This host may have had a mirrored copy before. Drop that state before the files are overwritten.
	if err := st.closeMirror(id); err != nil {
		return err
	}
	if err := errors.Join(hostfs.Remove(st.intentLogPath(id)), c.Send(nil)); err != nil {
		return err
	}
	return st.mirrorFiles(id).Serve(c.Stream())
}

func (st *Store) receiveMirror(ctx context.Context, c *peer.Conn, v *records.Volume) error {
	st.forgetSet(v.ID) // this host may have been the primary
	if err := c.Send(nil); err != nil {
		return err
	}
	link, err := c.Detach()
	if err != nil {
		return err
	}
	defer link.Socket.Close()
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	return st.helper.Receive(ctx, st.sourceOf(v), link, v.PlacementEpoch)
}

// EndMirror aborts the connection by which another host sends a volume here, if there is one.
func (st *Store) EndMirror(ctx context.Context, id string) error {
	// Waiting for the lock cancels the ServeMirror call that holds it.
	release, err := st.roles.Acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	return st.helper.EndLinks(ctx, id, math.MaxUint32)
}

// expectedMirror returns a volume if the metadata store indicates that a host is to send it here.
func (st *Store) expectedMirror(ctx context.Context, from, account, id string, epoch uint64) (*records.Volume, error) {
	v, err := st.cfg.Compute.Hosting.Volume(ctx, account, id)
	if err == nil && (v.Host != from || v.MirrorHost != st.cfg.Host || uint64(v.PlacementEpoch) != epoch) {
		err = fmt.Errorf("agent: no mirror of %s is expected from %s", id, from)
	}
	return v, err
}

// prefetchImage prefetches a mirror's backing image, so that a failover need not wait for it. It also removes the
// volume's key from the hypervisor, because a mirror needs none.
func (st *Store) prefetchImage(ctx context.Context, v *records.Volume) {
	err := st.ForgetKeys(ctx, v.Account, v.ID)
	if _, fetched := st.backingOf(ctx, v); errors.Join(err, fetched) != nil && ctx.Err() == nil {
		st.log.Warn("a mirror is not prepared for a recovery", "volume", v.ID, "err", errors.Join(err, fetched))
	}
}
