#!/bin/sh
# The AWS SDK for Go v2 loses complete, correct responses of a server that is near.
#
# Expected: a request succeeds when its response arrives whole. "use of closed network connection" then means that the server
# or the network has closed something.
# Actual: the SDK closes it. It closes the request's body as soon as the response begins. If net/http has not finished with that
# body, it is told of a failed write and drops the connection under the response. A server on the same machine or network is
# quick enough for that. The SDK tries again, so it mostly shows as slowness and repeated requests.
# Versions: smithy-go up to v1.31.0, seen with EC2, S3 and SQS; fixed in v1.31.2 of 17 December 2026.
# Sources: the changelog of smithy-go v1.31.2 ("WriteTo on a closed request body"). In github.com/aws/aws-sdk-go-v2/pull/2949
# the early closing was still held to have no effect on such requests.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > main.go <<'GO'
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

// busy is a connection of a busy client: the data is sent at once, but the goroutine that sent it goes on a little later.
type busy struct{ net.Conn }

func (c busy) Write(p []byte) (int, error) {
	defer time.Sleep(500 * time.Millisecond)
	return c.Conn.Write(p)
}

func main() {
	response := `{"QueueUrls":[` + strings.Repeat(`"https://sqs.example/1/queue",`, 999) + `"https://sqs.example/1/last"]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) // the request has arrived whole before the response begins
		w.Header().Set("Content-Length", fmt.Sprint(len(response)))
		io.WriteString(w, response[:9000])
		w.(http.Flusher).Flush()
		time.Sleep(2 * time.Second)
		io.WriteString(w, response[9000:])
	}))
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		c, err := net.Dial(network, address)
		return busy{c}, err
	}
	client := sqs.New(sqs.Options{
		Region: "us-east-1", BaseEndpoint: &server.URL, Credentials: credentials.NewStaticCredentialsProvider("id", "secret", ""),
		RetryMaxAttempts: 1, HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}},
	})
	if out, err := client.ListQueues(context.Background(), &sqs.ListQueuesInput{}); err != nil {
		fmt.Println("failed:", err)
	} else {
		fmt.Println("received", len(out.QueueUrls), "queues")
	}
}
GO
go mod init finding 2> log
for version in v1.31.0 v1.31.2; do
	go get github.com/aws/aws-sdk-go-v2/service/sqs@v1.53.0 github.com/aws/aws-sdk-go-v2/credentials@v1.20.13 \
		github.com/aws/smithy-go@$version 2> log || { cat log; exit 1; }
	go run . > $version
	echo "smithy-go $version $(cat $version)"
done
grep -q "StatusCode: 200.*use of closed network connection" v1.31.0 && grep -q "received 1000" v1.31.2 ||
	{ echo "This has changed."; exit 1; }
