package image

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Simulated returns the description and the only part of the image for simulated instances. No guest boots from it.
func Simulated() (Spec, Part) {
	// A tag key that names a public SSM parameter makes that parameter resolve to the image; see ImageParameters.
	var parameters tags.Set
	for _, name := range slices.Sorted(slices.Values(AmazonLinuxParameters("x86_64"))) {
		parameters = append(parameters, tags.Tag{Key: name})
	}
	spec := Spec{
		Name: "aureole-simulated", Description: "For simulated instances, which have no guests",
		Public: true, Alias: "amazon", ENA: true, SizeGiB: 8, Tags: parameters,
	}
	// Unlike a disk, a kernel is stored without being read by qemu's tools, which may not be installed.
	return spec, Part{Name: "kernel", Body: strings.NewReader("no guest boots from this image\n")}
}
