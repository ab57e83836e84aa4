package provider

import (
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack"
)

const (
	recordMembers = "Name Type SetIdentifier Weight Failover MultiValueAnswer TTL ResourceRecords AliasTarget " +
		"HealthCheckId"
	changeRecord = "ChangeResourceRecordSets HostedZoneId={2} ChangeBatch.Comment ChangeBatch.Changes.Action="
	recordIs     = " ChangeBatch.Changes.ResourceRecordSet="
)

// zoneResource adds the calls for the tags, which Route 53 cannot take at a creation.
func zoneResource(noun string, r resource) *resource {
	subject := " ResourceId={id} ResourceType=" + strings.ToLower(noun)
	r.service, r.tags = "route53", noun+"Tags"
	r.update = append(r.update, naming(r.tags, "ChangeTagsForResource RemoveTagKeys={item.Key} removed=% key=Key"+subject,
		"ChangeTagsForResource AddTags={item} added=%"+subject)...)
	r.details = calls{"ListTagsForResource as=" + r.tags + subject + " > ResourceTagSet.Tags"}
	return &r
}

func zoneTypes() resources {
	group := attachment{exclusive: true, places: recordPlaces, get: findRecord, put: putRecord}
	return resources{
		"AWS::Route53::HostedZone": zoneResource("HostedZone", resource{
			refused: "HostedZoneFeatures", unchecked: true, adjust: replaceForPrivacy,
			view: "NameServers={DelegationSet.NameServers|[]} HostedZoneConfig={HostedZone.Config}",
			locate: func(j *job) any {
				return after(j.do("ListHostedZones > HostedZones.CallerReference={token}.0.Id"), "/")
			},
			derive:  func(_ *job, p object) { p["VPC"] = first(p["VPCs"]) },
			create:  calls{"CreateHostedZone * CallerReference={token} > HostedZone.Id"},
			created: func(j *job) { j.ID = after(j.ID, "/") },
			update: calls{
				"UpdateHostedZoneComment Id={id} Comment={HostedZoneConfig.Comment|}",
				"AssociateVPCWithHostedZone HostedZoneId={id} VPC={item} added=VPCs have={now.VPCs}",
				"DisassociateVPCFromHostedZone HostedZoneId={id} VPC={item} removed=VPCs have={now.VPCs}",
			},
			read:   calls{"GetHostedZone Id={id}"},
			remove: calls{"DeleteHostedZone Id={id}"},
		}),
		"AWS::Route53::HealthCheck": zoneResource("HealthCheck", resource{
			view: "HealthCheckId={id}", unchecked: true, derive: resetZoneCheck,
			find:   "ListHealthChecks > HealthChecks.CallerReference={token}.Id",
			create: calls{"CreateHealthCheck * CallerReference={token} > HealthCheck.Id"},
			update: calls{"UpdateHealthCheck HealthCheckId={id} *=HealthCheckConfig ResetElements"},
			read:   calls{"GetHealthCheck HealthCheckId={id} > HealthCheck"},
			remove: calls{"DeleteHealthCheck HealthCheckId={id}"},
		}),
		"AWS::Route53::RecordSet": {
			service: "route53", id: "{Name}|{HostedZoneId}|{Type}|{SetIdentifier}", adjust: deleteFirst,
			replaces: "Name Type SetIdentifier", handled: recordMembers + " HostedZoneId HostedZoneName",
			view:    "Ref={1} ResourceRecords={ResourceRecords.Value} -Name",
			prepare: func(j *job) { j.given["HostedZoneId"] = zoneOf(j, j.given) },
			derive: func(_ *job, p object) {
				if name := get(p, "AliasTarget.DNSName"); name != nil {
					set(p, "AliasTarget.DNSName", domainName(name))
				}
				p["Record"] = recordOf(p)
			},
			create: calls{changeRecord + "CREATE" + recordIs + "{Record}"},
			update: calls{changeRecord + "UPSERT" + recordIs + "{Record}"},
			remove: calls{changeRecord + "DELETE" + recordIs + "{now}"},
			describe: func(j *job) any {
				return findRecord(j, object{
					"Name": j.value("{1}"), "Zone": j.value("{2}"), "Type": j.value("{3}"), "Set": j.value("{4}"),
				})
			},
		},
		"AWS::Route53::RecordSetGroup": group.resource("route53", "Comment HostedZoneId HostedZoneName"+
			strings.ReplaceAll(" HostedZoneId HostedZoneName "+recordMembers, " ", " RecordSets.")),
	}
}

