package image

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute/records"
)

// ImageParameters returns the images that public parameters name, by the names of those. The operator publishes a
// public image of the root account by giving it a tag whose key is such a name, /aws/service/…. Of several the newest
// counts.
func (s *Service) ImageParameters(ctx context.Context) (map[string]*records.Image, error) {
	_, root := s.iam.Root()
	images, tagged, err := s.Images(ctx, root.Principal.AccountID)
	named := map[string]*records.Image{}
	for _, img := range images {
		if img.Account != root.Principal.AccountID || !img.Public || img.State != records.ImageAvailable {
			continue
		}
		for _, t := range tagged[img.ID] {
			if old := named[t.Key]; strings.HasPrefix(t.Key, "/aws/service/") &&
				(old == nil || old.Created < img.Created) {
				named[t.Key] = img
			}
		}
	}
	return named, err
}
