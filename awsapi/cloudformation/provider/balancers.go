package provider

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// balancerResource adds the standard ELBv2 calls for a noun such as "TargetGroup" to r. It also handles the
// corresponding attributes property, such as TargetGroupAttributes.
func balancerResource(noun string, r resource) *resource {
	r.service = "elbv2"
	if r.find == "" {
		r.name, r.length, r.unique = "Name", 32, "{Name}"
		r.find = withNoun(noun, "Describe%s Names={Name} > %s.%Arn")[0]
	}
	r.create = withNoun(noun, "Create% * > %s.%Arn")
	r.update = append(r.update, tagCalls("AddTags", "RemoveTags", "ResourceArns={id}")...)
	r.read, r.remove = withNoun(noun, "Describe%s %Arns={id} > %s"), withNoun(noun, "Delete% %Arn={id}")
	r.details = append(r.details, "DescribeTags ResourceArns={id} as=Tags > TagDescriptions.Tags")
	if property := noun + "Attributes"; among(property, r.handled) {
		r.details = append(r.details, withNoun(noun, "Describe%Attributes %Arn={id} as=%Attributes > Attributes")...)
		r.apply = func(j *job) {
			// Reset the attributes that the template no longer sets to their defaults.
			removed := mapItems(without(j.old[property], j.given[property], "Key"), func(a object) any {
				return object{"Key": a["Key"], "Value": defaultAttribute(j.describeExisting(), text(a["Key"]))}
			})
			if removed != nil { // an update that is rolled back may have had unknown keys
				known := j.do(r.details[len(r.details)-1])
				// Keep only the keys that the service knows.
				removed = without(removed, without(removed, known, "Key"), "Key")
			}
			if j.changed(property) {
				j.with(slices.Concat(list(removed), list(j.given[property])),
					withNoun(noun, "Modify%Attributes %Arn={id} Attributes={item} if={item}")[0])
			}
		}
		r.settle = func(j *job) { j.Attributes[noun+"FullName"] = after(after(j.ID, ":"), "loadbalancer/") }
		r.observe = func(j *job, d object) {
			r.settle(j)
			j.onlyDeclared(d, property, "Key")
		}
	}
	return &r
}

// balancerTypes declares the ELBv2 resource types, in the call notation of doc.go.
func balancerTypes() resources {
	const v2, certificate = "AWS::ElasticLoadBalancingV2::",
		"ListenerCertificates ListenerArn={item.Parent} Certificates.CertificateArn={item.Name}"
	return resources{
		v2 + "LoadBalancer": balancerResource("LoadBalancer", resource{
			state: "State.Code", attributes: "SecurityGroups", handled: "LoadBalancerAttributes",
			defaults: "Type=application Scheme=internet-facing",
			hints:    "EnableCapacityReservationProvisionStabilize EnforceSecurityGroupInboundRulesOnPrivateLinkTraffic",
			view: `Name={LoadBalancerName} CanonicalHostedZoneID={CanonicalHostedZoneId} SecurityGroups|[]
				Subnets={AvailabilityZones.SubnetId}`,
			update: calls{
				"SetSubnets LoadBalancerArn={id} Subnets SubnetMappings",
				"SetIpAddressType LoadBalancerArn={id} IpAddressType|ipv4",
				"ec2:" + defaultGroup("{now.VpcId} unless={SecurityGroups}"),
				"SetSecurityGroups LoadBalancerArn={id} SecurityGroups={result} SecurityGroups",
			},
		}),
		v2 + "TargetGroup": balancerResource("TargetGroup", resource{
			handled: "TargetGroupAttributes", refused: "QuicCidEncryption", live: "LoadBalancerArns",
			view: "Name={TargetGroupName} LoadBalancerArns|[]", derive: resetHealthCheck,
			defaults: "TargetType=instance ProtocolVersion=HTTP1 IpAddressType=ipv4",
			update: calls{
				"ModifyTargetGroup * TargetGroupArn={id}",
				"DeregisterTargets TargetGroupArn={id} Targets={item} removed=Targets ignore=InvalidTarget",
				"RegisterTargets TargetGroupArn={id} Targets={items} added=Targets",
			},
			details: calls{"DescribeTargetHealth TargetGroupArn={id} as=Targets > TargetHealthDescriptions.Target"},
		}),
		v2 + "Listener": balancerResource("Listener", resource{
			handled: "ListenerAttributes", unique: "{LoadBalancerArn}|{Port}",
			find:   "DescribeListeners LoadBalancerArn > Listeners.Port={Port}.ListenerArn",
			update: calls{"ModifyListener * ListenerArn={id}"},
			derive: func(j *job, p object) {
				p["Port"] = canonicalNumber(p["Port"])
				j.reset(p, map[string]string{
					"HTTPS": "SslPolicy=ELBSecurityPolicy-2016-08 MutualAuthentication.Mode=off",
					"TLS":   "SslPolicy=ELBSecurityPolicy-2016-08 AlpnPolicy=None",
				}[text(p["Protocol"])])
			},
		}),
		v2 + "ListenerRule": balancerResource("Rule", resource{
			find:   "DescribeRules ListenerArn > Rules.Priority={Priority}.IsDefault=false.RuleArn",
			unique: "{ListenerArn}|{Priority}",
			derive: func(_ *job, p object) { p["Priority"] = canonicalNumber(p["Priority"]) },
			update: calls{
				"ModifyRule * RuleArn={id}", "ModifyRule RuleArn={id} ResetTransforms=true unless={Transforms}",
				"SetRulePriorities RulePriorities.RuleArn={id} RulePriorities.Priority retry=PriorityInUse",
			},
		}),
		v2 + "ListenerCertificate": byCalls("{Certificates.CertificateArn}", "{ListenerArn}", "added",
			"DescribeListenerCertificates ListenerArn={item.Parent}"+
				" > Certificates.IsDefault=false.CertificateArn={item.Name}.CertificateArn",
			"Add"+certificate, "Remove"+certificate).resource("elbv2", "ListenerArn Certificates"),
		v2 + "TrustStore": balancerResource("TrustStore", resource{
			state: "Status", volatile: "NumberOfCaCertificates", update: calls{"ModifyTrustStore * TrustStoreArn={id}"},
		}),
		v2 + "TrustStoreRevocation": {
			service: "elbv2", id: "|{TrustStoreArn}", view: "TrustStoreRevocations={now.RevocationType=CRL}",
			newID: func(*job) string { return strconv.FormatInt(1<<32+rand.Int64N(1<<48), 10) },
			prepare: func(j *job) {
				if len(list(j.given["RevocationContents"])) != 1 {
					j.fail("RevocationContents must have one item.")
				}
			},
			create: calls{"AddTrustStoreRevocations *"},
			read:   calls{"DescribeTrustStoreRevocations TrustStoreArn={2} RevocationIds={1} > TrustStoreRevocations"},
			remove: calls{"RemoveTrustStoreRevocations TrustStoreArn={2} RevocationIds={1}"},
		},
	}
}

