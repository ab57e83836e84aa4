import { type ChartSpec, Monitoring } from '../cloudwatch/monitoring';
import { dimensionOf } from './urls';

const sum = (title: string, ...metrics: ChartSpec['metrics']): ChartSpec => ({ title, metrics, statistic: 'Sum' });

const traffic = (metric: string): ChartSpec => ({ ...sum('Traffic', metric), unit: 'Bytes' });

const health: ChartSpec = {
  title: 'Target health',
  metrics: ['HealthyHostCount', 'UnHealthyHostCount'],
  statistic: 'Average',
};

const requests = (latency: string, responses: (digit: number) => string): ChartSpec[] => [
  sum('Requests', 'RequestCount'),
  { title: 'Response time', metrics: [latency], statistic: 'p95', unit: 'Seconds' },
  sum('Target response codes', responses(2), responses(3), responses(4), responses(5)),
];

const targetRequests = requests('TargetResponseTime', (digit) => `HTTPCode_Target_${digit}XX_Count`);

const application = {
  namespace: 'AWS/ApplicationELB',
  ofGroup: [health, ...targetRequests],
  ofBalancer: [
    ...targetRequests,
    sum('Load balancer errors', 'HTTPCode_ELB_4XX_Count', 'HTTPCode_ELB_5XX_Count', 'TargetConnectionErrorCount'),
    sum('Connections', 'NewConnectionCount', 'ActiveConnectionCount', 'RejectedConnectionCount'),
    traffic('ProcessedBytes'),
  ],
};

const network = {
  namespace: 'AWS/NetworkELB',
  ofGroup: [health],
  ofBalancer: [
    sum('New flows', 'NewFlowCount'),
    { ...sum('Active flows', 'ActiveFlowCount'), statistic: 'Maximum' },
    traffic('ProcessedBytes'),
    sum('Packets', 'ProcessedPackets'),
  ],
};

/** Shows the charts of a load balancer, or of one of its target groups. Both are given by their ARNs. */
export function BalancerCharts({ balancer, group }: { balancer: string | undefined; group?: string | undefined }) {
  const LoadBalancer = dimensionOf(balancer);
  const { namespace, ofGroup, ofBalancer } = LoadBalancer.startsWith('app/') ? application : network;
  return (
    <Monitoring
      namespace={namespace}
      dimensions={{ LoadBalancer, ...(group && { TargetGroup: dimensionOf(group) }) }}
      charts={group ? ofGroup : ofBalancer}
    />
  );
}

export const ClassicCharts = ({ name }: { name: string }) => (
  <Monitoring
    namespace="AWS/ELB"
    dimensions={{ LoadBalancerName: name }}
    charts={[
      health,
      ...requests('Latency', (digit) => `HTTPCode_Backend_${digit}XX`),
      sum('Load balancer errors', 'HTTPCode_ELB_4XX', 'HTTPCode_ELB_5XX', 'BackendConnectionErrors'),
      traffic('EstimatedProcessedBytes'),
    ]}
  />
);
