package observe_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The agent's controllers are created after the metrics are registered, once the hypervisor has responded.
func TestControllersCreatedAfterRegistrationAreExported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metrics, registry := new(controller.Metrics), prometheus.NewPedanticRegistry()
		testutil.Must(t, registry.Register(observe.Controllers(metrics)))
		c := controller.New(controller.Config[controller.Singleton]{
			Name: "job", Metrics: metrics,
			Reconcile: controller.Job(func(context.Context) error { return errors.New("planted failure") }),
		})
		c.Add(controller.Singleton{})
		go c.Run(t.Context())
		synctest.Wait()

		got := map[string]float64{}
		for _, family := range testutil.MustGet(registry.Gather())(t) {
			for _, m := range family.GetMetric() {
				key := family.GetName() + " " + m.GetLabel()[0].GetValue()
				got[key] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
		for _, name := range []string{"keys", "reconciles_total", "failures_total"} {
			if key := "aureole_controller_" + name + " job"; got[key] != 1 {
				t.Errorf("after one failed reconcile, %s is %v, want 1; all metrics: %v", key, got[key], got)
			}
		}
	})
}
