package elbv2

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func createListener(c *call, in *model.CreateListenerInput, out *model.CreateListenerOutput) (err error) {
	if in.Protocol == nil || in.Port == nil || len(in.DefaultActions) == 0 {
		return balancer.Invalid("A listener protocol, a port and a default action must be specified")
	}
	r, l := c.Resource, balancer.NewListener()
	if err := c.TagNew(&l.Tags); err != nil {
		return err
	}
	if err := applyListener(c, l, &model.ModifyListenerInput{
		Port: in.Port, Protocol: in.Protocol, SslPolicy: in.SslPolicy, Certificates: in.Certificates,
		DefaultActions: in.DefaultActions, AlpnPolicy: in.AlpnPolicy, MutualAuthentication: in.MutualAuthentication,
	}); err != nil {
		return err
	}
	// The transaction validates and saves changes to c.Resource when the action returns.
	r.Listener = r.Balancer.AddListener(l)
	out.Listeners, err = encodeListeners(c, r)
	return err
}

func applyListener(c *call, l *balancer.Listener, in *model.ModifyListenerInput) (err error) {
	l.Port, l.Protocol = opt.Or(in.Port, l.Port), cmp.Or(balancer.Protocol(opt.Value(in.Protocol)), l.Protocol)
	policy := cmp.Or(l.TLS.Name, balancer.DefaultTLSPolicy)
	if !l.Protocol.IsSecure() {
		l.Certificate, l.SNICertificates, l.TLS, policy = "", nil, balancer.TLSPolicy{}, ""
	}
	if len(in.AlpnPolicy) > 0 || l.Protocol != balancer.TLS {
		l.ALPN = strings.Join(in.AlpnPolicy, ",") // multiple names join into an invalid one, which is rejected
	}
	if policy = opt.Or(in.SslPolicy, policy); policy != "" {
		if l.TLS, err = balancer.TLSPolicyNamed(policy); err != nil {
			return err
		}
	}
	switch refs, err := decodeCertificates(c, in.Certificates); {
	case err != nil:
		return err
	case len(refs) > 1:
		return balancer.Refuse("TooManyCertificates", "Only one default certificate can be specified")
	case len(refs) == 1:
		l.Certificate = refs[0]
	}
	if err := applyMutualTLS(c, l, in.MutualAuthentication); err != nil {
		return err
	}
	return applyActions(c, l.DefaultRule(), in.DefaultActions)
}

func modifyListener(c *call, in *model.ModifyListenerInput, out *model.ModifyListenerOutput) (err error) {
	if err = applyListener(c, c.Resource.Listener, in); err == nil {
		out.Listeners, err = encodeListeners(c, c.Resource)
	}
	return err
}

func deleteListener(c *call, _ *model.DeleteListenerInput, _ *model.DeleteListenerOutput) error {
	c.Resource.Balancer.RemoveListeners(c.Resource.Listener.Port)
	return nil
}

func describeListeners(c *call, in *model.DescribeListenersInput, out *model.DescribeListenersOutput) error {
	all, err := findAll(c, balancer.KindListener, in.ListenerArns)
	// Exactly one parameter must be given. A LoadBalancerArn has already been loaded into c.Resource.
	if err := cmp.Or(checkSelection(c, 1, "LoadBalancerArn", "ListenerArns"), err); err != nil {
		return err
	}
	if b := c.Resource.Balancer; b != nil {
		for _, l := range b.Listeners {
			all = append(all, balancer.Resource{Balancer: b, Listener: l})
		}
	}
	all, out.NextMarker, err = elbserver.Page(c, all, func(r balancer.Resource) string {
		return fmt.Sprintf("%05d%s", r.Listener.Port, r.Listener.ID)
	})
	if err == nil {
		out.Listeners, err = encodeListeners(c, all...)
	}
	return err
}

