package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// FullAccessPolicy is the policy of an endpoint that was given none.
const FullAccessPolicy = `{"Version":"2008-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"*",` +
	`"Resource":"*"}]}`

func parseEndpointPolicy(text string) (*policy.Document, error) {
	return policy.Parse([]byte(text), policy.Resource)
}

// S3ServiceName returns the S3 service name for VPC endpoints, which is also the name of its prefix list.
func (s *Service) S3ServiceName() string { return s.EndpointServiceName("s3") }

// EndpointServiceName returns the full name for an Endpoint.Service.
func (s *Service) EndpointServiceName(service string) string {
	if service == "iam" {
		return "com.amazonaws.iam"
	}
	return "com.amazonaws." + s.conf.Region + "." + cmp.Or(service, "s3")
}

func endpointTable(st *state) *table[Endpoint] { return st.endpoints }

// EndpointChange holds the settings of a new endpoint, or the changes of an existing one.
type EndpointChange struct {
	Policy                  string // JSON; empty leaves the policy as it is
	AddTables, RemoveTables []string
	RecordType              string

	// For interface endpoints.
	Service                   string // only for a new endpoint
	PrivateDNS                *bool
	AddSubnets, RemoveSubnets []string
	AddGroups, RemoveGroups   []string
	Addresses                 map[string]netip.Addr // keyed by subnet
}

// CreateEndpoint creates an endpoint with its routes or its interfaces.
func (s *Service) CreateEndpoint(
	ctx context.Context, account, vpc string, c EndpointChange, tagged tags.Set, tok idempotency.Token,
) (*Endpoint, error) {
	id, err := s.createIdempotent(ctx, "network.CreateEndpoint", account, tok, func(tx *Tx) (string, error) {
		st := tx.state()
		_, err := tx.inVPC(vpc)
		if err != nil {
			return "", err
		}
		if err := tx.quota(account, quotaEndpoints, st.endpoints.byAccount.count(account), s.limit.Endpoints,
			"VpcEndpointLimitExceeded", "The maximum number of VPC endpoints has been reached."); err != nil {
			return "", err
		}
		e := &Endpoint{
			ID: ids.New(ids.VPCEndpoint), Account: account, VPC: vpc, Policy: FullAccessPolicy, Created: tx.now,
			Service: c.Service,
		}
		tx.use(vpc, 1)
		create(tx, st.endpoints, e.ID, e)
		tx.tag(e.ID, tagged)
		return e.ID, tx.changeEndpoint(ctx, *e, c)
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, endpointTable)
}

// ModifyEndpoint changes an endpoint.
func (s *Service) ModifyEndpoint(ctx context.Context, account, id string, c EndpointChange) error {
	return s.change(ctx, "network.ModifyEndpoint", account, func(tx *Tx) error {
		e, err := getOwned(tx, tx.state().endpoints, id, read)
		if err != nil {
			return err
		}
		return tx.changeEndpoint(ctx, *e, c)
	})
}

func (tx *Tx) changeEndpoint(ctx context.Context, e Endpoint, c EndpointChange) error {
	if c.Policy != "" {
		doc, err := parseEndpointPolicy(c.Policy)
		if err == nil {
			err = cmp.Or(doc.CheckARNs(), doc.CheckEnforceable(ctx))
		}
		if err != nil {
			return errs.New(errs.Invalid, "InvalidPolicyDocument", "%.300s", err.Error())
		}
		e.Policy = c.Policy
	}
	e.RecordType = cmp.Or(c.RecordType, e.RecordType)
	// An empty Service means the S3 gateway endpoint.
	if e.Service != "" {
		return tx.changeInterfaceEndpoint(e, c)
	}
	if len(c.AddSubnets)+len(c.RemoveSubnets)+len(c.AddGroups)+len(c.RemoveGroups)+len(c.Addresses) > 0 ||
		c.PrivateDNS != nil && *c.PrivateDNS {
		return errs.New(errs.Invalid, "InvalidParameter",
			"Only an interface endpoint has subnets, security groups and private DNS.")
	}
	update(tx, tx.state().endpoints, e.ID, &e)
	route := Route{PrefixList: S3PrefixList, Endpoint: e.ID}
	for k, id := range slices.Concat(c.RemoveTables, c.AddTables) {
		t, err := tx.ownTable(id)
		if err != nil {
			return err
		}
		switch remove, at := k < len(c.RemoveTables), slices.Index(t.Routes, route); {
		case t.VPC != e.VPC:
			err = invalid("route table %s and network %s belong to different networks", id, e.VPC)
		case remove && at < 0:
			err = errs.New(errs.Invalid, "InvalidParameter", "Route table %s is not associated with %s", id, e.ID)
		case remove:
			err = tx.putRoutes(t, slices.Delete(slices.Clone(t.Routes), at, at+1))
		// The table already has the route.
		case at >= 0:
		case slices.ContainsFunc(t.Routes, func(r Route) bool { return r.PrefixList == S3PrefixList }):
			err = errs.New(errs.Exists, RouteExists,
				"route table %s already has a route with destination-prefix-list-id %s", id, S3PrefixList)
		default:
			err = tx.putRoutes(t, append(slices.Clone(t.Routes), route))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteEndpoint deletes an endpoint and its routes or its interfaces.
func (s *Service) DeleteEndpoint(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteEndpoint", account, func(tx *Tx) error {
		st := tx.state()
		e, err := getOwned(tx, st.endpoints, id, read)
		if err != nil {
			return err
		}
		err = tx.changeEndpoint(ctx, *e, EndpointChange{RemoveTables: slices.Collect(st.routedTo.ids(id))})
		for _, nic := range e.Interfaces {
			tx.deleteInterface(read(tx, st.interfaces, nic))
		}
		for _, group := range e.Groups {
			tx.use(group, -1)
		}
		drop(tx, st.endpoints, id)
		tx.use(e.VPC, -1)
		tx.count(quotaOf(account, quotaEndpoints), -1)
		tx.untag(id)
		return err
	})
}

// EachPolicy calls found for the policies of an account's VPC endpoints. It is for operators and does not authorize.
func (s *Service) EachPolicy(_ context.Context, account string, found func(string, *policy.Document)) error {
	nets, err := s.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	for _, e := range nets.Endpoints() {
		if err := policy.Visit(e.ID, e.Policy, found); err != nil {
			return err
		}
	}
	return nil
}
