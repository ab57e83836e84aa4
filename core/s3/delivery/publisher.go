package delivery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
)

// Publisher sends messages to targets. The last part of an ARN is the name of the target, and the rest is ignored:
// arn:aureole:webhook:::NAME and arn:aws:sqs:us-east-1:123456789012:NAME both mean the target NAME.
type Publisher struct {
	targets *Targets
	client  *http.Client

	mu struct {
		sync.Mutex
		conns map[string]*natsConn
	}
}

// natsConn is a connection to a NATS server, and the target as it was when the connection was opened.
type natsConn struct {
	target Target
	conn   *nats.Conn
}

// NewPublisher returns a Publisher for the given targets.
func NewPublisher(targets *Targets) *Publisher {
	p := &Publisher{targets: targets, client: &http.Client{
		Transport: &http.Transport{
			DialContext: targets.Network.DialContext, ForceAttemptHTTP2: true,
			MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 10 * time.Second,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	p.mu.conns = map[string]*natsConn{}
	return p
}

// Close closes all connections.
func (p *Publisher) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.mu.conns {
		c.conn.Close()
	}
	clear(p.mu.conns)
	p.client.CloseIdleConnections()
}

// targetOf returns the target that an ARN names, if the account may use it.
func (p *Publisher) targetOf(ctx context.Context, account, arn string) (Target, error) {
	t, err := p.targets.getForAccount(ctx, account, arn[strings.LastIndexByte(arn, ':')+1:])
	if err == nil && t.Kind == S3 {
		err = errs.New(errs.NotFound, "", "target %q does not accept messages", t.Name)
	}
	return t, err
}

// Find returns an error if the ARN names no target that the account may use.
func (p *Publisher) Find(ctx context.Context, account, arn string) error {
	_, err := p.targetOf(ctx, account, arn)
	return err
}

// confirmTimeout is the timeout for the confirmation of a message.
const confirmTimeout = 30 * time.Second

// Publish sends a message and returns once the receiver has confirmed it.
func (p *Publisher) Publish(ctx context.Context, from notify.Source, arn string, message []byte) error {
	t, err := p.targetOf(ctx, from.Account, arn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	switch t.Kind {
	case Webhook:
		err = p.post(ctx, &t, message)
	case NATS:
		err = p.publishNATS(ctx, &t, message)
	case SQS:
		err = p.send(ctx, &t, message)
	}
	if err != nil {
		return fmt.Errorf("delivery: target %s: %w", t.Name, err)
	}
	return nil
}

// errStatus means that a receiver responded with a status other than success.
var errStatus = errors.New("delivery: refused by the receiver")

// post sends a message to a webhook.
func (p *Publisher) post(ctx context.Context, t *Target, message []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.URL, bytes.NewReader(message))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "Aureole")
	if token := t.Secret.Reveal(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // so that the connection can be reused
	if err := resp.Body.Close(); err != nil {
		return err
	}
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("%w: %s", errStatus, resp.Status)
	}
	return nil
}

// publishNATS publishes a message to a subject. If the subject has no JetStream stream, the confirmation only means
// that the server got the message, not that anybody received it.
func (p *Publisher) publishNATS(ctx context.Context, t *Target, message []byte) error {
	conn, err := p.natsConn(t)
	if err != nil {
		return err
	}
	if t.Stream {
		js, err := jetstream.New(conn)
		if err != nil {
			return err
		}
		_, err = js.Publish(ctx, t.Subject, message)
		return err
	}
	if err := conn.Publish(t.Subject, message); err != nil {
		return err
	}
	return conn.FlushWithContext(ctx)
}

// natsConn returns the connection for a target. It reconnects if the target's server or credentials have changed.
func (p *Publisher) natsConn(t *Target) (*nats.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.mu.conns[t.Name]; c != nil {
		if c.target.sameServer(t) && !c.conn.IsClosed() {
			return c.conn, nil
		}
		c.conn.Close()
		delete(p.mu.conns, t.Name)
	}
	options := []nats.Option{
		// Reconnect forever, but fail publishes while disconnected instead of buffering them.
		nats.Name("aureole"), nats.Timeout(5 * time.Second), nats.MaxReconnects(-1), nats.ReconnectBufSize(-1),
	}
	switch secret := t.Secret.Reveal(); {
	case t.AccessKey != "":
		options = append(options, nats.UserInfo(t.AccessKey, secret))
	case secret != "":
		options = append(options, nats.Token(secret))
	}
	conn, err := nats.Connect(t.URL, options...)
	if err != nil {
		return nil, err
	}
	p.mu.conns[t.Name] = &natsConn{*t, conn}
	return conn, nil
}

// send sends a message to an SQS queue. The URL of the target is the queue's URL.
func (p *Publisher) send(ctx context.Context, t *Target, message []byte) error {
	region := t.Region
	if region == "" {
		region = "us-east-1"
	}
	// The endpoint is the queue URL without its path.
	endpoint := t.URL
	if i := strings.Index(endpoint, "://"); i >= 0 {
		if j := strings.IndexByte(endpoint[i+3:], '/'); j >= 0 {
			endpoint = endpoint[:i+3+j]
		}
	}
	c := sqs.New(sqs.Options{
		Region: region, BaseEndpoint: &endpoint, HTTPClient: p.client, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(t.AccessKey, t.Secret.Reveal(), ""),
	})
	body := string(message)
	_, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: &t.URL, MessageBody: &body})
	return err
}
