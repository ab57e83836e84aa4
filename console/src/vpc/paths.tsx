import {
  CreateNetworkInsightsPathCommand,
  DeleteNetworkInsightsAnalysisCommand,
  DeleteNetworkInsightsPathCommand,
  DescribeNetworkInsightsAnalysesCommand,
  type NetworkInsightsAnalysis,
  type NetworkInsightsPath,
  type Protocol,
  StartNetworkInsightsAnalysisCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { allPages } from '../aws/call';
import { ec2 } from '../aws/ec2';
import { withId } from '../ec2/calls';
import { integer, only, required } from '../ec2/kind';
import { EC2Tags, named } from '../ec2/tags';
import { action } from '../parts/action';
import { type Choices, type FieldProps, SelectField, TextField } from '../parts/fields';
import { State, time } from '../parts/format';
import { Load } from '../parts/load';
import { DetailPage } from '../parts/page';
import { preparedAction } from '../parts/prepared';
import { ResourceTable } from '../parts/table';
import { url, useParameter } from '../parts/url';
import { Analysis } from './analysis';
import { endpoints, gateways, instances, interfaces, linkTo, page, paths, peerings } from './kinds';
import { existing } from './map-nodes';
import { explain } from './steps';
import { portsText, traffic } from './traffic';

const start = (NetworkInsightsPathId: string) => ec2(StartNetworkInsightsAnalysisCommand, { NetworkInsightsPathId });

const idOf = (analysis: NetworkInsightsAnalysis) => analysis.NetworkInsightsAnalysisId ?? '';

const urlOf = (analysis: NetworkInsightsAnalysis = {}) =>
  url(paths.url(analysis.NetworkInsightsPathId), { analysis: idOf(analysis) });

/** Reads the analyses of a path, the newest first. */
const analysesOf = (NetworkInsightsPathId: string) =>
  allPages((NextToken) =>
    ec2(DescribeNetworkInsightsAnalysesCommand, { NetworkInsightsPathId, NextToken }).map((out) =>
      page(out.NetworkInsightsAnalyses, out.NextToken),
    ),
  ).map((all) => all.sort((a, b) => Number(b.StartDate) - Number(a.StartDate)));

const remove = (analysis: NetworkInsightsAnalysis) =>
  ec2(DeleteNetworkInsightsAnalysisCommand, { NetworkInsightsAnalysisId: idOf(analysis) });

/** The source or the destination of a path: the title of a kind and an ID, or an address. */
interface End {
  type: string;
  id: string;
}

const address = 'IPv4 address';

function EndFields({ label, vpc, value: { type, id }, onChange }: FieldProps<End> & { vpc?: string | undefined }) {
  const inVpc = (filter: string) => (vpc ? { [filter]: vpc } : {});
  const types: Record<string, Choices | undefined> = {
    [instances.title]: instances.choices({ ...inVpc('vpc-id'), ...existing }),
    [interfaces.title]: interfaces.choices(inVpc('vpc-id')),
    [gateways.title]: gateways.choices(inVpc('attachment.vpc-id')),
    [peerings.title]: peerings.choices({ 'status-code': 'active' }),
    ...(label === 'Destination' && { [endpoints.title]: endpoints.choices(), [address]: undefined }),
  };
  const field = { label, value: id, onChange: (chosen: string) => onChange({ type, id: chosen }) };
  return (
    <>
      <SelectField
        label={`${label} type`}
        choices={Object.keys(types)}
        value={type}
        onChange={(chosen) => onChange({ type: chosen, id: '' })}
      />
      {types[type] ? <SelectField key={type} choices={types[type]} {...field} /> : <TextField {...field} />}
    </>
  );
}

const anInstance = { type: instances.title, id: '' };

/** Creates a path and analyzes it. With a VPC, the dialog offers the sources in that VPC. */
export const analyzePath = (vpc?: string) =>
  action({
    label: 'Analyze a path',
    needs: 'ec2:CreateNetworkInsightsPath',
    primary: !vpc,
    initial: { name: '', from: anInstance, to: anInstance, protocol: 'tcp' as Protocol, port: '' },
    fields: (form) => (
      <>
        <TextField label="Name" {...form.bind('name')} />
        <EndFields label="Source" vpc={vpc} {...form.bind('from')} />
        <EndFields label="Destination" {...form.bind('to')} />
        <SelectField label="Protocol" choices={['tcp', 'udp']} {...form.bind('protocol')} />
        <TextField label="Port" description="Without a port, any open port counts." {...form.bind('port')} />
      </>
    ),
    calls: ({ name, from, to, protocol, port }) => {
      const Source = required(from.id, 'Choose a source.');
      const [Destination, DestinationPort] = [required(to.id, 'Choose a destination.'), integer(port, 'The port')];
      const DestinationPortRange =
        DestinationPort === undefined ? undefined : { FromPort: DestinationPort, ToPort: DestinationPort };
      const create = ec2(CreateNetworkInsightsPathCommand, {
        Source,
        ...(to.type === address
          ? { FilterAtSource: { DestinationAddress: Destination, DestinationPortRange } }
          : { Destination, DestinationPort }),
        Protocol: protocol,
        TagSpecifications: named('network-insights-path', name),
      }).map((out) => paths.id(out.NetworkInsightsPath ?? {}));
      return withId('path_id', create, 'NetworkInsightsPath.NetworkInsightsPathId', start);
    },
    done: '',
    next: (out) => urlOf(out.NetworkInsightsAnalysis),
  });

const actionsOf = (path: NetworkInsightsPath = {}, id = paths.id(path)) => [
  action({
    label: 'Analyze again',
    needs: 'ec2:StartNetworkInsightsAnalysis',
    disabled: !id,
    fields: () => 'The analysis reads the current routes and rules, and sends no packet.',
    calls: () => start(id),
    done: '',
    next: (out) => urlOf(out.NetworkInsightsAnalysis),
  }),
  preparedAction({
    label: 'Delete',
    needs: 'ec2:DeleteNetworkInsightsPath',
    disabled: !id,
    call: analysesOf(id),
    define: (all) =>
      paths.deletion(
        'ec2:DeleteNetworkInsightsPath',
        [path],
        () => [...all.map(remove), ec2(DeleteNetworkInsightsPathCommand, { NetworkInsightsPathId: id })],
        'The analyses of the path are deleted too.',
      ),
  }),
];

const destination = (path: NetworkInsightsPath) =>
  linkTo(
    path.Destination ??
      path.DestinationIp ??
      path.FilterAtSource?.DestinationAddress ??
      path.FilterAtDestination?.DestinationAddress,
  );

function protocolAndPort({
  Protocol,
  DestinationPort: port,
  FilterAtSource,
  FilterAtDestination,
}: NetworkInsightsPath) {
  const { FromPort = port, ToPort = port } =
    FilterAtSource?.DestinationPortRange ?? FilterAtDestination?.DestinationPortRange ?? {};
  return `${Protocol?.toUpperCase()}, ${FromPort === undefined ? 'any port' : `port ${portsText(traffic(Protocol, FromPort, ToPort))}`}`;
}

export function Paths() {
  return (
    <ResourceTable
      page
      title="Reachability Analyzer"
      description="An analysis follows a connection through routes, security groups and network ACLs, and names what blocks it."
      rows={paths.all()}
      id={paths.id}
      href={paths.href}
      name={paths.name}
      columns={{
        Source: (path) => linkTo(path.Source),
        Destination: destination,
        Traffic: protocolAndPort,
      }}
      actions={(rows) => [...actionsOf(only(rows)), analyzePath()]}
    />
  );
}

function Analyses({ path }: { path: string }) {
  const deletion = (rows: NetworkInsightsAnalysis[]) =>
    action({
      label: 'Delete analysis',
      needs: 'ec2:DeleteNetworkInsightsAnalysis',
      disabled: rows.length === 0,
      destroys: rows.map((analysis) => `analysis ${idOf(analysis)}`),
      calls: () => rows.map(remove),
      done: `Deleted: ${rows.map(idOf).join(', ')}.`,
      next: url(paths.url(path), { tab: 'all-analyses' }),
    });
  return (
    <ResourceTable
      title="Analyses"
      rows={analysesOf(path)}
      id={idOf}
      href={urlOf}
      columns={{
        ID: idOf,
        Time: (a) => time(a.StartDate),
        Result: (a) => (
          <State value={a.Status !== 'succeeded' ? a.Status : a.NetworkPathFound ? 'reachable' : 'unreachable'} />
        ),
        Cause: (a) => a.StatusMessage ?? a.Explanations?.map(explain).join(' '),
      }}
      actions={(rows) => [deletion(rows)]}
    />
  );
}

/** Shows the analysis that the URL names, or else the newest. */
export function PathPage() {
  const { id } = useParams<{ id: string }>();
  const [chosen] = useParameter('analysis');
  const shown = chosen
    ? ec2(DescribeNetworkInsightsAnalysesCommand, {
        NetworkInsightsPathId: id,
        NetworkInsightsAnalysisIds: [chosen],
      }).map((out) => out.NetworkInsightsAnalyses ?? [])
    : analysesOf(id);
  return (
    <DetailPage
      title={id}
      call={paths.one(id)}
      properties={(path) => ({
        Source: linkTo(path.Source),
        Destination: destination(path),
        Traffic: protocolAndPort(path),
        Name: paths.name(path),
      })}
      actions={actionsOf}
      tabs={(path) => ({
        Result: (
          <Load call={shown}>
            {([analysis]) =>
              analysis ? <Analysis key={idOf(analysis)} analysis={analysis} /> : 'The path has no analysis.'
            }
          </Load>
        ),
        'All analyses': <Analyses path={id} />,
        Tags: <EC2Tags id={id} tags={path.Tags} />,
      })}
    />
  );
}
