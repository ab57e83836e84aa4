// Package observe provides the metrics for Prometheus and the access log.
//
// A request costs only a few atomic additions, and no allocation unless it is logged. Label values come from fixed sets
// (operations, error codes, devices), never from clients. Secrets are never logged. The metrics of the metadata store,
// the devices and the repair are read at each scrape and not stored here.
package observe
