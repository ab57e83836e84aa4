package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/distribution"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/hypervisor/tinyimage"
)

// image returns the command that adds machine images to a running server.
func (p *program) image() *cobra.Command {
	c := &cobra.Command{
		Use:   "image",
		Short: "Manage machine images (AMIs) on a running server",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addDataFlag(c)
	c.AddCommand(p.imagePull(), p.imageImport(), p.imageTiny(), p.imageWarm())
	return c
}

func (p *program) imageImport() *cobra.Command {
	var n adminapi.NewImage
	var kernel, initrd string
	var keyFiles []string
	c := &cobra.Command{
		Use:   "import FILE|URL|s3://BUCKET/KEY",
		Short: "Create a machine image from a disk image (qcow2, raw, vmdk, vhd) and print its id",
		Long: `Create a machine image from a disk image and print its ID. The image belongs to the operator's account;
--public lets other accounts launch it. Linux cloud images work unmodified: use the generic or ec2
variant, in qcow2 or raw format.

FILE, --kernel and --initrd may be bundle manifests (NAME.manifest.xml) that were created for another
cloud.`,
		Args: args(1, "FILE|URL|s3://BUCKET/KEY"),
		RunE: func(c *cobra.Command, a []string) error {
			if n.Name == "" {
				n.Name = imageName(a[0])
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				return p.importImage(ctx, cl, n, a[0], kernel, initrd, keyFiles)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&n.Name, "name", "", "image `name`; defaults to the file name")
	f.StringVar(&n.Description, "description", "", "`text` that describes it")
	f.StringVar(&n.Architecture, "arch", "x86_64", "`architecture`: x86_64 or arm64")
	f.StringVar(&n.BootMode, "boot-mode", "", "`mode`: legacy-bios or uefi")
	f.BoolVar(&n.Public, "public", false, "let all accounts launch it")
	f.StringVar(&n.Owner, "owner", "",
		"owner `id` for image searches, such as 099720109477; must not belong to an existing account")
	f.StringVar(&n.Alias, "owner-alias", "", "`alias` of the owner; with amazon, queries for Amazon's images find it")
	f.StringVar(&kernel, "kernel", "", "kernel `file` to boot instead of the kernel on the disk")
	f.StringVar(&initrd, "initrd", "", "initrd `file` for --kernel")
	f.StringArrayVar(&keyFiles, "bundle-key", nil, bundleKeyUsage)
	f.StringVar(&n.Cmdline, "cmdline", "", "kernel command line `arguments`")
	return c
}

// imageName returns the default name of an image, which is derived from the file name.
func imageName(source string) string {
	if u, err := url.Parse(source); err == nil && u.Path != "" {
		source = u.Path
	}
	source = strings.TrimSuffix(source, bundle.Suffix)
	return strings.TrimSuffix(path.Base(source), path.Ext(source))
}

func (p *program) importImage(
	ctx context.Context, cl *adminapi.Client, n adminapi.NewImage, source, kernel, initrd string, keyFiles []string,
) error {
	if location, ok := strings.CutPrefix(source, "s3://"); ok {
		if kernel != "" || initrd != "" || keyFiles != nil {
			return errors.New("a bundle key or a kernel can only be used with a file or a URL, not with an object")
		}
		n.Location = location
		return p.addImage(ctx, cl, n)
	}
	keys, err := readBundleKeys(keyFiles)
	if err != nil {
		return err
	}
	var parts []adminapi.ImagePart
	for _, part := range []struct{ name, file, kind string }{
		{"disk", source, bundle.Machine}, {"kernel", kernel, bundle.Kernel}, {"initrd", initrd, bundle.RAMDisk},
	} {
		var body io.ReadCloser
		var m *bundle.Manifest
		switch {
		case part.file == "":
			continue
		case strings.HasSuffix(part.file, bundle.Suffix):
			body, m, err = openBundle(part.file, keys)
		default:
			body, err = openImage(ctx, part.file)
		}
		if err != nil {
			return err
		}
		defer body.Close()
		switch {
		// The file is a plain image, not a bundle.
		case m == nil:
		case m.Type != part.kind:
			return fmt.Errorf("%s is of the type %s, not %s", part.file, m.Type, part.kind)
		case kernel != "":
			n.Cmdline = cmp.Or(n.Cmdline, bundle.Cmdline)
		case m.KernelID != "":
			return fmt.Errorf("%s boots with the kernel %s; specify its file with --kernel", part.file, m.KernelID)
		}
		parts = append(parts, adminapi.ImagePart{Name: part.name, Body: body})
	}
	return p.addImage(ctx, cl, n, parts...)
}

func (p *program) addImage(
	ctx context.Context, cl *adminapi.Client, n adminapi.NewImage, parts ...adminapi.ImagePart,
) error {
	img, err := cl.AddImage(ctx, n, parts...)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(p.out, img.ID)
	return err
}

// openImage opens a file or downloads a URL.
func openImage(ctx context.Context, source string) (io.ReadCloser, error) {
	if !strings.HasPrefix(source, "http://") && !strings.HasPrefix(source, "https://") {
		return os.Open(source)
	}
	const most = 1 << 40
	return distribution.Open(ctx, source, most)
}

func (p *program) imageTiny() *cobra.Command {
	var dir, cmdline string
	var force bool
	c := &cobra.Command{
		Use:   "tiny",
		Short: "Build a small Linux image from Debian packages, make it a public machine image, and print its id",
		Long: `Build a small Linux image from the packages of this machine's Debian release, and register it as a
public machine image unless it already exists. It boots in seconds and supports SSH, user data and
instance metadata, which makes it useful for tests and tutorials.

If the server only simulates instances, nothing is built, and the command prints the ID of the image
aureole-simulated.`,
		Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				cache, err := os.UserCacheDir()
				if err != nil {
					return fmt.Errorf("%w; specify a directory with --dir", err)
				}
				dir = filepath.Join(cache, "aureole", "tinyimage")
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				switch hosts, err := cl.Compute(ctx); {
				case err != nil:
					return err
				// Build the image below. Hosts counts only the hosts that run real guests.
				case force || hosts.Hypervisor == "libvirt" || hosts.Hosts > 0:
				case hosts.Simulated:
					return p.addSimulated(ctx, cl)
				default:
					return errors.New(`no host of this server runs instances, so no image was built; ` +
						`"aureole doctor" lists the requirements, and --force builds the image anyway`)
				}
				built, err := tinyimage.Build(ctx, tinyimage.Config{Dir: dir, Log: p.progress()})
				if err != nil {
					return fmt.Errorf(
						"%w\nThe build needs Debian, its mirror, and current package lists (apt-get update)", err)
				}
				built.Cmdline = strings.TrimSpace(built.Cmdline + " " + cmdline)
				return p.addTiny(ctx, cl, built)
			})
		},
	}
	c.Flags().StringVar(&dir, "dir", "",
		"build `directory`, reused by later builds; defaults to one in the user's cache")
	c.Flags().StringVar(&cmdline, "cmdline", "", "additional kernel `arguments`, if the image is new")
	c.Flags().BoolVar(&force, "force", false, "build the image even if no host of the server runs real guests")
	return c
}

