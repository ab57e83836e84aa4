// Package swift migrates from an OpenStack Swift account, using Swift's native API.
//
// After signing in, the package sends only GET and HEAD requests. The server is not trusted: responses have limits of
// size and time, and no redirect is followed. The package needs the account owner's credentials, so that it can see
// every ACL.
package swift

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	openstack "github.com/ncw/swift/v2"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

const maxContainers = 100_000

// ErrNoCredentials means that the variables name neither a user nor a token.
var ErrNoCredentials = errors.New("set ST_USER and ST_KEY, the OS_* variables of an openrc file, or OS_AUTH_TOKEN")

// Source is a migrate.Source for one run.
type Source struct {
	client
	account  string
	header   http.Header // header of the account
	reported sync.Once
	current  atomic.Pointer[container] // the container from the latest call of Settings
}

// Open authenticates at address, using the Swift CLI's environment variables. If only OS_AUTH_TOKEN is set, address is
// the account's storage URL.
func Open(ctx context.Context, address string, getenv func(string) string) (*Source, error) {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 64, IdleConnTimeout: timeout / 2,
		MaxResponseHeaderBytes: 64 << 10,
		DisableCompression:     true, // otherwise an object with Content-Encoding would be unpacked
	}
	if name := getenv("OS_CACERT"); name != "" {
		pem, err := os.ReadFile(name)
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if err != nil || !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("OS_CACERT: %w", cmp.Or(err, errors.New("the file has no certificate")))
		}
	}
	auth, err := credentials(address, getenv)
	if err != nil {
		return nil, err
	}
	auth.Transport, auth.ConnectTimeout = authTransport{transport}, timeout
	s := &Source{client: client{transport: transport, auth: auth}}
	if s.account, _, err = s.session(ctx, ""); err != nil {
		return nil, fmt.Errorf("sign in to Swift: %.300q", err)
	}
	// The empty resource is the account itself.
	if s.header, err = s.head(ctx, resource{}); err != nil {
		return nil, fmt.Errorf("account %.300q: %w", s.account, err)
	}
	return s, nil
}

func credentials(address string, getenv func(string) string) (*openstack.Connection, error) {
	get := func(name string) string { return getenv("OS_" + name) }
	c := &openstack.Connection{AuthUrl: address, StorageUrl: get("STORAGE_URL")}
	switch {
	case getenv("ST_KEY") != "":
		c.AuthVersion, c.UserName, c.ApiKey = 1, getenv("ST_USER"), getenv("ST_KEY")
	case get("PASSWORD") != "" || get("APPLICATION_CREDENTIAL_SECRET") != "":
		c.AuthVersion, c.AuthUrl = 2, strings.TrimSuffix(address, "/")
		if !strings.HasSuffix(c.AuthUrl, "/v2.0") { // openrc files often leave out the version
			c.AuthVersion, c.AuthUrl = 3, strings.TrimSuffix(c.AuthUrl, "/v3")+"/v3"
		}
		c.UserName, c.UserId, c.ApiKey = get("USERNAME"), get("USER_ID"), get("PASSWORD")
		c.Domain, c.DomainId = get("USER_DOMAIN_NAME"), get("USER_DOMAIN_ID")
		c.Tenant = cmp.Or(get("PROJECT_NAME"), get("TENANT_NAME"))
		c.TenantId = cmp.Or(get("PROJECT_ID"), get("TENANT_ID"))
		c.TenantDomain, c.TenantDomainId = get("PROJECT_DOMAIN_NAME"), get("PROJECT_DOMAIN_ID")
		c.ApplicationCredentialId = get("APPLICATION_CREDENTIAL_ID")
		c.ApplicationCredentialName = get("APPLICATION_CREDENTIAL_NAME")
		c.ApplicationCredentialSecret = get("APPLICATION_CREDENTIAL_SECRET")
		c.Region = get("REGION_NAME")
		endpoint := cmp.Or(get("INTERFACE"), get("ENDPOINT_TYPE"))
		c.EndpointType = openstack.EndpointType(strings.TrimSuffix(endpoint, "URL"))
	case get("AUTH_TOKEN") != "":
		c.AuthUrl, c.StorageUrl, c.AuthToken = "", cmp.Or(c.StorageUrl, address), get("AUTH_TOKEN")
	default:
		return nil, ErrNoCredentials
	}
	return c, nil
}

// Account returns the URL of the account.
func (s *Source) Account() string { return s.account }

// Buckets implements migrate.Source.
func (s *Source) Buckets(ctx context.Context) (all []migrate.Bucket, err error) {
	err = s.list(ctx, "", "", false, func(it item) error {
		b := migrate.Bucket{Name: bucketName(it.Name)}
		if b.Name != it.Name {
			b.SourceName = it.Name
		}
		if all = append(all, b); len(all) > maxContainers || len(it.Name) > maxName {
			return fmt.Errorf("more than %d containers, or a name of more than %d bytes", maxContainers, maxName)
		}
		return nil
	})
	return all, err
}

// bucketName returns the name of a container if S3 allows it. Any other name gets a suffix that depends only on the
// name, so that Photos stays apart from photos, whichever of them exists first.
func bucketName(container string) string {
	if object.CheckBucketName(container) == nil {
		return container
	}
	words := strings.FieldsFunc(strings.ToLower(container), func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9')
	})
	sum := sha256.Sum256([]byte(container))
	name := fmt.Sprintf("%.48s-%x", strings.Join(words, "-"), sum[:4])
	if object.CheckBucketName(name) != nil { // no word is left, or the prefix is reserved
		name = "swift-" + strings.TrimPrefix(name, "-")
	}
	return name
}

func containerOf(b migrate.Bucket) string { return cmp.Or(b.SourceName, b.Name) }

// Count implements migrate.Counter. Swift does not count older versions.
func (s *Source) Count(ctx context.Context, b migrate.Bucket) (versions, bytes int64, err error) {
	h, err := s.head(ctx, resource{container: containerOf(b)})
	return number(h, "X-Container-Object-Count"), number(h, "X-Container-Bytes-Used"), err
}

// number returns the value of a header, or 0 if that is not a positive number.
func number(h http.Header, name string) int64 {
	n, _ := strconv.ParseInt(h.Get(name), 10, 64)
	return max(0, n)
}
