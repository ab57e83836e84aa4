// Package route53 serves Amazon Route 53 (https://docs.aws.amazon.com/Route53/latest/APIReference/). It authorizes
// requests and converts API types; core/services/hostedzone has the business logic.
package route53

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/route53/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/hostedzone"
)

type service struct{ zones *hostedzone.Service }

// Service returns Route 53.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: hostedzone.Declaration(), Open: open}
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := service{env.Zones}
	actions := map[string]awsjson.Action{
		"CreateHostedZone":              awsjson.Do(findNewZone, s.createHostedZone),
		"GetHostedZone":                 awsjson.Do(findZone, s.getHostedZone),
		"UpdateHostedZoneComment":       awsjson.Do(findZone, updateHostedZoneComment),
		"DeleteHostedZone":              awsjson.Do(findZone, deleteHostedZone),
		"GetDNSSEC":                     awsjson.Do(findZone, getDNSSEC),
		"AssociateVPCWithHostedZone":    awsjson.Do(findZone, s.associateVPC),
		"DisassociateVPCFromHostedZone": awsjson.Do(findZone, s.disassociateVPC),
		"GetHostedZoneCount":            awsjson.Do(findZones, getHostedZoneCount),
		"ListHostedZones":               awsjson.Do(findZones, listHostedZones),
		"ListHostedZonesByName":         awsjson.Do(findZones, listHostedZonesByName),
		"ListHostedZonesByVPC":          awsjson.Do(findZones, s.listHostedZonesByVPC),

		"ChangeResourceRecordSets": awsjson.Do(findZone, s.changeResourceRecordSets),
		"ListResourceRecordSets":   awsjson.Do(findZone, listResourceRecordSets),
		"GetChange":                awsjson.Do(findChange, s.getChange),

		"CreateHealthCheck":    awsjson.Do(findChecks, s.createHealthCheck),
		"GetHealthCheck":       awsjson.Do(findCheck, s.getHealthCheck),
		"GetHealthCheckStatus": awsjson.Do(findCheck, s.getHealthCheckStatus),
		"UpdateHealthCheck":    awsjson.Do(findCheck, s.updateHealthCheck),
		"DeleteHealthCheck":    awsjson.Do(findCheck, deleteHealthCheck),
		"GetHealthCheckCount":  awsjson.Do(findChecks, getHealthCheckCount),
		"ListHealthChecks":     awsjson.Do(findChecks, s.listHealthChecks),

		"CreateReusableDelegationSet": awsjson.Do(findSets, s.createDelegationSet),
		"GetReusableDelegationSet":    awsjson.Do(findSet, getDelegationSet),
		"DeleteReusableDelegationSet": awsjson.Do(findSet, deleteDelegationSet),
		"ListReusableDelegationSets":  awsjson.Do(findSets, listDelegationSets),

		"ChangeTagsForResource": awsjson.Do(findTagged, changeTagsForResource),
		"ListTagsForResource":   awsjson.Do(findTagged, listTagsForResource),
		"ListTagsForResources":  awsjson.Do(findAllTagged, listTagsForResources),
	}
	for name, action := range actions {
		actions[name] = awsjson.InTransaction(s.zones.Tables, action)
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Actions: actions, Invalid: string(hostedzone.InvalidInput),
		Namespace: "https://route53.amazonaws.com/doc/2013-04-01/",
		Tagging:   awshttp.Tagging{Service: "route53", Action: tagAction},
	})
}

func invalid(format string, args ...any) error {
	return hostedzone.Refuse(hostedzone.InvalidInput, format, args...)
}

// location returns the header Location for a new resource. Clients do not follow it.
func location(path string) *string { return new("https://route53.amazonaws.com/2013-04-01" + path) }

// bare returns an ID without a prefix such as /hostedzone/.
func bare(id string) string { return id[strings.LastIndexByte(id, '/')+1:] }

// require requires permission for the request's action on a resource with the given tags.
func require(r *awsjson.Request, resource string, have map[string]string, in any) {
	keys := conditions(in)
	tags.AddResource(keys, tags.FromMap(have))
	r.Require(iam.Request{Resource: arn.Format("route53", "", "", resource), Context: keys})
}

// conditions returns the condition keys of a request.
func conditions(in any) tags.Conditions {
	keys := tags.Conditions{}
	var vpc *model.VPC
	switch in := in.(type) {
	case *model.CreateHostedZoneRequest:
		vpc = in.VPC
	case *model.AssociateVPCWithHostedZoneRequest:
		vpc = in.VPC
	case *model.DisassociateVPCFromHostedZoneRequest:
		vpc = in.VPC
	case *model.ListHostedZonesByVPCRequest:
		vpc = &model.VPC{VPCId: &in.VPCId, VPCRegion: in.VPCRegion}
	case *model.ChangeTagsForResourceRequest:
		keys["aws:tagkeys"] = in.RemoveTagKeys
		tags.AddRequest(keys, decodeTags(in.AddTags)...)
	case *model.ChangeResourceRecordSetsRequest:
		add := func(key, value string) {
			if key = "route53:changeresourcerecordsets" + key; !slices.Contains(keys[key], value) {
				keys[key] = append(keys[key], value)
			}
		}
		for _, c := range in.ChangeBatch.Changes {
			name, _ := hostedzone.ParseName(*c.ResourceRecordSet.Name) // the action refuses a bad name
			add("normalizedrecordnames", name.Bare())
			add("recordtypes", c.ResourceRecordSet.Type)
			add("actions", c.Action)
		}
	}
	if vpc != nil {
		keys["route53:vpcs"] = []string{"VPCId=" + *vpc.VPCId + ",VPCRegion=" + vpc.VPCRegion}
	}
	return keys
}

// listing is a request about all resources of a table.
type listing[T any] struct {
	tx    table.Tx
	all   []*T
	limit int
}

func findAll[T any](r *awsjson.Request, t *table.Table[T], in any) (l listing[T], err error) {
	r.Require(iam.Request{Context: conditions(in)})
	if l.limit, err = limitOf(awshttp.Text(in, "MaxItems"), 100); err != nil {
		return l, err
	}
	l.tx = r.Tx
	l.all, err = hostedzone.All(t, r.Tx.View, r.Tx.Account, "")
	return l, err
}

func limitOf(text string, most int) (int, error) {
	n, err := strconv.Atoi(cmp.Or(text, strconv.Itoa(most)))
	if err != nil || n < 1 {
		return 0, invalid("MaxItems must be a positive number.")
	}
	return min(n, most), nil
}

// page returns the page that begins at a position, and the first item of the next page or a zero item.
func (l listing[T]) page(from string, position func(*T) string) (page []*T, next T) {
	page = slices.DeleteFunc(l.all, func(item *T) bool { return position(item) < from })
	slices.SortFunc(page, func(a, b *T) int { return strings.Compare(position(a), position(b)) })
	if len(page) > l.limit {
		return page[:l.limit], *page[l.limit]
	}
	return page, next
}

func (l listing[T]) maxItems() *string { return new(strconv.Itoa(l.limit)) }
