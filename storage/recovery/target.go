package recovery

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// ErrLocation means that the location is neither a directory nor an S3 URL.
var ErrLocation = errors.New("want a directory or s3://BUCKET/PREFIX")

// Access describes how to connect to an S3 service.
type Access struct {
	Endpoint string              // URL; "" means AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or AWS itself
	Env      func(string) string // returns an environment variable; AWS's usual ones are read
	Network  platform.Network
}

// IsBucket reports whether the backup destination is in a bucket.
func IsBucket(place string) bool { return strings.HasPrefix(place, "s3://") }

// EndpointOf returns the URL of the S3 service, or "" for AWS.
func (a Access) EndpointOf() string {
	for _, e := range []string{a.Endpoint, a.Env("AWS_ENDPOINT_URL_S3"), a.Env("AWS_ENDPOINT_URL")} {
		if e != "" {
			return e
		}
	}
	return ""
}

// OpenTarget returns the backup target for a destination, which is a directory or s3://BUCKET/PREFIX.
func OpenTarget(place string, a Access) (backup.Target, error) {
	if !IsBucket(place) {
		if strings.Contains(place, "://") || place == "" {
			return nil, fmt.Errorf("%q: %w", place, ErrLocation)
		}
		return backup.NewDirectory(place)
	}
	name, prefix, _ := strings.Cut(strings.TrimPrefix(place, "s3://"), "/")
	if name == "" {
		return nil, fmt.Errorf("%q: %w", place, ErrLocation)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	return &bucket{client: c, name: name, prefix: prefix}, nil
}

func (a Access) client() (*minio.Client, error) {
	region := a.Env("AWS_REGION")
	if region == "" {
		region = a.Env("AWS_DEFAULT_REGION")
	}
	endpoint := a.EndpointOf()
	if endpoint == "" {
		endpoint = "https://s3.amazonaws.com"
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("endpoint %q: want http://HOST:PORT or https://HOST", endpoint)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.ResponseHeaderTimeout = time.Minute
	if a.Network.Virtual != nil {
		transport.DialContext, transport.Proxy = a.Network.DialContext, nil
	}
	if file := a.Env("AWS_CA_BUNDLE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s holds no certificate", file)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	c, err := minio.New(u.Host, &minio.Options{
		Creds: a.credentials(), Secure: u.Scheme == "https", Region: region, Transport: transport,
	})
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", endpoint, err)
	}
	return c, nil
}

// credentials returns credentials from the same sources as the AWS CLI: the environment, its files, and the instance
// metadata service.
func (a Access) credentials() *credentials.Credentials {
	if id := a.Env("AWS_ACCESS_KEY_ID"); id != "" {
		return credentials.NewStaticV4(id, a.Env("AWS_SECRET_ACCESS_KEY"), a.Env("AWS_SESSION_TOKEN"))
	}
	return credentials.NewChainCredentials([]credentials.Provider{
		&credentials.FileAWSCredentials{Filename: a.Env("AWS_SHARED_CREDENTIALS_FILE"), Profile: a.Env("AWS_PROFILE")},
		&credentials.IAM{},
	})
}
