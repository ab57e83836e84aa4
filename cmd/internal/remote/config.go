// Package remote calls a server at its endpoint with signed requests, as AWS's tools do, so that commands work from any
// machine.
//
// It never falls back to Amazon's endpoints, and never replaces credentials that the user has chosen. The endpoint and
// credentials come from AWS environment variables or a profile, or else from a local data directory; see [Local].
package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/smithy-go/logging"
)

// ErrNoEndpoint means that neither the settings of AWS's tools nor a data directory name an endpoint.
var ErrNoEndpoint = errors.New("no endpoint is known")

// ErrLocalKeys means that a data directory has the root's keys, but that they cannot be decrypted.
var ErrLocalKeys = errors.New("the keys of the data directory")

// Local holds the endpoint and root credentials of the server that owns a local data directory.
type Local struct{ Endpoint, Region, CABundle, AccessKey, SecretKey string }

// Options supplement the AWS environment variables and configuration files.
type Options struct {
	Profile, Endpoint string
	Local             func() (Local, error) // called only if an endpoint or keys are missing
}

// Client calls one server.
type Client struct {
	endpoint    *url.URL
	region      string
	credentials aws.CredentialsProvider
	http        *http.Client
}

// New finds the endpoint and the keys.
func New(ctx context.Context, o Options) (*Client, error) {
	load := []func(*config.LoadOptions) error{
		config.WithLogger(logging.Nop{}), config.WithSharedConfigProfile(o.Profile),
		config.WithBaseEndpoint(o.Endpoint), config.WithDefaultRegion("us-east-1"),
	}
	cfg, err := config.LoadDefaultConfig(ctx, load...)
	if err != nil {
		return nil, fmt.Errorf("the AWS configuration: %w", err)
	}
	// The SDK's last resort is the role of the instance that it runs on.
	noKeys := aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil))
	if noEndpoint := aws.ToString(cfg.BaseEndpoint) == ""; noEndpoint || noKeys {
		local, err := o.Local()
		if err != nil && noEndpoint && !errors.Is(err, ErrLocalKeys) {
			return nil, fmt.Errorf("%w; set AWS_ENDPOINT_URL, or endpoint_url in a profile, or specify the data "+
				"directory of a server with --data (%v)", ErrNoEndpoint, err)
		}
		if errors.Is(err, ErrLocalKeys) {
			return nil, err
		}
		if err == nil {
			if cfg, err = withLocal(ctx, load, local, o, noEndpoint, noKeys); err != nil {
				return nil, err
			}
		}
	}
	endpoint, err := url.Parse(*cfg.BaseEndpoint)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, fmt.Errorf("the endpoint %q is not a URL such as https://cloud.example.com", *cfg.BaseEndpoint)
	}
	builder, ok := cfg.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		builder = awshttp.NewBuildableClient()
	}
	return &Client{endpoint, cfg.Region, cfg.Credentials, &http.Client{
		Transport:     builder.GetTransport(),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// withLocal reloads the AWS configuration, filling in the missing endpoint or credentials from local.
func withLocal(
	ctx context.Context, load []func(*config.LoadOptions) error, local Local, o Options, noEndpoint, noKeys bool,
) (aws.Config, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return aws.Config{}, err
	}
	// If the default profile has no endpoint, its credentials are meant for Amazon, so use the local ones.
	if noKeys || cmp.Or(o.Profile, env.SharedConfigProfile, env.Credentials.AccessKeyID) == "" {
		keys := credentials.NewStaticCredentialsProvider(local.AccessKey, local.SecretKey, "")
		load = append(load, config.WithCredentialsProvider(keys), config.WithRegion(local.Region))
	}
	if noEndpoint {
		load = append(load, config.WithBaseEndpoint(local.Endpoint), config.WithRegion(local.Region))
	}
	if local.CABundle != "" && (noEndpoint || env.CustomCABundle == "") {
		bundle, err := os.Open(local.CABundle)
		if err != nil {
			return aws.Config{}, err
		}
		defer bundle.Close()
		load = append(load, config.WithCustomCABundle(bundle))
	}
	return config.LoadDefaultConfig(ctx, load...)
}
