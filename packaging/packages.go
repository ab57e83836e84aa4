package main

import (
	"errors"
	"io"
	"path"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

func (r release) writePackages() error {
	return errors.Join(r.writePackage(deb.Default, r.adaptToDebian), r.writePackage(rpm.DefaultRPM, adaptToRPM))
}

func (r release) writePackage(format nfpm.Packager, adapt func(*nfpm.Info)) error {
	info, err := r.packageInfo()
	if err != nil {
		return err
	}
	adapt(info)
	return r.write(format.ConventionalFileName(info), func(w io.Writer) error { return format.Package(info, w) })
}

func (r release) packageInfo() (*nfpm.Info, error) {
	own := func(name string) string { return filepath.Join(r.source, "packaging", "files", name) }
	shared, err := r.files()
	if err != nil {
		return nil, err
	}
	info := &nfpm.Info{
		Name: "aureole", Arch: r.arch, Platform: "linux", Version: r.version, VersionSchema: "none", MTime: r.time,
		Maintainer: r.maintainer, Homepage: r.homepage, License: "Apache-2.0", Section: "net", Priority: "optional",
		Description: summary + "\nAureole serves S3, IAM and EC2 by the protocols of AWS, from one machine or several.",
		// Otherwise a name with a special character, such as that of the repository's directory, is taken as a pattern.
		DisableGlobbing: true,
	}
	info.Scripts = nfpm.Scripts{
		PreInstall: own("preinstall"), PostInstall: own("postinstall"),
		PreRemove: own("preremove"), PostRemove: own("postremove"),
	}
	for _, f := range append(shared,
		file{"lib/systemd/system/aureole.service", own("aureole.service"), 0o644},
		file{"share/aureole/guests.conf", own("guests.conf"), 0o644},
	) {
		info.Contents = append(info.Contents, r.content(f))
	}
	info.Contents = append(info.Contents,
		&files.Content{Type: files.TypeDir, Destination: "/etc/aureole"},
		&files.Content{Type: files.TypeDir, Destination: "/usr/share/aureole"},
		&files.Content{Type: files.TypeDir, Destination: "/usr/share/doc/aureole"},
		&files.Content{ // the file may contain secrets
			Type: files.TypeConfigNoReplace, Source: own("aureole.yaml"), Destination: "/etc/aureole/aureole.yaml",
			FileInfo: &files.ContentFileInfo{Group: "aureole", Mode: 0o640, MTime: r.time},
		})
	return nfpm.WithDefaults(info), nil
}

// content returns the entry for a file below /usr.
func (r release) content(f file) *files.Content {
	return &files.Content{
		Source: f.source, Destination: path.Join("/usr", f.name),
		FileInfo: &files.ContentFileInfo{Mode: f.mode, MTime: r.time},
	}
}

func (r release) adaptToDebian(info *nfpm.Info) {
	info.Deb.Predepends = []string{"passwd"}
	info.Recommends = []string{"ca-certificates"}
	info.Suggests = []string{"awscli", "libvirt-daemon-system", "ceph-common", "qemu-block-extra"}
	for _, c := range info.Contents {
		// Debian keeps the zsh completions of packages in a different directory.
		c.Destination = strings.Replace(c.Destination, "/zsh/site-functions/", "/zsh/vendor-completions/", 1)
	}
	info.Contents = append(info.Contents,
		r.content(file{"share/doc/aureole/copyright", filepath.Join(r.source, "NOTICE"), 0o644}))
}

func adaptToRPM(info *nfpm.Info) {
	info.Release = "1"
	info.RPM.BuildHost = "localhost" // instead of this machine's name
	info.Recommends = []string{"ca-certificates", "shadow-utils"}
}
