package elbv2

import (
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func balancerAttributes(b *balancer.Balancer) attributes {
	a := &b.Attributes
	all := attributes{
		"load_balancing.cross_zone.enabled":      boolean(&a.CrossZone),
		"dns_record.client_routing_policy":       routingPolicy(&a.ZoneAffinity),
		"secondary_ips.auto_assigned.per_subnet": fixed("0"),
	}
	if b.Type == balancer.Application {
		all = attributes{
			"client_keep_alive.seconds":         number(&a.KeepAliveSeconds, balancer.DefaultKeepAliveSeconds),
			"idle_timeout.timeout_seconds":      number(&a.IdleSeconds, 0),
			"load_balancing.cross_zone.enabled": fixed("true"),
			"waf.fail_open.enabled":             boolean(&a.WAFFailOpen),

			"routing.http.desync_mitigation_mode":                      text(&a.Desync, "defensive"),
			"routing.http.drop_invalid_header_fields.enabled":          boolean(&a.DropInvalidHeaders),
			"routing.http.preserve_host_header.enabled":                boolean(&a.PreserveHost),
			"routing.http.x_amzn_tls_version_and_cipher_suite.enabled": boolean(&a.TLSHeaders),
			"routing.http.xff_client_port.enabled":                     boolean(&a.ForwardedForPort),
			"routing.http.xff_header_processing.mode":                  text(&a.ForwardedFor, ""),
			"routing.http2.enabled":                                    boolean(&a.HTTP2),
		}
		all.addLog("connection_logs", &a.ConnectionLog)
		all.addLog("health_check_logs", &a.HealthLog)
	}
	all.addLog("access_logs", &a.AccessLog)
	all["deletion_protection.enabled"] = boolean(&a.DeletionProtection)
	all["ipv6.deny_all_igw_traffic"] = text(&a.DenyGateway, strconv.FormatBool(b.Internal))
	all["zonal_shift.config.enabled"] = boolean(&a.ZonalShift)
	return all
}

func (all attributes) addLog(name string, l *balancer.AccessLog) {
	all[name+".s3.enabled"] = boolean(&l.Enabled)
	all[name+".s3.bucket"], all[name+".s3.prefix"] = text(&l.Bucket, ""), text(&l.Prefix, "")
}

func routingPolicy(percent *int) field {
	names := map[int]string{
		0: "any_availability_zone", 85: "partial_availability_zone_affinity", 100: "availability_zone_affinity",
	}
	return field{
		get: func() string { return names[*percent] },
		set: func(value string) {
			for n, name := range names {
				if name == value {
					*percent = n
				}
			}
		},
	}
}

func groupAttributes(g *balancer.TargetGroup) attributes {
	all := attributes{
		"deregistration_delay.connection_termination.enabled": boolean(&g.CloseAfterDrain),
		// choice takes the texts for false and true, so this attribute is the inverse of its field.
		"preserve_client_ip.enabled": choice(&g.HideClient, "true", "false"),
		"proxy_protocol_v2.enabled":  boolean(&g.ProxyProtocol),

		"target_health_state.unhealthy.connection_termination.enabled": choice(&g.KeepUnhealthy, "true", "false"),
		"target_health_state.unhealthy.draining_interval_seconds":      number(&g.UnhealthySeconds, 0),
	}
	if g.Protocol.IsHTTP() {
		all = attributes{
			"load_balancing.algorithm.anomaly_mitigation": choice(&g.AvoidAnomalies, "off", "on"),
			"load_balancing.algorithm.type":               algorithm(g),
			"slow_start.duration_seconds":                 number(&g.SlowStartSeconds, 0),
			"stickiness.app_cookie.cookie_name":           text(&g.Stickiness.Cookie, ""),
			"stickiness.app_cookie.duration_seconds":      number(&g.Stickiness.AppSeconds, 0),
			"stickiness.lb_cookie.duration_seconds":       number(&g.Stickiness.Seconds, 0),
		}
	}
	all["deregistration_delay.timeout_seconds"] = number(&g.DrainSeconds, 0)
	all["load_balancing.cross_zone.enabled"] = text(&g.CrossZone, "use_load_balancer_configuration")
	all["stickiness.enabled"], all["stickiness.type"] = boolean(&g.Stickiness.Enabled), text(&g.Stickiness.Type, "")
	all.addThreshold("unhealthy_state_routing", &g.FailOpen)
	all.addThreshold("dns_failover", &g.DNSFailover)
	return all
}

func (all attributes) addThreshold(name string, t *balancer.Threshold) {
	prefix := "target_group_health." + name + ".minimum_healthy_targets."
	all[prefix+"count"] = number(&t.Count, 1).orOff(balancer.Off)
	all[prefix+"percentage"] = number(&t.Percent, 0).orOff(0)
}

func algorithm(g *balancer.TargetGroup) field {
	const least, random = "least_outstanding_requests", "weighted_random"
	return field{
		get: func() string {
			if g.Random {
				return random
			}
			return choice(&g.LeastOutstanding, "round_robin", least).get()
		},
		set: func(value string) { g.LeastOutstanding, g.Random = value == least, value == random },
	}
}

func listenerAttributes(l *balancer.Listener) attributes {
	if !l.Protocol.IsHTTP() {
		return attributes{"tcp.idle_timeout.seconds": number(&l.IdleSeconds, balancer.DefaultIdleSeconds)}
	}
	all := attributes{"routing.http.response.server.enabled": choice(&l.NoServerHeader, "true", "false")}
	for name := range strings.FieldsSeq(`access_control_allow_credentials access_control_allow_headers
		access_control_allow_methods access_control_allow_origin access_control_expose_headers access_control_max_age
		content_security_policy strict_transport_security x_content_type_options x_frame_options`) {
		all["routing.http.response."+name+".header_value"] = header(&l.ResponseHeaders, name)
	}
	if l.Protocol == balancer.HTTPS {
		for name := range strings.FieldsSeq(`mtls_clientcert mtls_clientcert_issuer mtls_clientcert_leaf tls_version
			mtls_clientcert_serial_number mtls_clientcert_subject mtls_clientcert_validity tls_cipher_suite`) {
			all["routing.http.request.x_amzn_"+name+".header_name"] = header(&l.RenamedHeaders, "x_amzn_"+name)
		}
	}
	return all
}

func describeLoadBalancerAttributes(
	c *call, _ *model.DescribeLoadBalancerAttributesInput, out *model.DescribeLoadBalancerAttributesOutput,
) error {
	return applyAndList(balancerAttributes(c.Resource.Balancer), nil, &out.Attributes)
}

func modifyLoadBalancerAttributes(
	c *call, in *model.ModifyLoadBalancerAttributesInput, out *model.ModifyLoadBalancerAttributesOutput,
) error {
	// The attributes point into c.Resource, which the transaction saves when the action returns.
	err := applyAndList(balancerAttributes(c.Resource.Balancer), in.Attributes, &out.Attributes)
	return balancer.Join(err, c.Resource.Balancer.CheckAttributes())
}

func describeTargetGroupAttributes(
	c *call, _ *model.DescribeTargetGroupAttributesInput, out *model.DescribeTargetGroupAttributesOutput,
) error {
	return applyAndList(groupAttributes(c.Resource.Group), nil, &out.Attributes)
}

func modifyTargetGroupAttributes(
	c *call, in *model.ModifyTargetGroupAttributesInput, out *model.ModifyTargetGroupAttributesOutput,
) error {
	err := applyAndList(groupAttributes(c.Resource.Group), in.Attributes, &out.Attributes)
	return balancer.Join(err, c.Resource.Group.CheckAttributes())
}

func describeListenerAttributes(
	c *call, _ *model.DescribeListenerAttributesInput, out *model.DescribeListenerAttributesOutput,
) error {
	return applyAndList(listenerAttributes(c.Resource.Listener), nil, &out.Attributes)
}

func modifyListenerAttributes(
	c *call, in *model.ModifyListenerAttributesInput, out *model.ModifyListenerAttributesOutput,
) error {
	err := applyAndList(listenerAttributes(c.Resource.Listener), in.Attributes, &out.Attributes)
	return balancer.Join(err, c.Resource.Listener.CheckAttributes())
}
