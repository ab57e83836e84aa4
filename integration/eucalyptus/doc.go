// Package eucalyptus tests the tools of Eucalyptus against the real server, and the migration from an EC2 endpoint.
// euca2ools needs Python 2.7 and is in no registry, so testdata has the requests that euca2ools sent, and the script
// that records them again.
package eucalyptus
