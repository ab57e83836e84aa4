import { DeleteDashboardsCommand, GetDashboardCommand, PutDashboardCommand } from '@aws-sdk/client-cloudwatch';
import { cloudwatch } from '../aws/cloudwatch';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { time } from '../parts/format';
import { unlessExists } from '../parts/named';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { Tags } from './alarms';
import { listDashboards } from './lists';
import { dashboardURL } from './urls';
import { Widgets } from './widgets';

const expression = `SEARCH('{AWS/EC2,InstanceId} MetricName="CPUUtilization"', 'Average')`;
const example = { widgets: [{ type: 'metric', width: 24, properties: { title: 'CPU', metrics: [[{ expression }]] } }] };

const putDashboard = (name = '', body = JSON.stringify(example, null, 2)) =>
  action({
    label: name ? 'Edit dashboard' : 'Create dashboard',
    needs: 'cloudwatch:PutDashboard',
    primary: true,
    wide: true,
    initial: { DashboardName: name, DashboardBody: body },
    fields: (form) => (
      <>
        {!name && <TextField label="Name" {...form.bind('DashboardName')} />}
        <TextField label="Body" description="CloudWatch dashboard JSON." rows={18} {...form.bind('DashboardBody')} />
      </>
    ),
    calls: (v) => {
      const put = cloudwatch(PutDashboardCommand, v);
      const exists = listDashboards(v.DashboardName).map(({ items }) => items[0]?.DashboardName === v.DashboardName);
      return name ? put : unlessExists(`The dashboard ${v.DashboardName}`, exists, put);
    },
    done: (_, v) => `The dashboard ${v.DashboardName} is saved.`,
    next: (_, v) => dashboardURL(v.DashboardName),
  });

const deleteDashboards = (DashboardNames: string[]) =>
  action({
    label: 'Delete',
    needs: 'cloudwatch:DeleteDashboards',
    disabled: DashboardNames.length === 0,
    destroys: DashboardNames.map((name) => `dashboard ${name}`),
    calls: () => cloudwatch(DeleteDashboardsCommand, { DashboardNames }),
    done: `Deleted: ${DashboardNames.join(', ')}.`,
    next: '/cloudwatch/dashboards',
  });

export const Dashboards = () => (
  <ResourceTable
    page
    title="Dashboards"
    filter="Find by prefix"
    rows={listDashboards}
    id={(d) => d.DashboardName ?? ''}
    href={(d) => dashboardURL(d.DashboardName)}
    columns={{ Name: (d) => d.DashboardName, 'Last modified': (d) => time(d.LastModified) }}
    actions={(selected) => [deleteDashboards(selected.map((d) => d.DashboardName ?? '')), putDashboard()]}
  />
);

export function DashboardPage() {
  const [name] = useParameter('name');
  return (
    <DetailPage
      title={name}
      call={cloudwatch(GetDashboardCommand, { DashboardName: name })}
      properties={(d) => ({ ARN: d.DashboardArn })}
      actions={(d) => [deleteDashboards([name]), putDashboard(name, d.DashboardBody)]}
      tabs={(d) => ({ Widgets: <Widgets body={d.DashboardBody ?? '{}'} />, Tags: <Tags arn={d.DashboardArn} /> })}
    />
  );
}
