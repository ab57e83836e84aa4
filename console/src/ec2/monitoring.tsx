import { type Instance, MonitorInstancesCommand, UnmonitorInstancesCommand } from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { Monitoring } from '../cloudwatch/monitoring';
import { instanceCharts } from '../cloudwatch/resources';
import { action } from '../parts/action';

export function InstanceMonitoring({ instance }: { instance: Instance }) {
  const { InstanceId = '' } = instance;
  const detailed = instance.Monitoring?.State === 'enabled';
  const input = { InstanceIds: [InstanceId] };
  const toggle = action({
    label: `Turn ${detailed ? 'off' : 'on'} detailed monitoring`,
    needs: ['ec2:UnmonitorInstances', 'ec2:MonitorInstances'],
    fields: () => `The instance and its volumes will be measured every ${detailed ? 'five minutes' : 'minute'}.`,
    calls: () => (detailed ? ec2(UnmonitorInstancesCommand, input) : ec2(MonitorInstancesCommand, input)),
    done: `Detailed monitoring is ${detailed ? 'off' : 'on'}.`,
  });
  return (
    <Monitoring
      namespace="AWS/EC2"
      dimensions={{ InstanceId }}
      charts={instanceCharts}
      period={detailed ? 60 : 300}
      description={`The instance is measured every ${detailed ? 'minute' : 'five minutes'}.`}
      actions={[toggle]}
    />
  );
}
