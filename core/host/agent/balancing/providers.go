package balancing

import (
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
)

// Any client of a load balancer can make its proxy call an identity provider, so those calls are limited.
const lookupsAtOnce, lookupsPerSecond = 8, 50

// loadSecrets decrypts the seed and the client secrets of a load balancer, unless the previous records have them.
func (c *Controller) loadSecrets(r, old *records) {
	r.authenticating, r.secrets = r.balancer.AuthenticatingRules(), map[string]iam.Secret{}
	all := [][]byte{r.balancer.SealedSeed}
	for _, rule := range r.authenticating {
		all = append(all, rule.SealedSecret)
	}
	for _, sealed := range all {
		if secret, known := old.secrets[string(sealed)]; known || sealed == nil {
			r.secrets[string(sealed)] = secret
		} else if secret, err := r.balancer.Open(c.cfg.IAM.Sealer(), sealed); err == nil {
			r.secrets[string(sealed)] = secret
		} else {
			r.keyErr = errors.Join(r.keyErr, err)
		}
	}
}

// serveLookups calls identity providers for a proxy, until its load balancer leaves the host.
func (c *Controller) serveLookups(s *served) {
	pace := rate.NewLimiter(lookupsPerSecond, lookupsPerSecond)
	var calls errgroup.Group
	calls.SetLimit(lookupsAtOnce)
	for c.find(s.id) == s && pace.Wait(c.lifetime) == nil {
		q, err := s.proxy.Lookup(c.lifetime)
		r := s.records.Load()
		if err != nil { // reconcile starts the proxy again
			controller.Sleep(c.lifetime, time.Second)
		} else if rule := r.authenticating[opt.Value(q).Rule]; rule != nil {
			calls.Go(func() error {
				secret := r.secrets[string(rule.SealedSecret)].Reveal()
				providers := proxy.NewProviders(c.cfg.Egress.For(egress.IdentityProvider, r.balancer.Account))
				return s.proxy.Reply(c.lifetime, providers.Reply(c.lifetime, q, &rule.Action, secret))
			})
		}
	}
	_ = calls.Wait() // the proxy tells its client of a lost reply
}
