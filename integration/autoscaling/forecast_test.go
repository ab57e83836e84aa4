package autoscaling

import (
	"testing"
	"time"
)

func TestForecastRaisesTheCapacityAndLimitsScaleIn(t *testing.T) {
	inVirtualTime(t, testForecastRaisesTheCapacityAndLimitsScaleIn)
}

func testForecastRaisesTheCapacityAndLimitsScaleIn(t *testing.T, f *fixture) {
	const (
		settings = " PredictiveScalingConfiguration."
		datum    = " EntityMetricData#1.MetricData#1."
		entity   = " EntityMetricData#1.Entity.KeyAttributes.entry.1."
		put      = "monitoring:PutMetricData Namespace=App StrictEntityValidation=false" + entity + "key=Type" +
			entity + "value=Service"
	)
	policy := "PutScalingPolicy PolicyName=p PolicyType=PredictiveScaling" + web + settings +
		"MetricSpecifications#1.TargetValue=50"
	for name, value := range map[string]string{"Load": "140", "Scaling": "70", "Capacity": "2"} {
		query := settings + "MetricSpecifications#1.Customized" + name + "MetricSpecification.MetricDataQueries#1."
		policy += query + "Id=m" + query + "MetricStat.Stat=Average" + query + "MetricStat.Metric.Namespace=App" +
			query + "MetricStat.Metric.MetricName=" + name
		for _, ago := range []time.Duration{24 * time.Hour, 23 * time.Hour} {
			f.do(put + datum + "MetricName=" + name + datum + "Value=" + value +
				datum + "Timestamp=" + time.Now().Add(-ago).UTC().Format(time.RFC3339))
		}
	}
	f.do(create+" MaxSize=2", policy)
	f.has("GetPredictiveScalingForecast PolicyName=p StartTime=2020-01-01 EndTime=2200-01-01"+web, "member",
		".* 140.0 .* 3.0")
	f.has(group, "DesiredCapacity", "0")
	policy += settings + "Mode=ForecastAndScale"
	f.do(policy)
	f.settles(2)
	f.refuses(policy+" PolicyName=second", "ValidationError", "Only one")
	f.do(policy + settings + "MaxCapacityBreachBehavior=IncreaseMaxCapacity" + settings + "MaxCapacityBuffer=100")
	f.settles(3)
	f.do(resize+"6", "PutScalingPolicy PolicyName=in AdjustmentType=ExactCapacity ScalingAdjustment=0"+web,
		"ExecutePolicy PolicyName=in"+web)
	f.has(group, "DesiredCapacity", "3")
}
