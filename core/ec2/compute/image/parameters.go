package image

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// AmazonLinuxParameters returns the usual names of the parameters for Amazon Linux on an architecture. Some templates
// read such a parameter even if they are given an image.
func AmazonLinuxParameters(arch string) (names []string) {
	for _, name := range []string{
		"al2023-ami-kernel-default-ARCH", "al2023-ami-kernel-6.1-ARCH", "al2023-ami-kernel-6.12-ARCH",
		"al2023-ami-minimal-kernel-default-ARCH", "amzn2-ami-hvm-ARCH-gp2", "amzn2-ami-kernel-5.10-hvm-ARCH-gp2",
	} {
		names = append(names, "/aws/service/ami-amazon-linux-latest/"+strings.Replace(name, "ARCH", arch, 1))
	}
	return names
}

// IsParameter reports whether a tag's key is the name of a public SSM parameter; see ImageParameters.
func IsParameter(t tags.Tag) bool { return strings.HasPrefix(t.Key, "/aws/service/") }

// ImageParameters maps the names of public parameters to their images. The operator publishes a public image of the
// root account by tagging it with such a name (/aws/service/…) as the key. If several have the tag, the newest wins.
func (s *Service) ImageParameters(ctx context.Context) (map[string]*records.Image, error) {
	_, root := s.iam.Root()
	account, named := root.Principal.AccountID, map[string]*records.Image{}
	sel := records.Selection{Account: account, Owners: []string{account}}
	return named, s.Each(ctx, sel, func(img *records.Image, tagged tags.Set) bool {
		if img.Account != account || !img.Public || img.State != records.ImageAvailable {
			return true
		}
		for _, t := range tagged {
			if old := named[t.Key]; IsParameter(t) && (old == nil || old.Created < img.Created) {
				named[t.Key] = img
			}
		}
		return true
	})
}