func encodeListeners(c *call, all ...balancer.Resource) ([]model.Listener, error) {
	return elbserver.Try(all, func(r balancer.Resource) (model.Listener, error) {
		l := r.Listener
		out := model.Listener{
			ListenerArn: new(c.ARN("listener", r.Balancer.ID, l.ID)), Port: &l.Port, Protocol: new(string(l.Protocol)),
			LoadBalancerArn: new(c.BalancerARN(r.Balancer.ID)), SslPolicy: opt.NonZero(l.TLS.Name),
			DefaultActions: encodeAction(c, l.DefaultRule().Action),
		}
		if l.ALPN != "" {
			out.AlpnPolicy = []string{l.ALPN}
		}
		if l.Certificate == "" {
			return out, nil
		}
		if l.Protocol == balancer.HTTPS {
			out.MutualAuthentication = encodeMutualTLS(c, l.Mutual)
		}
		arn, err := c.CertificateARN(l.Certificate)
		out.Certificates = []model.Certificate{{CertificateArn: &arn}}
		return out, err
	})
}

func decodeCertificates(c *call, all []model.Certificate) (refs []string, _ error) {
	if len(all) > balancer.MaxSNICertificates {
		return nil, balancer.Refuse("TooManyCertificates", "At most %d certificates can be specified",
			balancer.MaxSNICertificates)
	}
	return elbserver.Try(all, func(m model.Certificate) (string, error) {
		if opt.Value(m.IsDefault) {
			return "", balancer.Invalid("You cannot set the IsDefault parameter for a certificate")
		}
		return c.CertificateRef(opt.Value(m.CertificateArn))
	})
}

func addListenerCertificates(
	c *call, in *model.AddListenerCertificatesInput, out *model.AddListenerCertificatesOutput,
) error {
	l := c.Resource.Listener
	refs, err := decodeCertificates(c, in.Certificates)
	for _, ref := range refs {
		if !slices.Contains(l.SNICertificates, ref) {
			l.SNICertificates = append(l.SNICertificates, ref)
		}
	}
	out.Certificates = in.Certificates
	return err
}

func removeListenerCertificates(
	c *call, in *model.RemoveListenerCertificatesInput, _ *model.RemoveListenerCertificatesOutput,
) error {
	l := c.Resource.Listener
	refs, err := decodeCertificates(c, in.Certificates)
	if slices.Contains(refs, l.Certificate) && !slices.Contains(l.SNICertificates, l.Certificate) {
		return balancer.Refuse(balancer.NotPermitted, "Default certificate cannot be removed")
	}
	l.SNICertificates = slices.DeleteFunc(l.SNICertificates,
		func(ref string) bool { return slices.Contains(refs, ref) })
	return err
}

func describeListenerCertificates(
	c *call, _ *model.DescribeListenerCertificatesInput, out *model.DescribeListenerCertificatesOutput,
) (err error) {
	l, all := c.Resource.Listener, []model.Certificate{}
	for i, ref := range append([]string{l.Certificate}, l.SNICertificates...) {
		if arn, err := c.CertificateARN(ref); err != nil {
			return err
		} else if arn != "" {
			all = append(all, model.Certificate{CertificateArn: &arn, IsDefault: new(i == 0)})
		}
	}
	out.Certificates, out.NextMarker, err = elbserver.Page(c, all, func(m model.Certificate) string {
		// The default certificate sorts first, because "false" precedes "true".
		return fmt.Sprint(!*m.IsDefault, path.Base(*m.CertificateArn))
	})
	return err
}

func describeSSLPolicies(c *call, in *model.DescribeSSLPoliciesInput, out *model.DescribeSSLPoliciesOutput) error {
	all, err := elbserver.Try(in.Names, balancer.TLSPolicyNamed)
	if err != nil {
		return err
	} else if len(all) == 0 && opt.Value(in.LoadBalancerType) != "gateway" {
		all = balancer.TLSPolicies()
	}
	all, out.NextMarker, err = elbserver.Page(c, all, func(p balancer.TLSPolicy) string { return p.Name })
	out.SslPolicies = opt.Map(all, func(p balancer.TLSPolicy) model.SslPolicy {
		policy := model.SslPolicy{
			Name: &p.Name, SslProtocols: p.Versions(), SupportedLoadBalancerTypes: []string{"application", "network"},
		}
		for i, name := range p.Ciphers() {
			policy.Ciphers = append(policy.Ciphers, model.Cipher{Name: &name, Priority: new(i + 1)})
		}
		return policy
	})
	return err
}
