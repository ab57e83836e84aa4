package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/distribution"
	"github.com/aureole-cloud/aureole/core/base/controller"
)

// Tags that record a pulled image's source.
const (
	releaseTag  = "aureole:release"
	buildTag    = "aureole:build"
	checksumTag = "aureole:checksum"
)

func (p *program) imagePull() *cobra.Command {
	var from distribution.Source
	var keyring string
	c := &cobra.Command{
		Use:   "pull [NAME]",
		Short: "Download a Linux cloud image and print its ID, or list the distributions",
		Long: `Download a distribution's latest x86_64 cloud image, verify its checksum and signature, and print its
ID. All accounts can launch the image, and find it by the same owner, name and SSM parameters as on AWS.
Nothing is downloaded if the server already has this image or a newer one. Without NAME, list the
distributions.

  aureole image pull debian-12`,
		// Accept zero or one argument.
		Args: func(c *cobra.Command, given []string) error { return args(min(len(given), 1), "[NAME]")(c, given) },
		RunE: func(c *cobra.Command, a []string) error {
			if len(a) == 0 {
				return p.listReleases()
			}
			r, ok := distribution.Find(a[0])
			if !ok {
				return fmt.Errorf("%w: there is no image %q to pull; %s lists the names", errUsage, a[0],
					c.CommandPath())
			}
			if keyring != "" {
				var err error
				if from.Keyring, err = os.ReadFile(keyring); err != nil {
					return err
				}
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				return p.pull(ctx, cl, &r, from)
			})
		},
	}
	c.Flags().StringVar(&from.Mirror, "mirror", "", "`URL` to use instead of the source that the list shows")
	c.Flags().StringVar(&keyring, "keyring", "", "`file` with the OpenPGP keys to trust instead of the distribution's")
	c.Flags().BoolVar(&from.Unsigned, "unsigned", false, "check only the checksum, which comes from the same source")
	c.MarkFlagsMutuallyExclusive("keyring", "unsigned")
	for _, r := range distribution.All() {
		c.ValidArgs = append(c.ValidArgs, r.Name)
	}
	return c
}

func (p *program) listReleases() error {
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tLOG IN AS\tOWNER\tSOURCE")
	for _, r := range distribution.All() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", r.Name, r.User, r.Owner, r.Base)
	}
	return w.Flush()
}

// pull streams a cloud image from its source to the server. If the download or its checksum fails, the upload is
// aborted and the server keeps nothing.
func (p *program) pull(
	ctx context.Context, cl *adminapi.Client, r *distribution.Release, from distribution.Source,
) error {
	build, err := r.Newest(ctx, from)
	if errors.Is(err, distribution.ErrSignature) {
		return fmt.Errorf("%w; specify the key with --keyring, or use --unsigned if you trust the source", err)
	}
	if err != nil {
		return fmt.Errorf("%w; check the network, or specify another source with --mirror", err)
	}
	if !r.Signed() {
		fmt.Fprintf(p.err, "%s does not sign its cloud images, so only the checksum is checked\n", r.Title)
	}
	have, err := cl.Images(ctx)
	if err != nil {
		return err
	}
	if img := upToDate(have, r, build); img != nil {
		fmt.Fprintf(p.err, "%s is up to date: %s\n", r.Name, img.Name)
		_, err = fmt.Fprintln(p.out, img.ID)
		return err
	}
	n := adminapi.NewImage{
		Name: r.NameOf(build.Version), Description: r.Title + " (" + build.Version + "); log in as " + r.User,
		BootMode: r.BootMode, RootName: r.RootName, SizeGiB: r.SizeGiB, Public: true, Owner: r.Owner, Alias: r.Alias,
		Tags: map[string]string{releaseTag: r.Name, buildTag: build.Version, checksumTag: build.Checksum},
	}
	for again := 1; slices.ContainsFunc(have, func(img adminapi.Image) bool { return img.Name == n.Name }); again++ {
		n.Name = r.NameOf(fmt.Sprintf("%s.%d", build.Version, again)) // such as a second build of one day
	}
	// A public SSM parameter resolves to an image that has the parameter's name as a tag key.
	for _, name := range r.Parameters {
		n.Tags[name] = ""
	}
	d, err := build.Open(ctx)
	if err != nil {
		return err
	}
	defer d.Close()
	stop := p.showProgress(ctx, r.Name, d)
	img, err := cl.AddImage(ctx, n, adminapi.ImagePart{Name: "disk", Body: d})
	stop()
	if err != nil {
		return err
	}
	fmt.Fprintf(p.err, "%s is ready: %s; log in as %s\n", r.Name, img.Name, r.User)
	_, err = fmt.Fprintln(p.out, img.ID)
	return err
}

// upToDate returns the release's newest pulled image if build b was already pulled or is older, and nil otherwise. This
// keeps a stale mirror from pointing searches and SSM parameters back at an old image.
func upToDate(have []adminapi.Image, r *distribution.Release, b distribution.Build) *adminapi.Image {
	pulled := slices.DeleteFunc(slices.Clone(have), func(img adminapi.Image) bool {
		return img.Tags[releaseTag] != r.Name || img.Owner != r.Owner
	})
	if !slices.ContainsFunc(pulled, func(img adminapi.Image) bool {
		return img.Tags[checksumTag] == b.Checksum || distribution.CompareVersions(img.Tags[buildTag], b.Version) > 0
	}) {
		return nil
	}
	return new(slices.MaxFunc(pulled, func(x, y adminapi.Image) int {
		return distribution.CompareVersions(x.Name, y.Name)
	}))
}

// showProgress keeps one line of a terminal up to date until stop is called.
func (p *program) showProgress(ctx context.Context, name string, d *distribution.Download) (stop func()) {
	if !isTerminal(p.err) {
		return func() {}
	}
	const clearLine = "\r\x1b[K"
	ctx, cancel := context.WithCancel(ctx)
	var showing sync.WaitGroup
	showing.Go(func() {
		defer fmt.Fprint(p.err, clearLine)
		for ok := true; ok; ok = controller.Sleep(ctx, time.Second/4) {
			switch read, size := d.Progress(); {
			case read == size:
				fmt.Fprintf(p.err, "%s%s: checking and storing", clearLine, name)
			case size > 0:
				fmt.Fprintf(p.err, "%s%s: %d of %d MiB (%d%%)", clearLine, name, read>>20, size>>20, 100*read/size)
			default:
				fmt.Fprintf(p.err, "%s%s: %d MiB", clearLine, name, read>>20)
			}
		}
	})
	return func() {
		cancel()
		showing.Wait()
	}
}