// replaceForPrivacy replaces a zone that becomes private or public.
func replaceForPrivacy(t *stack.Type) {
	usual := t.Replaces
	t.Replaces = func(property string, before, after *stack.Spec) bool {
		return usual(property, before, after) ||
			property == "VPCs" && isEmpty(before.Properties[property]) != isEmpty(after.Properties[property])
	}
}

func resetZoneCheck(j *job, p object) {
	const config = "HealthCheckConfig."
	j.reset(p, config+"FailureThreshold=3 "+config+"Inverted=false "+config+
		"InsufficientDataHealthStatus=LastKnownStatus")
	for _, name := range words("FullyQualifiedDomainName Regions ResourcePath ChildHealthChecks") {
		if j.Previous != nil && get(j.Previous.Properties, config+name) != nil && get(p, config+name) == nil {
			p["ResetElements"] = append(list(p["ResetElements"]), name)
		}
	}
}

// domainName returns one spelling of a name. Route 53 shows unusual characters in octal.
func domainName(v any) string {
	name := text(v)
	if plain, err := strconv.Unquote(`"` + name + `"`); err == nil {
		name = plain
	}
	return strings.TrimSuffix(strings.ToLower(name), ".") + "."
}

func recordOf(p object) object {
	record := object{}
	for _, name := range words(recordMembers) {
		set(record, name, either(p[name]))
	}
	if record["AliasTarget"] != nil {
		set(record, "AliasTarget.EvaluateTargetHealth", either(get(p, "AliasTarget.EvaluateTargetHealth"), false))
	}
	return record
}

// zoneOf returns the id of the zone that properties name by its id or its name.
func zoneOf(j *job, p object) string {
	if !isEmpty(p["HostedZoneId"]) {
		return after(p["HostedZoneId"], "/")
	}
	found := list(j.with(domainName(p["HostedZoneName"]), "ListHostedZones > HostedZones.Name={item}.Id"))
	if len(found) != 1 {
		j.fail("HostedZoneName must name exactly one hosted zone, but %d zones are named '%s'.", len(found),
			text(p["HostedZoneName"]))
	}
	return after(first(found), "/")
}

func recordPlaces(j *job) object {
	places, common := object{}, ""
	if either(j.given["HostedZoneId"], j.given["HostedZoneName"]) != nil {
		common = zoneOf(j, j.given)
	}
	for _, item := range list(j.given["RecordSets"]) {
		p, zone := copyOf(item), common
		if zone == "" {
			zone = zoneOf(j, p)
		}
		place := text(compact(object{
			"Zone": zone, "Name": domainName(p["Name"]), "Type": p["Type"], "Set": text(p["SetIdentifier"]),
		}))
		if places[place] != nil {
			j.fail("The group has the record %s twice.", place)
		}
		places[place] = recordOf(p)
	}
	return places
}

func findRecord(j *job, place object) any {
	record := j.with(place, `ListResourceRecordSets HostedZoneId={item.Zone} MaxItems=1 StartRecordName={item.Name}
		StartRecordType={item.Type} StartRecordIdentifier={item.Set}`+
		" > ResourceRecordSets.Type={item.Type}.SetIdentifier={item.Set}.0")
	if domainName(get(record, "Name")) != domainName(place["Name"]) {
		return nil
	}
	return record
}

func putRecord(j *job, place object, record any) {
	action := "UPSERT"
	if record == nil {
		action, record = "DELETE", findRecord(j, place)
	}
	place["Record"] = record
	j.with(place, changeRecord+action+recordIs+"{item.Record} HostedZoneId={item.Zone}")
}
