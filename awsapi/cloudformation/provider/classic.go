package provider

import (
	"slices"
	"strings"
)

const classic = " LoadBalancerName={id} "

// classicTypes declares the Classic Load Balancer resource types, in the call notation of doc.go.
func classicTypes() resources {
	const (
		modify     = "ModifyLoadBalancerAttributes" + classic + "LoadBalancerAttributes."
		attributes = "DescribeLoadBalancerAttributes" + classic + "as="
	)
	return resources{"AWS::ElasticLoadBalancing::LoadBalancer": {
		service: "elb", name: "LoadBalancerName", length: 32, id: "{LoadBalancerName}",
		handled: "Listeners Policies AppCookieStickinessPolicy LBCookieStickinessPolicy",
		derive:  deriveClassic, apply: applyPolicies,
		defaults: "Scheme=internet-facing", replaceIf: inPlace("AvailabilityZones HealthCheck Subnets"),
		create: calls{"CreateLoadBalancer *"},
		update: calls{
			"RemoveTags LoadBalancerNames={id} Tags={items.Key} removed=Tags key=Key",
			"AddTags LoadBalancerNames={id} Tags={items} added=Tags",
			"EnableAvailabilityZonesForLoadBalancer" + classic + "AvailabilityZones={items} added=AvailabilityZones",
			"AttachLoadBalancerToSubnets" + classic + "Subnets={item} added=Subnets ignore=InvalidConfigurationRequest",
			"DisableAvailabilityZonesForLoadBalancer" + classic + "AvailabilityZones={items} removed=AvailabilityZones",
			"DetachLoadBalancerFromSubnets" + classic + "Subnets={items} removed=Subnets have={now.Subnets}",
			// Attach again, for a subnet whose zone was still occupied by an old subnet.
			"AttachLoadBalancerToSubnets" + classic + "Subnets={items} added=Subnets have={now.Subnets}",
			"ec2:DescribeSecurityGroups " + filter("vpc-id", "{now.VPCId}") +
				" unless={SecurityGroups} > SecurityGroups",
			"ApplySecurityGroupsToLoadBalancer" + classic + `SecurityGroups={result.GroupName=default.GroupId}
				SecurityGroups={result.GroupName=default_elb_shared.GroupId} SecurityGroups`,
			"DeleteLoadBalancerListeners" + classic + "LoadBalancerPorts={items.LoadBalancerPort} removed=Listeners " +
				"have={now.ListenerDescriptions.Listener}",
			"CreateLoadBalancerListeners" + classic + "Listeners={items} added=Listeners",
			"ConfigureHealthCheck" + classic + `HealthCheck.Target=TCP:{CheckedPort}
				HealthCheck.Interval=30 HealthCheck.Timeout=5 HealthCheck.HealthyThreshold=10
				HealthCheck.UnhealthyThreshold=2 HealthCheck`,
			modify + "CrossZoneLoadBalancing={CrossZone|false}",
			modify + "ConnectionSettings={ConnectionSettings|60}",
			modify + `ConnectionDraining.Enabled={ConnectionDrainingPolicy.Enabled|false}
				LoadBalancerAttributes.ConnectionDraining.Timeout={ConnectionDrainingPolicy.Timeout|300}`,
			modify + "AccessLog.Enabled=false LoadBalancerAttributes.AccessLog={AccessLoggingPolicy} " +
				"retry=InvalidConfigurationRequest",
			"RegisterInstancesWithLoadBalancer" + classic + "Instances={items} added=Instances",
			"DeregisterInstancesFromLoadBalancer" + classic + "Instances={items} removed=Instances " +
				"have={now.Instances.InstanceId}",
		},
		read: calls{"DescribeLoadBalancers LoadBalancerNames={id} > LoadBalancerDescriptions"},
		details: calls{
			"DescribeTags LoadBalancerNames={id} as=Tags > TagDescriptions.Tags",
			attributes + "CrossZone > LoadBalancerAttributes.CrossZoneLoadBalancing.Enabled",
			attributes + "ConnectionSettings > LoadBalancerAttributes.ConnectionSettings",
			attributes + "ConnectionDrainingPolicy > LoadBalancerAttributes.ConnectionDraining",
			attributes + "AccessLoggingPolicy > LoadBalancerAttributes.AccessLog",
		},
		view: `Listeners={ListenerDescriptions.Listener} Instances={Instances.InstanceId} -Policies
			CanonicalHostedZoneName={DNSName}`,
		remove: calls{"DeleteLoadBalancer" + classic},
	}}
}

