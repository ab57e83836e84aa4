package server

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
)

// addSimulatedImage gives a single server with simulated instances an image to launch them from. A cluster gets that
// image only from "aureole image tiny", because its other hosts may run real guests.
func (s *Server) addSimulatedImage(ctx context.Context) error {
	if s.cfg.Hypervisor != "test" || s.node.Peer() != nil {
		return nil
	}
	_, root := s.identity.iam.Root()
	spec, kernel := image.Simulated()
	img, err := s.ec2.compute.Images.ImageNamed(ctx, root.Principal.AccountID, spec.Name)
	if img == nil && err == nil {
		// AddImage asks for parts until io.EOF. The kernel is the only one.
		sent := false
		_, err = s.ec2.compute.Images.AddImage(ctx, root.Principal.AccountID, spec, func() (image.Part, error) {
			if sent {
				return image.Part{}, io.EOF
			}
			sent = true
			return kernel, nil
		})
	}
	if err != nil { // not fatal: the disk may be full, and freeing space needs a running server
		s.log.Warn("there is no image for simulated instances", "err", err)
	}
	return nil
}

// PrepareEphemeral waits until a new server can launch instances and commands can find it. Run must be running.
func (s *Server) PrepareEphemeral(ctx context.Context) error {
	for s.host.supervisor.Starting() || !s.announced.Load() {
		if !controller.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	if problem := s.host.supervisor.Problem(); problem != "" && s.RunsVMs() {
		return fmt.Errorf("no guests can run: %s", problem)
	}
	return nil
}
