package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute/image"
	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/core/tags"
)

// PrepareEphemeral gives a new server with simulated instances a public image, and waits until the server can launch
// instances and commands can find it. Run must be running.
func (s *Server) PrepareEphemeral(ctx context.Context) error {
	if s.cfg.Hypervisor == "test" {
		// Unlike a disk, a kernel is stored without being read by qemu's tools, which may not be installed.
		parts := []image.Part{{Name: "kernel", Body: strings.NewReader("no guest boots from this image\n")}}
		_, root := s.iam.Root()
		var parameters []tags.Tag
		for _, name := range image.AmazonLinuxParameters("x86_64") {
			parameters = append(parameters, tags.Tag{Key: name})
		}
		tagged, err := tags.New(parameters)
		if err != nil {
			return err
		}
		_, err = s.compute.Images.AddImage(ctx, root.Principal.AccountID, image.Spec{
			Name: "aureole-simulated", Description: "For simulated instances, which have no guests",
			Public: true, Alias: "amazon", ENA: true, SizeGiB: 8, Tags: tagged,
		}, func() (part image.Part, err error) {
			if len(parts) == 0 {
				return part, io.EOF
			}
			part, parts = parts[0], nil
			return part, nil
		})
		if err != nil {
			return fmt.Errorf("adding the image of simulated instances: %w", err)
		}
	}
	for s.host.Starting() || !s.announced.Load() {
		if !controller.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	if problem := s.host.Problem(); problem != "" && s.RunsVMs() {
		return fmt.Errorf("no guests can run: %s", problem)
	}
	return nil
}