func resetHealthCheck(j *job, p object) {
	j.reset(p, "HealthCheckIntervalSeconds=30 HealthCheckPort=traffic-port HealthyThresholdCount=5 "+
		"UnhealthyThresholdCount=2")
	codes := "200-399"
	if protocol := text(p["Protocol"]); among(protocol, "HTTP HTTPS") {
		j.reset(p, "HealthCheckTimeoutSeconds=5 HealthCheckProtocol="+protocol)
		codes = "200"
	}
	// Defaults for the other protocols; reset does not overwrite the values set above.
	j.reset(p, "HealthCheckTimeoutSeconds=10 HealthCheckProtocol=TCP")
	if p["ProtocolVersion"] == "GRPC" {
		j.reset(p, "HealthCheckPath=/AWS.ALB/healthcheck Matcher.GrpcCode=12")
	} else if among(text(firstNonEmpty(p["HealthCheckProtocol"], p["Protocol"])), "HTTP HTTPS") {
		j.reset(p, "HealthCheckPath=/ Matcher.HttpCode="+codes)
	}
}

// defaultAttribute returns the default of an attribute of a load balancer, a target group or a listener.
func defaultAttribute(d object, key string) any {
	protocol := text(d["Protocol"])
	switch key {
	case "load_balancing.cross_zone.enabled":
		return cmp.Or(map[any]string{"application": "true", "network": "false"}[d["Type"]],
			"use_load_balancer_configuration")
	case "stickiness.type":
		return cmp.Or(map[string]string{"HTTP": "lb_cookie", "HTTPS": "lb_cookie"}[protocol], "source_ip")
	case "ipv6.deny_all_igw_traffic":
		return d["Scheme"] == "internal"
	case "preserve_client_ip.enabled":
		return strings.Contains(protocol, "UDP") || protocol == "TCP" && d["TargetType"] != "ip"
	case "deregistration_delay.connection_termination.enabled":
		return strings.Contains(protocol, "UDP")
	}
	// Each entry is a key suffix and its default. The first match wins.
	for _, word := range words(`http2.enabled=true server.enabled=true connection_termination.enabled=true enabled=false
		idle_timeout.timeout_seconds=60 keep_alive.seconds=3600 idle_timeout.seconds=350 delay.timeout_seconds=300
		cookie.duration_seconds=86400 seconds=0 per_subnet=0 mitigation_mode=defensive processing.mode=append
		algorithm.type=round_robin anomaly_mitigation=off routing_policy=any_availability_zone count=1 percentage=off`) {
		if ending, value, _ := strings.Cut(word, "="); strings.HasSuffix(key, ending) {
			return value
		}
	}
	return ""
}
