package ec2api

import (
	"context"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) encodePrefixList(l *network.PrefixList, t tags.Set) *model.ManagedPrefixList {
	out := &model.ManagedPrefixList{
		PrefixListId: &l.ID, PrefixListName: &l.Name, OwnerId: &l.Account, State: &l.State, AddressFamily: new("IPv4"),
		// The S3 prefix list's owner is "AWS", which is lowercase in ARNs.
		PrefixListArn: new(s.cfg.Policy.ARN(strings.ToLower(l.Account), "prefix-list", l.ID)),
		Tags:          encodeTagsNonNil(t),
	}
	if l.IPv6 {
		out.AddressFamily = new("IPv6")
	}
	if l.ID != network.S3PrefixList {
		out.MaxEntries, out.Version = &l.MaxEntries, &l.Version
	}
	return out
}

func decodeListEntry(e model.AddPrefixListEntry) (network.PrefixListEntry, error) {
	cidr, err := anyCIDR("cidr", opt.Value(e.Cidr))
	return network.PrefixListEntry{CIDR: cidr, Description: opt.Value(e.Description)}, err
}

var managedListFilters = filter.Set[model.ManagedPrefixList]{
	Fields: filter.Fields[model.ManagedPrefixList](filterNames("DescribeManagedPrefixLists"), nil),
	Tags:   func(x *model.ManagedPrefixList) map[string]string { return tagMap(x.Tags) },
}

