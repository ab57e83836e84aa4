package elbv2

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// attributes maps the keys of a resource's attributes to the fields of its record: *bool, *int, *string or choice. A
// plain string is the default of an attribute that cannot be changed.
type attributes map[string]any

// choice is a field with two values that have other names than false and true.
type choice struct {
	field   *bool
	off, on string
}

func balancerAttributes(b *balancer.Balancer) attributes {
	a := &b.Attributes
	if b.Type == balancer.Network {
		return attributes{
			"deletion_protection.enabled":       &a.DeletionProtection,
			"load_balancing.cross_zone.enabled": &a.CrossZone,

			"access_logs.s3.enabled":                 "false",
			"access_logs.s3.bucket":                  "",
			"access_logs.s3.prefix":                  "",
			"dns_record.client_routing_policy":       "any_availability_zone",
			"ipv6.deny_all_igw_traffic":              strconv.FormatBool(b.Internal),
			"secondary_ips.auto_assigned.per_subnet": "0",
			"zonal_shift.config.enabled":             "false",
		}
	}
	return attributes{
		"deletion_protection.enabled":                     &a.DeletionProtection,
		"access_logs.s3.enabled":                          &a.AccessLog.Enabled,
		"access_logs.s3.bucket":                           &a.AccessLog.Bucket,
		"access_logs.s3.prefix":                           &a.AccessLog.Prefix,
		"idle_timeout.timeout_seconds":                    &a.IdleSeconds,
		"routing.http.drop_invalid_header_fields.enabled": &a.DropInvalidHeaders,
		"routing.http.preserve_host_header.enabled":       &a.PreserveHost,
		"routing.http.xff_client_port.enabled":            &a.ForwardedForPort,
		"routing.http.xff_header_processing.mode":         &a.ForwardedFor,
		"routing.http2.enabled":                           &a.HTTP2,

		"client_keep_alive.seconds":                                "3600",
		"connection_logs.s3.enabled":                               "false",
		"connection_logs.s3.bucket":                                "",
		"connection_logs.s3.prefix":                                "",
		"health_check_logs.s3.enabled":                             "false",
		"health_check_logs.s3.bucket":                              "",
		"health_check_logs.s3.prefix":                              "",
		"ipv6.deny_all_igw_traffic":                                strconv.FormatBool(b.Internal),
		"load_balancing.cross_zone.enabled":                        "true",
		"routing.http.desync_mitigation_mode":                      "defensive",
		"routing.http.x_amzn_tls_version_and_cipher_suite.enabled": "false",
		"waf.fail_open.enabled":                                    "false",
		"zonal_shift.config.enabled":                               "false",
	}
}

func groupAttributes(g *balancer.TargetGroup) attributes {
	all := attributes{
		"deregistration_delay.connection_termination.enabled": &g.CloseAfterDrain,
		"preserve_client_ip.enabled":                          choice{&g.HideClient, "true", "false"},
		"proxy_protocol_v2.enabled":                           &g.ProxyProtocol,

		"target_health_state.unhealthy.connection_termination.enabled": "true",
		"target_health_state.unhealthy.draining_interval_seconds":      "0",
	}
	if g.Protocol.IsHTTP() {
		all = attributes{
			"load_balancing.algorithm.type": choice{&g.LeastOutstanding, "round_robin", "least_outstanding_requests"},

			"stickiness.app_cookie.cookie_name":      &g.Stickiness.Cookie,
			"stickiness.app_cookie.duration_seconds": &g.Stickiness.AppSeconds,
			"stickiness.lb_cookie.duration_seconds":  &g.Stickiness.Seconds,

			"load_balancing.algorithm.anomaly_mitigation": "off",
			"slow_start.duration_seconds":                 "0",
		}
	}
	maps.Copy(all, attributes{
		"deregistration_delay.timeout_seconds": &g.DrainSeconds,
		"stickiness.enabled":                   &g.Stickiness.Enabled,
		"stickiness.type":                      &g.Stickiness.Type,

		"load_balancing.cross_zone.enabled": "use_load_balancer_configuration",

		"target_group_health.dns_failover.minimum_healthy_targets.count":                 "1",
		"target_group_health.dns_failover.minimum_healthy_targets.percentage":            "off",
		"target_group_health.unhealthy_state_routing.minimum_healthy_targets.count":      "1",
		"target_group_health.unhealthy_state_routing.minimum_healthy_targets.percentage": "off",
	})
	return all
}