// deriveClassic builds AllPolicies from the three kinds of policies, and Bindings from their port assignments.
func deriveClassic(j *job, p object) {
	if j.Previous != nil && p["HealthCheck"] == nil { // the default of a new load balancer
		p["CheckedPort"] = get(p, "Listeners.0.InstancePort")
	}
	bindings := object{}
	bind := func(member string, port, names any) {
		key := text(object{member: text(port)})
		bindings[key] = slices.Concat(list(bindings[key]), without(names, bindings[key], ""))
	}
	p["Listeners"] = mapItems(p["Listeners"], func(l object) any {
		bind("LoadBalancerPort", l["LoadBalancerPort"], l["PolicyNames"])
		delete(l, "PolicyNames")
		for _, name := range words("Protocol InstanceProtocol LoadBalancerPort InstancePort") {
			l[name] = strings.ToUpper(text(l[name]))
		}
		return compact(l)
	})
	general := mapItems(p["Policies"], func(policy object) any {
		for _, member := range words("LoadBalancerPort InstancePort") {
			for _, port := range list(policy[member+"s"]) {
				bind(member, port, policy["PolicyName"])
			}
		}
		return object{"PolicyName": policy["PolicyName"], "PolicyTypeName": text(policy["PolicyType"]),
			"PolicyAttributes": list(mapItems(policy["Attributes"],
				renaming("Name=AttributeName Value=AttributeValue")))}
	})
	p["AllPolicies"] = slices.Concat(list(general), list(p["AppCookieStickinessPolicy"]),
		list(p["LBCookieStickinessPolicy"]))
	p["Bindings"] = pairs(compact(bindings))
}

// applyPolicies recreates a policy if it has changed. No port may use the policy meanwhile.
func applyPolicies(j *job) {
	bind := func(binding, names any, options string) {
		in, action := copyOf(document(get(binding, "Key"))), "SetLoadBalancerPoliciesOfListener"
		in["PolicyNames"] = names
		if in["InstancePort"] != nil {
			action = "SetLoadBalancerPoliciesForBackendServer"
		}
		j.with(in, action+classic+"*=item "+options)
	}
	stale := without(j.old["AllPolicies"], j.given["AllPolicies"], "")
	unbound := without(j.old["Bindings"], j.given["Bindings"], "Key")
	// Any port may use a stale policy, so unbind them all; they are bound again below.
	if len(stale) > 0 {
		unbound = slices.Concat(unbound, list(j.given["Bindings"]))
	}
	for _, binding := range unbound {
		bind(binding, []any{}, "ignore=NotFound")
	}
	j.do("DeleteLoadBalancerPolicy" + classic + "*=item removed=AllPolicies")
	for _, policy := range without(j.given["AllPolicies"], j.old["AllPolicies"], "") {
		action := "CreateLBCookieStickinessPolicy"
		if get(policy, "PolicyTypeName") != nil {
			action = "CreateLoadBalancerPolicy"
		} else if get(policy, "CookieName") != nil {
			action = "CreateAppCookieStickinessPolicy"
		}
		j.with(policy, action+classic+"*=item ignore=DuplicatePolicyName")
	}
	if j.changed("AllPolicies", "Bindings", "Listeners") {
		for _, binding := range list(j.given["Bindings"]) {
			bind(binding, get(binding, "Value"), "")
		}
	}
}
