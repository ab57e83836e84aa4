package agent

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/replica"
)

// The folder of an instance moves by one call of peer.Folder. The target sends an empty frame when it is ready, and the source the
// end of the console. The memory of a hibernated instance follows as a replica.

func (a *Agent) memoryFiles(id string) replica.Files {
	return replica.Files{Dir: a.dir(id), Prefix: filepath.Base(a.memoryPath(id))}
}

// sendFolder copies the folder of an instance to i.MoveTo. Its guest must be paused or off.
func (a *Agent) sendFolder(ctx context.Context, i *compute.Instance) error {
	if !a.cfg.Disks || !exists(a.dir(i.ID)) {
		return nil
	}
	console, err := hypervisor.TailConsole(a.consolePath(i.ID), compute.MaxConsole)
	if err != nil {
		return err
	}
	c, err := a.callTarget(ctx, peer.Folder, i)
	if err != nil {
		return err
	}
	if _, err = c.Receive(nil); err == nil {
		err = c.Send(console)
	}
	if err != nil {
		c.Close()
		return err
	}
	if !i.Hibernated {
		defer c.Close()
		_, err := c.Receive(nil)
		return err
	}
	noRecord := func(context.Context) error { return nil } // the copy counts from the commit of the move
	set := replica.NewSet(a.memoryFiles(i.ID), noRecord)
	defer set.Close()
	return set.Sync(ctx, c, nil, noRecord)
}

// ServeFolder is the handler of peer.Folder.
func (a *Agent) ServeFolder(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	return a.serveMove(c, request, func(_ context.Context, c *peer.Conn, i *compute.Instance) error {
		if err := errors.Join(a.makeDir(i.ID), c.Send(nil)); err != nil {
			return err
		}
		console, err := c.Receive(nil)
		if err != nil {
			return err
		}
		if err := hypervisor.SeedConsole(a.consolePath(i.ID), console); err != nil || !i.Hibernated {
			return err
		}
		if err := syncPath(a.instancesDir()); err != nil {
			return err
		}
		return a.memoryFiles(i.ID).Serve(c)
	})
}