func listenerAttributes(l *balancer.Listener) attributes {
	if !l.Protocol.IsHTTP() {
		return attributes{"tcp.idle_timeout.seconds": "350"}
	}
	all := attributes{"routing.http.response.server.enabled": "true"}
	for name := range strings.FieldsSeq(`access_control_allow_credentials access_control_allow_headers
		access_control_allow_methods access_control_allow_origin access_control_expose_headers access_control_max_age
		content_security_policy strict_transport_security x_content_type_options x_frame_options`) {
		all["routing.http.response."+name+".header_value"] = ""
	}
	if l.Protocol == balancer.HTTPS {
		for name := range strings.FieldsSeq(`mtls_clientcert mtls_clientcert_issuer mtls_clientcert_leaf tls_version
			mtls_clientcert_serial_number mtls_clientcert_subject mtls_clientcert_validity tls_cipher_suite`) {
			all["routing.http.request.x_amzn_"+name+".header_name"] = ""
		}
	}
	return all
}

func (all attributes) get(key string) string {
	switch field := all[key].(type) {
	case *bool:
		return strconv.FormatBool(*field)
	case *int:
		return strconv.Itoa(*field)
	case *string:
		return *field
	case choice:
		if *field.field {
			return field.on
		}
		return field.off
	}
	return all[key].(string)
}

func (all attributes) set(key, value string) error {
	switch field := all[key].(type) {
	case nil:
		return balancer.Invalid("The attribute key '%s' is not recognized for this resource", key)
	case *bool:
		value = strings.ToLower(value)
		*field = value == "true"
	case *int:
		*field, _ = strconv.Atoi(value)
	case *string:
		*field = value
	case choice:
		*field.field = value == field.on
	}
	if all.get(key) != value { // the field cannot hold the value
		return unsupported(key, value)
	}
	return nil
}

type attribute = struct{ Key, Value *string }

// exchange sets the given attributes, and writes all attributes to out.
func exchange[A ~attribute](all attributes, given []A, out *[]A) error {
	seen := map[string]bool{}
	for _, a := range given {
		key := opt.Value(attribute(a).Key)
		if seen[key] {
			return balancer.Invalid("The attribute key '%s' is specified more than once", key)
		}
		seen[key] = true
		if err := all.set(key, opt.Value(attribute(a).Value)); err != nil {
			return err
		}
	}
	*out = opt.Map(slices.Sorted(maps.Keys(all)), func(key string) A { return A{&key, new(all.get(key))} })
	return nil
}

func describeLoadBalancerAttributes(
	c *call, _ *model.DescribeLoadBalancerAttributesInput, out *model.DescribeLoadBalancerAttributesOutput,
) error {
	return exchange(balancerAttributes(c.Resource.Balancer), nil, &out.Attributes)
}

func modifyLoadBalancerAttributes(
	c *call, in *model.ModifyLoadBalancerAttributesInput, out *model.ModifyLoadBalancerAttributesOutput,
) error {
	return exchange(balancerAttributes(c.Resource.Balancer), in.Attributes, &out.Attributes)
}

func describeTargetGroupAttributes(
	c *call, _ *model.DescribeTargetGroupAttributesInput, out *model.DescribeTargetGroupAttributesOutput,
) error {
	return exchange(groupAttributes(c.Resource.Group), nil, &out.Attributes)
}

func modifyTargetGroupAttributes(
	c *call, in *model.ModifyTargetGroupAttributesInput, out *model.ModifyTargetGroupAttributesOutput,
) error {
	return exchange(groupAttributes(c.Resource.Group), in.Attributes, &out.Attributes)
}

func describeListenerAttributes(
	c *call, _ *model.DescribeListenerAttributesInput, out *model.DescribeListenerAttributesOutput,
) error {
	return exchange(listenerAttributes(c.Resource.Listener), nil, &out.Attributes)
}

func modifyListenerAttributes(
	c *call, in *model.ModifyListenerAttributesInput, out *model.ModifyListenerAttributesOutput,
) error {
	return exchange(listenerAttributes(c.Resource.Listener), in.Attributes, &out.Attributes)
}
