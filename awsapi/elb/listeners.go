package elb

import (
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func decodeProtocol(text string) (balancer.Protocol, error) {
	switch name := strings.ToUpper(text); name {
	case "HTTP", "HTTPS", "TCP":
		return balancer.Protocol(name), nil
	case "SSL":
		return balancer.TLS, nil
	}
	return "", balancer.Invalid("The protocol '%s' must be one of HTTP, HTTPS, TCP and SSL", text)
}

func encodeProtocol(p balancer.Protocol) string {
	if p == balancer.TLS {
		return "SSL"
	}
	return string(p)
}

func addListeners(c *call, b *balancer.Balancer, all []model.Listener) (err error) {
	if len(all) > balancer.MaxListeners {
		return balancer.Invalid("At most %d listeners can be specified", balancer.MaxListeners)
	}
	for _, in := range all {
		l := balancer.NewListener()
		l.Port, l.Backend = *in.LoadBalancerPort, &balancer.Backend{Protocol: balancer.TCP, Port: *in.InstancePort}
		// A classic load balancer has one implicit target group, with the same ID.
		l.DefaultRule().Action.Forward = []balancer.WeightedGroup{{Group: b.ID, Weight: 1}}
		if l.Protocol, err = decodeProtocol(*in.Protocol); l.Protocol.IsHTTP() {
			l.Backend.Protocol = balancer.HTTP
		}
		if name := opt.Value(in.InstanceProtocol); name != "" && err == nil {
			l.Backend.Protocol, err = decodeProtocol(name)
		}
		if arn := opt.Value(in.SSLCertificateId); arn != "" && err == nil {
			l.Certificate, err = c.CertificateRef(arn)
			l.Backend.Policies = []string{balancer.DefaultTLSPolicy}
		}
		if err != nil {
			return err
		}
		// The transaction validates and saves the load balancer when the action returns.
		b.AddListener(l)
	}
	return nil
}

func encodeListeners(c *call, b *balancer.Balancer) ([]model.ListenerDescription, error) {
	return elbserver.Try(b.Listeners, func(l *balancer.Listener) (model.ListenerDescription, error) {
		arn, err := c.CertificateARN(l.Certificate)
		return model.ListenerDescription{
			PolicyNames: append([]string{}, l.Backend.Policies...),
			Listener: &model.Listener{
				Protocol: new(encodeProtocol(l.Protocol)), LoadBalancerPort: &l.Port, InstancePort: &l.Backend.Port,
				InstanceProtocol: new(encodeProtocol(l.Backend.Protocol)), SSLCertificateId: opt.NonZero(arn),
			},
		}, err
	})
}

func createLoadBalancerListeners(
	c *call, in *model.CreateLoadBalancerListenerInput, _ *model.CreateLoadBalancerListenerOutput,
) error {
	return addListeners(c, c.Resource.Balancer, in.Listeners)
}

func deleteLoadBalancerListeners(
	c *call, in *model.DeleteLoadBalancerListenerInput, _ *model.DeleteLoadBalancerListenerOutput,
) error {
	c.Resource.Balancer.RemoveListeners(in.LoadBalancerPorts...)
	return nil
}

func setLoadBalancerListenerSSLCertificate(
	c *call, in *model.SetLoadBalancerListenerSSLCertificateInput, _ *model.SetLoadBalancerListenerSSLCertificateOutput,
) error {
	l, err := c.Resource.Balancer.ListenerOn(*in.LoadBalancerPort)
	if err == nil {
		l.Certificate, err = c.CertificateRef(*in.SSLCertificateId)
	}
	return err
}
