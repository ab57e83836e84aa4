import Box from '@cloudscape-design/components/box';
import Link from '@cloudscape-design/components/link';
import ProgressBar from '@cloudscape-design/components/progress-bar';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import type { ReactNode } from 'react';
import { useAccess } from '../access';
import { attentionOf, status } from '../operator/api';
import { Actions } from '../parts/action';
import { Failure, isDenied } from '../parts/failure';
import { bytes } from '../parts/format';
import { lazy } from '../parts/lazy';
import { Load, Loading, useCall } from '../parts/load';
import { Page, Panel, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { bucketTable, ownBuckets } from '../s3/own-buckets';
import { type Quota, quotaLabel, type Usage, usage } from './usage';

// These parts need large SDK clients, for which the rest of the page does not wait.
const Instances = lazy(() => import('./instances'), 'Instances');
const ImpairedInstances = lazy(() => import('./instances'), 'ImpairedInstances');
const Events = lazy(() => import('./events'), 'Events');

const used = ({ quotas }: Usage, name: string) => quotas.find((quota) => quota.name === name)?.used ?? 0;
const share = (quota: Quota) => (quota.limit < 0 || quota.used === 0 ? 0 : quota.used / quota.limit);
const amount = (quota: Quota, n: number) => (quota.unit === 'bytes' ? bytes(n) : n.toLocaleString());
const useOf = (quota: Quota) => `${amount(quota, quota.used)} of ${amount(quota, quota.limit)}`;

/** Puts its children side by side, as far as each gets the width in pixels. */
function Columns({ width, children }: { width: number; children: ReactNode }) {
  const gridTemplateColumns = `repeat(auto-fit, minmax(min(${width}px, 100%), 1fr))`;
  return <div style={{ display: 'grid', gap: 20, gridTemplateColumns }}>{children}</div>;
}

function Figure({ label, value, href }: { label: string; value: ReactNode; href: string }) {
  return (
    <div>
      <Box variant="awsui-key-label">{label}</Box>
      <Link variant="awsui-value-large" href={href} ariaLabel={`${label}: ${value}`}>
        {value}
      </Link>
    </div>
  );
}

function Figures({ of }: { of: Usage }) {
  const [buckets, instances] = [of.buckets, used(of, 'instances')];
  return (
    <Stack>
      <Columns width={130}>
        <Figure label="Instances" value={instances.toLocaleString()} href="/ec2/instances" />
        <Figure label="Volumes" value={used(of, 'volumes').toLocaleString()} href="/ec2/volumes" />
        <Figure label="Buckets" value={buckets.toLocaleString()} href="/s3/buckets" />
        <Figure label="Objects" value={of.objects.toLocaleString()} href="/s3/buckets" />
        <Figure label="Stored" value={bytes(of.bytes)} href="/s3/buckets" />
      </Columns>
      {(buckets === 0 || instances === 0) && (
        <Columns width={280}>
          {buckets === 0 && (
            <div>
              <Box variant="p">A bucket holds files, for you and for any tool that speaks S3.</Box>
              <Actions
                actions={[
                  {
                    label: 'Create your first bucket',
                    needs: 's3:CreateBucket',
                    primary: true,
                    href: '/s3/buckets?dialog=create',
                  },
                ]}
              />
            </div>
          )}
          {instances === 0 && (
            <div>
              <Box variant="p">An instance is a virtual machine. The defaults give one that you can log in to.</Box>
              <Actions
                actions={[{ label: 'Launch your first instance', needs: 'ec2:RunInstances', href: '/ec2/launch' }]}
              />
            </div>
          )}
        </Columns>
      )}
    </Stack>
  );
}

function Quotas({ quotas }: Usage) {
  const fullest = quotas.filter((quota) => share(quota) > 0).sort((a, b) => share(b) - share(a));
  if (fullest.length === 0) return 'No resources with a quota are in use.';
  return (
    <Columns width={180}>
      {fullest.slice(0, 4).map((quota) => (
        <ProgressBar
          key={quota.name}
          label={quotaLabel(quota)}
          value={Math.floor(100 * share(quota))}
          additionalInfo={useOf(quota)}
        />
      ))}
    </Columns>
  );
}

function Attention({ of }: { of: Usage }) {
  const may = useAccess();
  const nearlyFull = of.quotas.filter((quota) => share(quota) >= 0.8);
  return (
    <div style={{ display: 'grid', gap: 8 }}>
      {nearlyFull.map((quota) => (
        <StatusIndicator key={quota.name} type="warning">
          The quota “{quotaLabel(quota)}” is {share(quota) < 1 ? 'nearly ' : ''}used up: {useOf(quota)}.
        </StatusIndicator>
      ))}
      {nearlyFull.length === 0 && <StatusIndicator>No quota is nearly used up.</StatusIndicator>}
      {may?.('ec2:DescribeInstances') && <ImpairedInstances />}
      {of.operator && may?.('aureole:GetStatus') && (
        <Load call={status.map(attentionOf)} refresh={30_000}>
          {(attention) =>
            attention.length === 0 ? (
              <StatusIndicator>The nodes and devices report no problem.</StatusIndicator>
            ) : (
              attention.map(({ what, fix }) => (
                <StatusIndicator key={what} type="warning">
                  <span style={{ wordBreak: 'normal', overflowWrap: 'anywhere' }}>
                    <Link href="/operator/status">{what}</Link> {fix}
                  </span>
                </StatusIndicator>
              ))
            )
          }
        </Load>
      )}
    </div>
  );
}

/** Replaces the usage metrics, which most users with narrow policies may not read. */
function Welcome() {
  const buckets = useCall(ownBuckets()).data?.items;
  return (
    <>
      <Panel title="Welcome" actions={[{ label: 'Open buckets', href: '/s3/buckets' }]}>
        <Box variant="p">The navigation pane shows the resources that you have permission to list.</Box>
        <Box variant="p" color="text-body-secondary">
          Account usage is hidden because it requires the permission aureole:GetAccountUsage.
        </Box>
      </Panel>
      {!!buckets?.length && (
        <ResourceTable title="Your buckets" excerptOf="/s3/buckets" rows={buckets.slice(0, 10)} {...bucketTable} />
      )}
    </>
  );
}

export function Home() {
  const { data: of, error, reload } = useCall(usage);
  const may = useAccess();
  return (
    <Page title="Home">
      {error && (isDenied(error) ? <Welcome /> : <Failure error={error} retry={reload} />)}
      {!error && !of && <Loading />}
      {of && (
        <>
          <Panel title="This account">
            <Figures of={of} />
          </Panel>
          <Columns width={480}>
            <Panel title="Needs attention" fitHeight>
              <Attention of={of} />
            </Panel>
            <Panel title="Quotas" fitHeight>
              <Quotas {...of} />
            </Panel>
          </Columns>
        </>
      )}
      <Columns width={480}>
        {may?.('ec2:DescribeInstances') && <Instances />}
        {may?.('cloudtrail:LookupEvents') && <Events />}
      </Columns>
    </Page>
  );
}
