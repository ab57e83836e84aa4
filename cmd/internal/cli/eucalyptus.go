package cli

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/queryclient"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// writeEucalyptus writes the files that point euca2ools at a running server.
func (p *program) writeEucalyptus(ctx context.Context, dir string, keys credentials, s datadir.Server) error {
	dir, err := filepath.Abs(dir)
	if err == nil && s.CABundle != "" {
		s.CABundle, err = filepath.Abs(s.CABundle)
	}
	if err != nil {
		return err
	}
	account, certificate, err := bundleCertificate(ctx, keys, s)
	if err != nil {
		return fmt.Errorf("asking the server for its certificate: %w", err)
	}
	certificateFile, configFile := filepath.Join(dir, "cloud-cert.pem"), filepath.Join(dir, "aureole.ini")
	rc := "unset AWS_CREDENTIAL_FILE AWS_SECURITY_TOKEN EUCA_DEFAULT_REGION\n"
	ini := fmt.Sprintf("[global]\ndefault-region = %s\n\n[user aureole]\nkey-id = %s\nsecret-key = %s\naccount-id = %s\n\n"+
		"[region %[1]s]\nuser = aureole\nverify-ssl = true\n", s.Region, keys.accessKey, keys.secretKey, account)
	for _, setting := range []struct{ variables, option, value string }{
		{"EC2_URL", "ec2-url", s.Endpoint + "/services/compute"},
		{"S3_URL", "s3-url", s.Endpoint + "/services/objectstorage"},
		{"AWS_ELB_URL", "elasticloadbalancing-url", s.Endpoint + "/services/LoadBalancing"},
		{"AWS_IAM_URL EUARE_URL", "iam-url", s.Endpoint + "/services/Euare"},
		{"AWS_AUTO_SCALING_URL", "autoscaling-url", s.Endpoint + "/services/AutoScaling"},
		{"TOKEN_URL", "sts-url", s.Endpoint + "/services/Tokens"},
		{"AWS_CLOUDWATCH_URL", "monitoring-url", s.Endpoint + "/services/CloudWatch"},
		{"AWS_CLOUDFORMATION_URL", "cloudformation-url", s.Endpoint + "/services/CloudFormation"},
		{"EUCA_BOOTSTRAP_URL", "bootstrap-url", s.Endpoint + "/services/Empyrean"},
		{"EUCALYPTUS_CERT", "certificate", certificateFile},
		{"EC2_ACCESS_KEY AWS_ACCESS_KEY AWS_ACCESS_KEY_ID", "", keys.accessKey},
		{"EC2_SECRET_KEY AWS_SECRET_KEY AWS_SECRET_ACCESS_KEY", "", keys.secretKey},
		{"EC2_USER_ID EC2_ACCOUNT_NUMBER", "", account},
		{"AWS_DEFAULT_REGION", "", s.Region},
		{"EUCA_CONFIG_PATH", "", configFile},
		{"REQUESTS_CA_BUNDLE", "", s.CABundle},
	} {
		for name := range strings.FieldsSeq(setting.variables) {
			if setting.value != "" {
				rc += "export " + name + "=" + quote(setting.value, `'\''`) + "\n"
			}
		}
		if setting.option != "" {
			ini += setting.option + " = " + setting.value + "\n"
		}
	}
	rcFile := filepath.Join(dir, "eucarc")
	err = replaceOwnFiles(dir, map[string]string{rcFile: rc, configFile: ini, certificateFile: certificate})
	if err == nil {
		// Print the shell command that sources the file, for use with eval.
		_, err = fmt.Fprintln(p.out, ".", quote(rcFile, `'\''`))
	}
	return err
}

// replaceOwnFiles writes files that only their owner can read. It writes nothing if one of the files exists and was not
// written by this command: the eucarc of the old cloud may have the only copy of its keys.
func replaceOwnFiles(dir string, files map[string]string) error {
	const mark = "# Written by aureole env --eucalyptus.\n"
	for name := range files {
		if old, err := os.ReadFile(name); err == nil && !strings.HasPrefix(string(old), mark) {
			return fmt.Errorf("%s was not written by this command; specify another directory with --dir", name)
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name, text := range files {
		f, err := os.CreateTemp(dir, ".new")
		if err != nil {
			return err
		}
		_, err = f.WriteString(mark + text)
		if err = errors.Join(err, f.Close()); err == nil {
			err = os.Rename(f.Name(), name)
		}
		if err != nil {
			return errors.Join(err, os.Remove(f.Name()))
		}
	}
	return nil
}

// bundleCertificate returns the account that owns the access key, and the certificate for its AMI bundles.
func bundleCertificate(
	ctx context.Context, keys credentials, s datadir.Server,
) (account, certificate string, err error) {
	trust := new(tls.Config)
	if s.CABundle != "" {
		text, err := os.ReadFile(s.CABundle)
		if err != nil {
			return "", "", err
		}
		trust.RootCAs = x509.NewCertPool()
		trust.RootCAs.AppendCertsFromPEM(text)
	}
	cfg := queryclient.Static(s.Endpoint, s.Region, keys.accessKey, keys.secretKey)
	cfg.HTTPClient = &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	sts := queryclient.Client{Config: cfg, Service: "sts", Version: "2011-06-15"}
	who, unknown := sts.Call(ctx, "GetCallerIdentity", nil)
	bootstrap := queryclient.Client{Config: cfg, Service: "bootstrap", Version: "eucalyptus"}
	found, err := bootstrap.Call(ctx, "DescribeServiceCertificates", nil)
	return who.Text("Account"), found.Text("serviceCertificates/item/certificate"), cmp.Or(unknown, err)
}

const bundleKeyUsage = "PEM `file` with the private key of the old cloud or of the bundle's creator; repeatable"

func readBundleKeys(files []string) (keys []*rsa.PrivateKey, err error) {
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		key, err := bundle.ParseKey(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// openBundle returns the disk, the kernel or the RAM disk in a bundle whose parts lie beside its manifest.
func openBundle(file string, keys []*rsa.PrivateKey) (io.ReadCloser, *bundle.Manifest, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	m, err := bundle.Parse(f)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	secret, err := m.FindSecret(keys)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w; specify that key with --bundle-key", file, err)
	}
	content := m.Open(secret, func(name string) (io.ReadCloser, error) {
		return os.OpenInRoot(filepath.Dir(file), name)
	})
	if m.Type != bundle.Machine {
		return content, m, nil
	}
	return struct {
		io.Reader
		io.Closer
	}{bundle.AsDisk(content, m.Size), content}, m, nil
}
