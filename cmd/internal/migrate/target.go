package migrate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/cmd/internal/remote"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/migration"
)

const (
	// maxOutage is how long a migration waits for its target, which may be restarting.
	maxOutage = 2 * time.Minute
	// sourceAttempts is the number of attempts to read something from a source.
	sourceAttempts = 5
)

// errTarget marks target failures that abort the run. Any other target error rejects only one item.
var errTarget = errors.New("the target has failed")

// Target is the server that a migration writes to.
type Target struct {
	Admin    *adminapi.Client // on the socket
	Account  string           // owns what the migration creates
	AWS      aws.Config       // the endpoint, with keys of Account
	Operator bool             // Account is the operator's
}

// NewTarget returns a Target for the local server. It uses the credentials of the AWS profile if one is given, and
// otherwise the server's root credentials. AWS_* environment variables are ignored, because they describe the source.
func NewTarget(ctx context.Context, admin *adminapi.Client, local remote.Local, profile string) (*Target, error) {
	cfg, err := s3client.LoadConfig(ctx, local.Endpoint, profile, local.Region, local.AccessKey, local.SecretKey)
	if err != nil {
		return nil, err
	}
	var roots *x509.CertPool
	if local.CABundle != "" {
		bundle, err := os.ReadFile(local.CABundle)
		if err != nil {
			return nil, err
		}
		roots = x509.NewCertPool()
		roots.AppendCertsFromPEM(bundle)
	}
	cfg.ConfigSources = nil
	cfg.HTTPClient = awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.Proxy, t.TLSClientConfig = nil, &tls.Config{RootCAs: roots}
	})
	keys, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	accountOf := func(id, secret string) (string, error) {
		return callTarget(ctx, func() (string, error) { return admin.CheckAccessKey(ctx, id, secret) })
	}
	operator, err := accountOf(local.AccessKey, local.SecretKey)
	if err != nil {
		return nil, err
	}
	account, err := accountOf(keys.AccessKeyID, keys.SecretAccessKey)
	if err == nil && account == "" {
		err = fmt.Errorf("%s is not a permanent access key of the target, or has a different secret", keys.AccessKeyID)
	}
	return &Target{admin, account, cfg, account == operator}, err
}

// Publish sends a report to the server. It does nothing for a dry run.
func (t *Target) Publish(ctx context.Context, r migration.Report) (err error) {
	if !r.DryRun {
		_, err = callTarget(ctx, func() (any, error) { return nil, t.Admin.PutMigration(ctx, r) })
	}
	return err
}

// statusOf returns the HTTP status of an error, or 0.
func statusOf(err error) int {
	if e, ok := errors.AsType[*adminapi.Error](err); ok {
		return e.Status
	}
	return s3client.Status(err)
}

func isRetryableStatus(status int) bool {
	return status >= 500 && status != http.StatusNotImplemented || status == http.StatusTooManyRequests
}

// callTarget repeats a call while the target is unavailable.
func callTarget[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var failing time.Time
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
		out, err := call()
		// Status 0 means no response, which is retried.
		if status := statusOf(err); err == nil || status != 0 && !isRetryableStatus(status) {
			return out, err
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		if time.Since(failing) > maxOutage || !controller.Sleep(ctx, wait) {
			return out, fmt.Errorf("%w: %v", errTarget, err)
		}
	}
}

// Transient reports whether a source error is worth retrying.
func Transient(err error) bool {
	return errors.Is(err, ErrTransient) || errors.Is(err, s3client.ErrNetwork) ||
		isRetryableStatus(s3client.Status(err))
}

// Retry repeats a call of a source for some seconds while its error is Transient.
func Retry[T any](ctx context.Context, call func() (T, error)) (T, error) {
	for attempt := 1; ; attempt++ {
		out, err := call()
		if !Transient(err) || attempt == sourceAttempts || !controller.Sleep(ctx, time.Second/8<<attempt) {
			return out, err
		}
	}
}
