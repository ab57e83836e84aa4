package route53

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

// setCall is a request with the delegation set that it names.
type setCall struct {
	*hostedzone.DelegationSet
	tx table.Tx
}

type setListing = listing[hostedzone.DelegationSet]

func loadSet(tx table.Tx, id string) (*hostedzone.DelegationSet, error) {
	set, err := hostedzone.DelegationSets.Load(tx, id)
	if set == nil && err == nil {
		return nil, hostedzone.Refuse("NoSuchDelegationSet", "No delegation set found with ID: %s", id)
	}
	return set, err
}

func findSet[In any](_ context.Context, r *awsjson.Request, in In) (setCall, error) {
	id := bare(awshttp.Text(in, "Id"))
	require(r, "delegationset/"+id, nil, in)
	set, err := loadSet(r.Tx, id)
	return setCall{set, r.Tx}, err
}

func findSets[In any](_ context.Context, r *awsjson.Request, in In) (setListing, error) {
	return findAll(r, &hostedzone.DelegationSets, in)
}

func encodeSet(set *hostedzone.DelegationSet) model.DelegationSet {
	return model.DelegationSet{
		Id: new("/delegationset/" + set.ID), CallerReference: &set.Reference, NameServers: set.NameServers,
	}
}

func (s service) createDelegationSet(
	_ context.Context, l setListing, in *model.CreateReusableDelegationSetRequest,
) (*model.CreateReusableDelegationSetResponse, error) {
	if slices.ContainsFunc(l.all, func(o *hostedzone.DelegationSet) bool { return o.Reference == in.CallerReference }) {
		return nil, hostedzone.Refuse("DelegationSetAlreadyCreated", "A delegation set has this caller reference.")
	}
	set := &hostedzone.DelegationSet{
		ID: hostedzone.NewID("N"), Reference: in.CallerReference, NameServers: s.zones.NameServers,
	}
	return &model.CreateReusableDelegationSetResponse{
		DelegationSet: new(encodeSet(set)), Location: location("/delegationset/" + set.ID),
	}, hostedzone.DelegationSets.Put(l.tx, set.ID, set)
}

func getDelegationSet(
	_ context.Context, c setCall, _ *model.GetReusableDelegationSetRequest,
) (*model.GetReusableDelegationSetResponse, error) {
	return &model.GetReusableDelegationSetResponse{DelegationSet: new(encodeSet(c.DelegationSet))}, nil
}

func deleteDelegationSet(
	_ context.Context, c setCall, _ *model.DeleteReusableDelegationSetRequest,
) (*model.DeleteReusableDelegationSetResponse, error) {
	all, err := hostedzone.All(&hostedzone.Zones, c.tx.View, c.tx.Account, "")
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(all, func(z *hostedzone.Zone) bool { return z.DelegationSet == c.ID }) {
		return nil, hostedzone.Refuse("DelegationSetInUse", "A hosted zone uses the delegation set.")
	}
	return &model.DeleteReusableDelegationSetResponse{}, hostedzone.DelegationSets.Delete(c.tx, c.ID)
}

func listDelegationSets(
	_ context.Context, l setListing, in *model.ListReusableDelegationSetsRequest,
) (*model.ListReusableDelegationSetsResponse, error) {
	page, next := l.page(in.Marker, func(set *hostedzone.DelegationSet) string { return set.ID })
	return &model.ListReusableDelegationSetsResponse{
		DelegationSets: opt.Map(page, encodeSet), Marker: opt.NonZero(in.Marker), MaxItems: l.maxItems(),
		IsTruncated: new(next.ID != ""), NextMarker: opt.NonZero(next.ID),
	}, nil
}
