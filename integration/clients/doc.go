// Package clients runs the clients that people use against the server, over plain HTTP and over TLS, since most of
// them send different bodies over each.
//
// Each test covers one client: the AWS SDKs for Go, Python and JavaScript, both AWS CLIs, minio-go, restic, rclone,
// s3cmd, s3fs and litestream, and requests signed manually with SigV2. A test uses the client as its users do and
// checks the results byte for byte. The package needs the programs that integration/setup.sh installs, and fails if one
// is missing. It has only tests.
package clients
