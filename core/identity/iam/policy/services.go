package policy

import (
	"slices"
	"strings"
)

// AccessLogService is the principal that writes the access logs of load balancers.
const AccessLogService = "logdelivery.elasticloadbalancing.amazonaws.com"

// accessLogAccounts lists AWS's ELB account IDs, one per region launched before August 2022. Older policies and
// Terraform's aws_elb_service_account use them to refer to [AccessLogService].
var accessLogAccounts = [...]string{
	"009996457667", "027434742980", "033677994240", "037604701340", "048591011584", "054676820928", "076674570225",
	"098369216593", "114774131450", "127311923021", "156460612806", "190560391635", "383597477331", "507241528517",
	"582318560864", "589379963580", "600734575887", "635631232127", "638102146993", "652711504416", "718504428378",
	"754344448648", "783225319266", "797873946194", "897822967062", "985666609251",
}

// namesService reports whether the set names a service, and not just by a wildcard.
func (ps *PrincipalSet) namesService(service string) bool {
	return slices.Contains(ps.Service, service) ||
		service == AccessLogService && slices.ContainsFunc(ps.AWS, func(a string) bool {
			account := strings.TrimSuffix(strings.TrimPrefix(a, "arn:aws:iam::"), ":root")
			return slices.Contains(accessLogAccounts[:], account)
		})
}
