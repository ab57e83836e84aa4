package ec2source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
)

func (m *migration) images(ctx context.Context) {
	var bootFiles, machines []*node
	for _, old := range m.originals(ctx, machineImage) {
		if old.Text("imageType") == bundle.Machine {
			machines = append(machines, old)
		} else {
			bootFiles = append(bootFiles, old)
		}
	}
	// Copy kernels and RAM disks first, because machine images refer to them. have is the earlier copy, or nil.
	m.copyAll(ctx, machineImage, slices.Concat(bootFiles, machines), func(old, have *node) (*node, error) {
		id := old.Text("imageId")
		if state := old.Text("imageState"); state != "available" {
			return nil, fmt.Errorf("its state is %s", state)
		}
		p, err := m.bootSettings(machineImage, old)
		if err != nil {
			return nil, err
		}
		p["Name"], p["Description"] = cmp.Or(old.Text("name"), id), old.Text("description")
		p["ImdsSupport"] = old.Text("imdsSupport")
		disks, err := m.imageDisks(old)
		// If the snapshots are not available, fall back to the image's bundle.
		if location := old.Text("imageLocation"); err != nil && strings.HasSuffix(location, bundle.Suffix) {
			err = nil
			if have == nil {
				p["ImageLocation"], err = m.stageBundle(ctx, location)
			}
		}
		if err == nil {
			have, err = m.ensure(ctx, machineImage, id, have, "RegisterImage", p, disks)
		}
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(have.Text("imageLocation"), bundle.Suffix) {
			m.run.Count("bundles verified by checksum", 1)
		}
		m.reportSharing(ctx, machineImage, id, "launchPermission")
		return have, nil
	})
}

// bootSettings returns the parameters of RegisterImage that say how an image or an instance boots.
func (m *migration) bootSettings(k kind, old *node) (params, error) {
	p := params{"Architecture": bundle.RunsOn(old.Text("architecture")),
		"BootMode": cmp.Or(old.Text("currentInstanceBootMode"), old.Text("bootMode"))}
	for _, element := range []string{"kernelId", "ramdiskId"} {
		id, err := m.mapped(old.Text(element))
		switch {
		case old.Text(element) == "" || err == nil:
			p[capitalize(element)] = id
		case old.Text("virtualizationType") == "paravirtual":
			return nil, err
		default:
			m.run.Note(k.noun, old.Text(k.id),
				old.Text(element)+" was not migrated, so the copy needs a boot loader on its disk")
			delete(p, "KernelId")
			return p, nil
		}
	}
	return p, nil
}

// imageDisks returns the block device mappings of an image whose root device is a snapshot.
func (m *migration) imageDisks(old *node) (params, error) {
	if old.Text("rootDeviceType") != "ebs" {
		return nil, errors.New("it has neither a snapshot nor a bundle")
	}
	p := params{"RootDeviceName": old.Text("rootDeviceName")}
	for n, mapping := range old.List("blockDeviceMapping") {
		at, ebs := fmt.Sprintf("BlockDeviceMapping.%d.", n+1), mapping.At("ebs")
		if ebs == nil { // the target has no instance store
			continue
		}
		from, err := m.mapped(ebs.Text("snapshotId"))
		if err != nil && ebs.Text("snapshotId") != "" {
			return nil, err
		}
		maps.Copy(p, merge(performance(at+"Ebs.", ebs), params{
			at + "DeviceName": mapping.Text("deviceName"), at + "Ebs.SnapshotId": from,
			at + "Ebs.VolumeSize":          ebs.Text("volumeSize"),
			at + "Ebs.DeleteOnTermination": ebs.Text("deleteOnTermination"),
		}))
	}
	return p, nil
}

// stagingBucket is the temporary bucket of the target that bundles pass through.
func (m *migration) stagingBucket() string {
	return fmt.Sprintf("aureole-migration-%s-%08x", m.to.account, crc32.ChecksumIEEE([]byte(m.source)))
}

func (m *migration) staging(ctx context.Context, method, key string, body []byte) ([]byte, error) {
	response, _, err := m.to.s3.Fetch(ctx, method, "/"+m.stagingBucket()+"/"+url.PathEscape(key),
		params{"X-Amz-Expected-Bucket-Owner": m.to.account}, body, maxJSON)
	return response, err
}

func (m *migration) removeStaging(ctx context.Context) error {
	// Delete one page of objects per round, and then the bucket. The next listing ends the loop.
	for {
		text, err := m.staging(ctx, http.MethodGet, "", nil)
		if queryclient.Code(err) == "NoSuchBucket" {
			return nil
		}
		page, malformed := queryclient.Parse(bytes.NewReader(text))
		err = cmp.Or(err, malformed)
		for _, key := range texts(page.List(""), "Key") {
			if key != "" && err == nil {
				_, err = m.staging(ctx, http.MethodDelete, key, nil)
			}
		}
		if err == nil && page.At("Contents") == nil {
			_, err = m.staging(ctx, http.MethodDelete, "", nil)
		}
		if err != nil {
			return err
		}
	}
}

// stageBundle decrypts a source image bundle and uploads it re-encrypted for the target, so the old cloud's key never
// reaches the server. It returns the location of the new manifest.
func (m *migration) stageBundle(ctx context.Context, location string) (string, error) {
	dir, name := path.Split(strings.TrimPrefix(location, "/"))
	open := func(name string) (io.ReadCloser, error) {
		response, err := m.from.s3.Open(ctx, http.MethodGet, httpbinding.EscapePath("/"+dir+name, false), nil, nil)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dir+name, err)
		}
		return struct {
			io.Reader
			io.Closer
		}{m.run.Reader(ctx, response.Body), response.Body}, nil
	}
	body, err := open(name)
	if err != nil {
		return "", err
	}
	defer body.Close()
	old, err := bundle.Parse(body)
	if err != nil {
		return "", fmt.Errorf("%s: %w", location, err)
	}
	secret, err := old.FindSecret(m.BundleKeys)
	if err != nil {
		return "", fmt.Errorf("%w; specify that key with --bundle-key", err)
	} else if m.run.DryRun {
		return "", nil
	}
	key, err := m.targetKey(ctx)
	if err != nil {
		return "", err
	}
	_, err = m.staging(ctx, http.MethodPut, "", nil)
	if err != nil && queryclient.Code(err) != "BucketAlreadyOwnedByYou" {
		return "", err
	}
	m.run.Expect(0, old.BundledSize)
	content := old.Open(secret, open)
	defer content.Close()
	staged := bundle.Manifest{Name: "image", Type: old.Type, Size: old.Size, Architecture: old.Architecture}
	return m.stagingBucket() + "/image" + bundle.Suffix, bundle.Write(staged, content, key,
		func(name string, data []byte) error {
			m.run.Work("bytes copied", int64(len(data)))
			_, err := m.staging(ctx, http.MethodPut, name, data)
			return err
		})
}

// targetKey returns the key for which bundles of the target are encrypted.
func (m *migration) targetKey(ctx context.Context) (*rsa.PublicKey, error) {
	bootstrap := queryclient.Client{Config: m.to.ec2.Config, Service: "bootstrap", Version: "eucalyptus"}
	out, err := bootstrap.Call(ctx, "DescribeServiceCertificates", nil)
	if block, _ := pem.Decode([]byte(out.Text("serviceCertificates/item/certificate"))); block != nil {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			if key, ok := certificate.PublicKey.(*rsa.PublicKey); ok {
				return key, nil
			}
		}
	}
	return nil, cmp.Or(err, errors.New("the target has no certificate for bundles"))
}
