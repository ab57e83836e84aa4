package image

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/tags"
)

// ImageParameters returns the images that public parameters name, by the names of those. The operator publishes a
// public image of the root account by giving it a tag whose key is such a name, /aws/service/…. Of several the newest
// counts.
func (s *Service) ImageParameters(ctx context.Context) (map[string]*records.Image, error) {
	_, root := s.iam.Root()
	account, named := root.Principal.AccountID, map[string]*records.Image{}
	sel := records.Selection{Account: account, Owners: []string{account}}
	return named, s.Each(ctx, sel, func(img *records.Image, tagged tags.Set) bool {
		if img.Account != account || !img.Public || img.State != records.ImageAvailable {
			return true
		}
		for _, t := range tagged {
			if old := named[t.Key]; strings.HasPrefix(t.Key, "/aws/service/") &&
				(old == nil || old.Created < img.Created) {
				named[t.Key] = img
			}
		}
		return true
	})
}
