package provider

import "strings"

// zoneResource completes a Route 53 type with separate tagging calls, because Route 53 does not accept tags on
// creation.
func zoneResource(noun string, r resource) *resource {
	subject := " ResourceId={id} ResourceType=" + strings.ToLower(noun)
	r.service, r.tags = "route53", noun+"Tags"
	r.update = append(r.update, withNoun(r.tags,
		"ChangeTagsForResource RemoveTagKeys={item.Key} removed=% key=Key"+subject,
		"ChangeTagsForResource AddTags={item} added=%"+subject)...)
	r.details = calls{"ListTagsForResource as=" + r.tags + subject + " > ResourceTagSet.Tags"}
	return &r
}

// zoneTypes declares the Route 53 resource types, in the call notation of doc.go.
func zoneTypes() resources {
	return resources{
		"AWS::Route53::HostedZone": zoneResource("HostedZone", resource{
			refused: "HostedZoneFeatures", unchecked: true,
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
			defaults: "HealthCheckConfig.MeasureLatency=false HealthCheckConfig.RequestInterval=30",
			find:     "ListHealthChecks > HealthChecks.CallerReference={token}.Id",
			create:   calls{"CreateHealthCheck * CallerReference={token} > HealthCheck.Id"},
			update:   calls{"UpdateHealthCheck HealthCheckId={id} *=HealthCheckConfig ResetElements"},
			read:     calls{"GetHealthCheck HealthCheckId={id} > HealthCheck"},
			remove:   calls{"DeleteHealthCheck HealthCheckId={id}"},
		}),
		recordType: recordResource(), "AWS::Route53::RecordSetGroup": recordGroupResource(),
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
