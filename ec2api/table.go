package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// action is an entry in the table of EC2 actions.
type action struct {
	name string
	note string // which part is not implemented; empty if none
	run  func(context.Context, *Server, *Call) (result, error)

	coreAuthorizes bool // the resources of the action are known only once core has resolved the request

	refusal string // error message of an action without run; empty means the usual one
}

// result is the content of a successful response.
type result = queryserver.Result

// input is a pointer to the parameters of a request.
type input interface {
	query.Decodable
	Common() model.Common
}

// handle returns the table entry for an action that decodes and authorizes the request, and then calls h. Like
// awshttp.NewAction, it is not inlined.
//
//go:noinline
func handle[In input, Out result](name string, h func(context.Context, *Call, In) (Out, error)) action {
	return action{name: name, run: func(ctx context.Context, s *Server, c *Call) (result, error) {
		in := awshttp.NewStruct[In]()
		if err := c.Decode(func(d *query.Decoder, n *query.Node) {
			in.DecodeQuery(d, n)
			c.decodeExtensions(d, n)
		}); err != nil {
			return nil, err
		}
		c.common = in.Common()
		if r, ok := any(in).(*model.RequestSpotFleetRequest); ok { // the only request that nests these parameters
			config := r.SpotFleetRequestConfig
			c.common.ClientToken, c.common.TagSpecifications = config.ClientToken, config.TagSpecifications
		}
		if err := s.admit(ctx, c); err != nil {
			return nil, err
		}
		if opt.Value(c.common.DryRun) {
			ctx = controlstore.WithDryRun(ctx)
		}
		out, err := h(ctx, c, in)
		// Response encoders return no errors. They record a failed read of another account's record in peerErr.
		if err := c.dryRun(cmp.Or(err, c.peerErr)); err != nil {
			return nil, err
		}
		return out, nil
	}}
}

// dryRun returns the error for a successful dry run, or err. A dry run performs everything except the commit. So it
// returns the errors that the request itself would return, such as InsufficientFreeAddressesInSubnet. Tools that check
// a launch by a dry run expect this (the validators of AWS ParallelCluster), and EC2's message says that the request
// "would have succeeded".
func (c *Call) dryRun(err error) error {
	if opt.Value(c.common.DryRun) && (err == nil || controlstore.IsDryRun(err)) {
		return queryerr.New(queryerr.DryRunOperation, "Request would have succeeded, but DryRun flag is set.")
	}
	return err
}

// partly returns the entry with a note that says which part of the action is not implemented.
func (a action) partly(note string) action {
	a.note = note
	return a
}

// authorizedByCore marks an action whose handler leaves authorization to the core services.
func (a action) authorizedByCore() action {
	a.coreAuthorizes = true
	return a
}

// admit returns an error if the handler must not be called: for invalid parameters or missing permissions.
func (s *Server) admit(ctx context.Context, c *Call) error {
	if err := c.checkCommon(); err != nil || s.actions[c.Action].coreAuthorizes {
		return err
	}
	if err := s.authorize(ctx, c); err != nil {
		return err
	}
	return s.cfg.Network.Ensure(ctx, c.Account()) // creates the default VPC on the first call of an account
}

// maxTokenLen is the maximum length of a client token, as on AWS.
const maxTokenLen = 64

// checkCommon validates ClientToken, MaxResults and filter names, whose limits the API model does not define.
func (c *Call) checkCommon() error {
	if t := c.common.ClientToken; t != nil {
		if len(*t) > maxTokenLen {
			return queryerr.New(queryerr.InvalidParameterValue,
				"Value (%s) for parameter clientToken is invalid. It may have at most %d characters.",
				errs.Clip(*t), maxTokenLen)
		}
		for i := range len(*t) {
			if ch := (*t)[i]; ch < ' ' || ch > '~' {
				return queryerr.New(queryerr.InvalidParameterValue,
					"Value (%s) for parameter clientToken is invalid. It may only contain ASCII characters.",
					errs.Clip(*t))
			}
		}
	}
	if err := c.checkPage(); err != nil {
		return err
	}
	if len(c.common.Filters) > 0 {
		if err := filter.CheckNames(c.common.Filters, filterNames(c.Action)); err != nil {
			return err
		}
	}
	return nil
}

// Limits of MaxResults from AWS's reference. The model does not have them.
const (
	minPage     = 5
	maxPageSize = 1000
)

func (c *Call) checkPage() error {
	switch c.Action {
	case "DescribeInstances", "DescribeInstanceStatus", "DescribeVolumes", "DescribeVolumeStatus":
	default:
		return nil
	}
	switch n := c.common.MaxResults; {
	case n == nil:
	case *n < minPage:
		return queryerr.Low("maxResults", *n, minPage)
	case *n > maxPageSize:
		return queryerr.High("maxResults", *n, maxPageSize)
	}
	return nil
}

// table maps action names to their entries. Every action in the API model has one; run is nil if it has no handler.
type table map[string]*action

// newTable returns the action table of s.
func newTable(s *Server) (table, error) {
	names := model.Actions()
	t := make(table, len(names))
	for _, n := range names {
		t[n] = &action{name: n}
	}
	for _, area := range [...][]action{
		s.basicActions(), s.emptyActions(), s.networkActions(), s.computeActions(), s.launchActions(), s.diskActions(),
	} {
		for _, a := range area {
			switch row := t[a.name]; {
			case row == nil:
				return nil, fmt.Errorf("ec2api: the model has no action %s", a.name)
			case row.run != nil:
				return nil, fmt.Errorf("ec2api: two handlers for %s", a.name)
			}
			t[a.name] = &a
		}
	}
	return t, nil
}

// filterNames returns the names of the filters of an action: the documented ones, and others that EC2 accepts and tools
// use.
func filterNames(action string) []string {
	names := model.FilterNames(action)
	switch action {
	case "DescribeVpcs":
		return slices.Concat(names, []string{"cidr-block", "isDefault"})
	case "DescribeSubnets":
		return slices.Concat(names, []string{
			"availabilityZone", "availabilityZoneId", "cidr", "cidrBlock", "defaultForAz",
		})
	case "DescribeNetworkInterfaces":
		return slices.Concat(names, []string{"group-name"})
	case "DescribeManagedPrefixLists":
		return slices.Concat(names, []string{"tag", "tag-key"})
	case "DescribeNetworkInsightsPaths":
		return []string{"destination", "destination-port", "protocol", "source", "tag", "tag-key",
			"filter-at-source.source-address", "filter-at-source.destination-address",
			"filter-at-destination.source-address", "filter-at-destination.destination-address"}
	case "DescribeNetworkInsightsAnalyses":
		return []string{"path-found", "status", "tag", "tag-key"}
	case "DescribeAddresses":
		return slices.Concat(names, []string{"domain"})
	case "DescribeRouteTables":
		return slices.Concat(names, []string{"route.network-interface-id"})
	case "DescribeImportImageTasks", "DescribeImportSnapshotTasks", "DescribeExportImageTasks":
		return slices.Concat(names, []string{"task-state"})
	}
	return names
}
