import type { ReactNode } from 'react';
import type { Action } from '../parts/action';
import { lazy } from '../parts/lazy';

/** A chart with one line for each metric. */
export interface ChartSpec {
  title: string;
  metrics: [string, ...string[]];
  /** Average, Sum, Minimum, Maximum, SampleCount, or a percentile such as p99. */
  statistic: string;
  unit?: 'Bytes' | 'Percent' | 'Seconds' | 'Milliseconds' | undefined;
  /** Replaces the namespace of the panel. */
  namespace?: string;
  /** Adds to the dimensions of the panel. */
  dimensions?: Record<string, string>;
  /** The present value, which is drawn until the first datapoint exists. */
  present?: number | undefined;
}

export interface MonitoringProps {
  namespace: string;
  dimensions: Record<string, string>;
  charts: ChartSpec[];
  /** Seconds between datapoints; 60 by default. */
  period?: number;
  description?: ReactNode;
  actions?: Action[];
}

/** A panel with the charts of a resource and a choice of the time range. Pages do not load its code before it is shown. */
export const Monitoring = lazy<'Charts', MonitoringProps>(() => import('./chart'), 'Charts');