// addSimulated prints the id of the image for simulated instances, which it adds if the server does not have it.
func (p *program) addSimulated(ctx context.Context, cl *adminapi.Client) error {
	spec, kernel := image.Simulated()
	n := adminapi.NewImage{
		Name: spec.Name, Description: spec.Description, Public: spec.Public, Alias: spec.Alias, SizeGiB: spec.SizeGiB,
		Tags: map[string]string{}, Existing: true,
	}
	for _, t := range spec.Tags {
		n.Tags[t.Key] = t.Value
	}
	fmt.Fprintf(p.err, "Instances are simulated and have no guests, so this is the image %s.\n", spec.Name)
	return p.addImage(ctx, cl, n, adminapi.ImagePart{Name: kernel.Name, Body: kernel.Body})
}

func (p *program) addTiny(ctx context.Context, cl *adminapi.Client, built *tinyimage.Image) error {
	var parts []adminapi.ImagePart
	for _, part := range []struct{ name, file string }{{"disk", built.Disk}, {"kernel", built.Kernel},
		{"initrd", built.Initrd}} {
		f, err := os.Open(part.file)
		if err != nil {
			return err
		}
		defer f.Close()
		parts = append(parts, adminapi.ImagePart{Name: part.name, Body: f})
	}
	return p.addImage(ctx, cl, adminapi.NewImage{
		Name:         "aureole-tiny-" + built.Version,
		Description:  "Small Linux for tests and first steps: busybox, dropbear, IMDSv2, user data",
		Architecture: "x86_64", Cmdline: built.Cmdline, Public: true, Existing: true,
	}, parts...)
}

func (p *program) imageWarm() *cobra.Command {
	var instanceType string
	c := &cobra.Command{
		Use:   "warm AMI",
		Short: "Enable fast launch: boot an image once, so that its instances start from saved memory",
		Long: `Boot one of the operator's images until it needs a network interface, and save its memory and disk.
Instances with the same vCPUs and memory as --type then start from that state. The guest must support
this, as the tiny image does: see docs/reference/ec2-launch.md. To undo it, run "aws ec2
disable-fast-launch".`,
		Args: args(1, "AMI"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				return cl.WarmImage(ctx, a[0], instanceType)
			})
		},
	}
	c.Flags().StringVar(&instanceType, "type", image.WarmType, "instance `type`")
	return c
}
