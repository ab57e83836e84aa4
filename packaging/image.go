package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	// imageName refers to no third-party registry, so a missing image is never pulled from there.
	imageName = "localhost/aureole:latest"
	// imageUser is the number that images without a distribution use for their unprivileged user.
	imageUser = 65532
)

// image writes an archive for "docker load". The image has no shell and no libraries.
func (r release) image(w io.Writer) error {
	layer, err := r.layer()
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: r.arch, Created: v1.Time{Time: r.time}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%[1]d", imageUser), // Kubernetes' runAsNonRoot needs a number
			Entrypoint: []string{"/usr/bin/aureole"},
			Cmd:        []string{"serve"},
			Env: []string{
				"PATH=/usr/bin", "AUREOLE_DATA=/var/lib/aureole",
				"AUREOLE_LISTEN=0.0.0.0:9000", "AUREOLE_ADMIN_LISTEN=0.0.0.0:9001",
			},
			WorkingDir:   "/",
			Volumes:      map[string]struct{}{"/var/lib/aureole": {}},
			ExposedPorts: map[string]struct{}{"9000/tcp": {}, "9003/tcp": {}},
			Labels: map[string]string{
				"org.opencontainers.image.title":       "Aureole",
				"org.opencontainers.image.description": summary,
				"org.opencontainers.image.licenses":    "Apache-2.0",
				"org.opencontainers.image.version":     r.version,
				"org.opencontainers.image.revision":    r.commit,
			},
		},
	})
	if err != nil {
		return err
	}
	history := v1.History{Created: v1.Time{Time: r.time}}
	if image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: history}); err != nil {
		return err
	}
	tag, err := name.NewTag(imageName)
	if err != nil {
		return err
	}
	return tarball.Write(tag, image, w)
}

func (r release) layer() (v1.Layer, error) {
	var b bytes.Buffer
	t := newTree(&b, r.time)
	t.addFiles("usr", r.essentials())
	t.add(tar.Header{Name: "etc/passwd", Mode: 0o644},
		fmt.Appendf(nil, "aureole:x:%d:%[1]d:Aureole:/var/lib/aureole:/sbin/nologin\n", imageUser))
	t.add(tar.Header{Name: "etc/group", Mode: 0o644}, fmt.Appendf(nil, "aureole:x:%d:\n", imageUser))
	t.add(tar.Header{Name: "etc/ssl/certs/ca-certificates.crt", Mode: 0o644}, authorities())
	t.add(tar.Header{Typeflag: tar.TypeDir, Name: "tmp", Mode: 0o1777}, nil)
	// A new volume gets the owner and the mode of its directory. Compose files for MinIO use all but the first.
	for _, dir := range []string{"var/lib/aureole", "data", "data1", "data2", "data3", "data4", "export"} {
		t.add(tar.Header{Typeflag: tar.TypeDir, Name: dir, Mode: 0o700, Uid: imageUser, Gid: imageUser}, nil)
	}
	if err := t.close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(b.Bytes())), nil
	})
}

// authorities returns Mozilla's certificate authorities, which the server needs to call webhooks and identity
// providers. It omits those that are trusted only with a constraint, which PEM cannot express.
func authorities() (all []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}
