// Package remote calls a server at its endpoint with signed requests, as AWS's tools do, so that commands work from any
// machine.
//
// It guarantees that no request goes to Amazon for lack of an endpoint, and that the keys of a data directory never
// replace keys that the user has chosen. It needs AWS's variables or a profile, or else a data directory, of which it
// knows only what [Local] says.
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

// Local is the server of a data directory, with the keys of its root.
type Local struct{ Endpoint, Region, CABundle, AccessKey, SecretKey string }

// Options are the user's choices beside AWS's variables and files.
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
		return nil, fmt.Errorf("the settings of AWS's tools: %w", err)
	}
	// The SDK's last resort is the role of the instance that it runs on.
	noKeys := aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil))
	if noEndpoint := aws.ToString(cfg.BaseEndpoint) == ""; noEndpoint || noKeys {
		local, err := o.Local()
		if err != nil && noEndpoint && !errors.Is(err, ErrLocalKeys) {
			return nil, fmt.Errorf("%w; set AWS_ENDPOINT_URL, or endpoint_url in a profile, or name "+
				"the data directory of a server by --data (%v)", ErrNoEndpoint, err)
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

// withLocal loads the settings again, filling in missing values from a data directory.
func withLocal(
	ctx context.Context, load []func(*config.LoadOptions) error, local Local, o Options, noEndpoint, noKeys bool,
) (aws.Config, error) {
	env, err := config.NewEnvConfig()
	if err != nil {
		return aws.Config{}, err
	}
	// A default profile without an endpoint has keys for Amazon.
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
