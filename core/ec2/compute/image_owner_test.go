package compute_test

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// kernelThen returns the parts of an image that has only a kernel. last is called after the kernel was stored.
func kernelThen(last func() error) func() (image.Part, error) {
	sent := false
	return func() (image.Part, error) {
		if sent {
			return image.Part{}, last()
		}
		sent = true
		return image.Part{Name: "kernel", Body: strings.NewReader("kernel")}, nil
	}
}

func TestKernelWithUEFIIsRefused(t *testing.T) {
	c := open(t, 2, 1024, nil)
	before := len(c.objects.all)
	_, err := c.services.Images.AddImage(t.Context(), c.who.AccountID, image.Spec{Name: "both", BootMode: "uefi"},
		kernelThen(func() error { return io.EOF }))
	if errs.ReasonOf(err) != "InvalidParameterCombination" || len(c.objects.all) != before {
		t.Errorf("adding the image gave %v and left the objects %v, want a refusal and %d", err, c.objects.all, before)
	}
}

func TestUploadWhoseClientHasGoneLeavesNoObject(t *testing.T) {
	c := open(t, 2, 1024, nil)
	before := len(c.objects.all)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := c.services.Images.AddImage(ctx, c.who.AccountID, image.Spec{Name: "half"}, kernelThen(func() error {
		cancel()
		return ctx.Err()
	}))
	if err == nil || len(c.objects.all) != before {
		t.Errorf("a cancelled upload gave %v and left the objects %v, want an error and %d", err, c.objects.all, before)
	}
}

func TestOwnerThatBecomesAnAccountDuringTheUploadIsRefused(t *testing.T) {
	c, ctx := open(t, 2, 1024, nil), t.Context()
	sp := image.Spec{Name: "late", Owner: "111122223333"}
	_, err := c.services.Images.AddImage(ctx, c.who.AccountID, sp, kernelThen(func() error {
		_, _, err := c.people.CreateUser(ctx, "late", iam.CreateUserOptions{AccountID: sp.Owner})
		testutil.Must(t, err)
		return io.EOF
	}))
	if errs.KindOf(err) != errs.Conflict {
		t.Errorf("adding the image gave %v, want a conflict", err)
	}
}
