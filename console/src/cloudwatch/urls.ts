import type { Metric } from '@aws-sdk/client-cloudwatch';
import { url } from '../parts/url';

export const alarmURL = (name: string | undefined) => url('/cloudwatch/alarms/details', { name });

export const dashboardURL = (name: string | undefined) => url('/cloudwatch/dashboards/details', { name });

const dimensionPrefix = 'dimension.';

export const metricURL = ({ Namespace, MetricName, Dimensions = [] }: Metric, statistic?: string) =>
  url('/cloudwatch/metrics/details', {
    namespace: Namespace,
    name: MetricName,
    ...Object.fromEntries(Dimensions.map((d) => [dimensionPrefix + d.Name, d.Value])),
    statistic,
  });

/** Reads the parameters that metricURL has made. */
export const metricOf = (query: URLSearchParams) => ({
  Namespace: query.get('namespace') ?? '',
  MetricName: query.get('name') ?? '',
  Dimensions: [...query]
    .filter(([name]) => name.startsWith(dimensionPrefix))
    .map(([name, Value]) => ({ Name: name.slice(dimensionPrefix.length), Value })),
});

export const dimensionsOf = (metric: Metric) => metric.Dimensions?.map((d) => `${d.Name}=${d.Value}`).join(', ');

export const logGroupURL = (name = '') => `/cloudwatch/log-groups/${encodeURIComponent(name)}`;