// createManagedPrefixList creates a prefix list.
func (s *Server) createManagedPrefixList(
	ctx context.Context, c *Call, in *model.CreateManagedPrefixListRequest,
) (*model.CreateManagedPrefixListResult, error) {
	if f := *in.AddressFamily; f != "IPv4" && f != "IPv6" {
		return nil, queryerr.Value("addressFamily", f)
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "prefix-list")
	if err != nil {
		return nil, err
	}
	entries, err := decodeEach(in.Entries, decodeListEntry)
	if err != nil {
		return nil, err
	}
	l, err := s.network.CreatePrefixList(ctx, c.Account(), network.PrefixList{
		Name: *in.PrefixListName, IPv6: *in.AddressFamily == "IPv6", MaxEntries: *in.MaxEntries, Entries: entries,
	}, tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateManagedPrefixListResult{PrefixList: s.encodePrefixList(l, tagged)}, nil
}

// modifyManagedPrefixList changes the name, the size or the entries of a prefix list.
func (s *Server) modifyManagedPrefixList(
	ctx context.Context, c *Call, in *model.ModifyManagedPrefixListRequest,
) (*model.ModifyManagedPrefixListResult, error) {
	add, err := decodeEach(in.AddEntries, decodeListEntry)
	if err != nil {
		return nil, err
	}
	remove, err := decodeEach(in.RemoveEntries, func(e model.RemovePrefixListEntry) (netip.Prefix, error) {
		return anyCIDR("cidr", opt.Value(e.Cidr))
	})
	if err != nil {
		return nil, err
	}
	l, err := s.network.ModifyPrefixList(ctx, c.Account(), *in.PrefixListId, network.PrefixListChange{
		Name: in.PrefixListName, MaxEntries: in.MaxEntries, CurrentVersion: in.CurrentVersion, Add: add, Remove: remove,
	})
	if err != nil {
		return nil, err
	}
	return &model.ModifyManagedPrefixListResult{PrefixList: s.encodePrefixList(l, nil)}, nil
}

// restoreManagedPrefixListVersion makes a new version with the entries of an earlier version.
func (s *Server) restoreManagedPrefixListVersion(
	ctx context.Context, c *Call, in *model.RestoreManagedPrefixListVersionRequest,
) (*model.RestoreManagedPrefixListVersionResult, error) {
	l, err := s.network.ModifyPrefixList(ctx, c.Account(), *in.PrefixListId,
		network.PrefixListChange{CurrentVersion: in.CurrentVersion, Restore: in.PreviousVersion})
	if err != nil {
		return nil, err
	}
	return &model.RestoreManagedPrefixListVersionResult{PrefixList: s.encodePrefixList(l, nil)}, nil
}

// deleteManagedPrefixList deletes a prefix list that nothing refers to.
func (s *Server) deleteManagedPrefixList(
	ctx context.Context, c *Call, in *model.DeleteManagedPrefixListRequest,
) (*model.DeleteManagedPrefixListResult, error) {
	l, err := s.network.DeletePrefixList(ctx, c.Account(), *in.PrefixListId)
	if err != nil {
		return nil, err
	}
	out := s.encodePrefixList(l, nil)
	out.State = new("delete-complete")
	return &model.DeleteManagedPrefixListResult{PrefixList: out}, nil
}

// describeManagedPrefixLists lists the account's prefix lists and the S3 prefix list.
func (s *Server) describeManagedPrefixLists(
	ctx context.Context, c *Call, in *model.DescribeManagedPrefixListsRequest,
) (*model.DescribeManagedPrefixListsResult, error) {
	page, next, err := networkListing[network.PrefixList, model.ManagedPrefixList]{
		kind: ids.PrefixList, asked: in.PrefixListIds, filters: managedListFilters,
		records: c.nets.PrefixLists, encode: s.encodePrefixList,
		recordID: func(r *network.PrefixList) string { return r.ID },
		itemID:   func(x *model.ManagedPrefixList) string { return *x.PrefixListId },
	}.page(ctx, s, c)
	return &model.DescribeManagedPrefixListsResult{PrefixLists: page, NextToken: next}, err
}

var serviceListFilters = filter.Set[model.PrefixList]{
	Fields: filter.Fields[model.PrefixList](filterNames("DescribePrefixLists"), nil),
}

// describePrefixLists lists the service prefix lists. Only S3 has one.
func (s *Server) describePrefixLists(
	_ context.Context, c *Call, in *model.DescribePrefixListsRequest,
) (*model.DescribePrefixListsResult, error) {
	// A nil version selects the current one.
	l, err := s.network.PrefixList(c.Account(), network.S3PrefixList, nil)
	if err != nil {
		return nil, err
	}
	cidrs := encodeEach(l.Entries, func(e network.PrefixListEntry) string { return e.CIDR.String() })
	page, _, err := listing[model.PrefixList]{
		items: []model.PrefixList{{PrefixListId: &l.ID, PrefixListName: &l.Name, Cidrs: cidrs}},
		id:    func(l *model.PrefixList) string { return *l.PrefixListId },
		kind:  ids.PrefixList, asked: in.PrefixListIds, filters: serviceListFilters,
	}.page(c)
	return &model.DescribePrefixListsResult{PrefixLists: page}, err
}

// getManagedPrefixListEntries lists the entries of a version of a prefix list.
func (s *Server) getManagedPrefixListEntries(
	_ context.Context, c *Call, in *model.GetManagedPrefixListEntriesRequest,
) (*model.GetManagedPrefixListEntriesResult, error) {
	l, err := s.network.PrefixList(c.Account(), *in.PrefixListId, in.TargetVersion)
	if err != nil {
		return nil, err
	}
	page, next, err := listing[model.PrefixListEntry]{
		items: encodeEach(l.Entries, func(e network.PrefixListEntry) model.PrefixListEntry {
			return model.PrefixListEntry{Cidr: new(e.CIDR.String()), Description: optional(e.Description)}
		}),
		id: func(e *model.PrefixListEntry) string { return *e.Cidr },
	}.page(c)
	return &model.GetManagedPrefixListEntriesResult{Entries: page, NextToken: next}, err
}

// getManagedPrefixListAssociations lists the account's security groups and route tables that refer to a prefix list.
func (s *Server) getManagedPrefixListAssociations(
	_ context.Context, c *Call, in *model.GetManagedPrefixListAssociationsRequest,
) (*model.GetManagedPrefixListAssociationsResult, error) {
	l, err := s.network.PrefixList(c.Account(), *in.PrefixListId, nil)
	if err != nil {
		return nil, err
	}
	page, next, err := listing[model.PrefixListAssociation]{
		items: encodeEach(c.nets.PrefixListUsers(l.ID), func(id string) model.PrefixListAssociation {
			return model.PrefixListAssociation{ResourceId: &id, ResourceOwner: new(c.Account())}
		}),
		id: func(a *model.PrefixListAssociation) string { return *a.ResourceId },
	}.page(c)
	return &model.GetManagedPrefixListAssociationsResult{PrefixListAssociations: page, NextToken: next}, err
}
