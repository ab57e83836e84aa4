import type { NetworkInsightsAnalysis } from '@aws-sdk/client-ec2';
import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import SegmentedControl from '@cloudscape-design/components/segmented-control';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { useState } from 'react';
import { time } from '../parts/format';
import { useCall } from '../parts/load';
import { Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { groups, kindOf, linkTo, vpcs } from './kinds';
import { VpcMap } from './map';
import { explain, type Step, stepsOf } from './steps';

function Verdict({ analysis, replied }: { analysis: NetworkInsightsAnalysis; replied: boolean }) {
  const { NetworkPathFound, Status, Explanations: [cause] = [] } = analysis;
  if (Status === 'failed')
    return (
      <Alert type="warning" header="The analysis has failed">
        {analysis.StatusMessage}
      </Alert>
    );
  const blocked = replied ? 'Not reachable: the request arrives, but the reply is blocked' : 'Not reachable';
  return (
    <Alert type={NetworkPathFound ? 'success' : 'error'} header={NetworkPathFound ? 'Reachable' : blocked}>
      {cause ? (
        <div>
          {explain(cause)} See{' '}
          {groups.link(...(cause.SecurityGroups ?? []).map((group) => group.Id)) ?? linkTo(cause.Component?.Id)} (
          {cause.ExplanationCode}).
        </div>
      ) : (
        <div>All routes and rules let the connection pass. A firewall within a guest is not analyzed.</div>
      )}
      {analysis.WarningMessage}
    </Alert>
  );
}

function MapOfPath({ vpc, steps }: { vpc: string; steps: Step[] }) {
  const label = vpcs.label(useCall(vpcs.one(vpc)).data ?? { VpcId: vpc });
  return (
    <div>
      <Box variant="h2" padding={{ bottom: 'xs' }}>
        VPC {label}
      </Box>
      <VpcMap id={vpc} steps={steps} />
    </div>
  );
}

/** Shows the result of an analysis: in a sentence, on the map of each VPC that the packet enters, and step by step. */
export function Analysis({ analysis }: { analysis: NetworkInsightsAnalysis }) {
  const { request, reply } = stepsOf(analysis);
  const [direction, setDirection] = useState(reply.some((step) => step.blocks) ? 'reply' : 'request');
  const steps = direction === 'reply' ? reply : request;
  return (
    <Stack>
      <section aria-label="Result">
        <Verdict analysis={analysis} replied={reply.length > 0} />
      </section>
      <Box color="text-body-secondary">
        The analysis is from {time(analysis.StartDate)}. The map shows the network as it is now.
      </Box>
      {reply.length > 0 && (
        <SegmentedControl
          label="Direction"
          options={[
            { id: 'request', text: 'Request' },
            { id: 'reply', text: 'Reply' },
          ]}
          selectedId={direction}
          onChange={({ detail }) => setDirection(detail.selectedId)}
        />
      )}
      {[...new Set(steps.flatMap((step) => step.vpc ?? []))].map((vpc) => (
        <MapOfPath key={vpc} vpc={vpc} steps={steps} />
      ))}
      <ResourceTable
        title="Steps"
        rows={steps}
        filter={false}
        id={(step) => `${step.number}`}
        columns={{
          Step: (step) => step.number,
          Component: (step) => kindOf(step.id)?.title,
          ID: (step) => linkTo(step.id),
          'What happens': ({ blocks, text }) => (
            <div style={{ whiteSpace: 'normal', minWidth: 240 }}>
              <StatusIndicator type={blocks ? 'error' : 'success'} iconAriaLabel={blocks ? 'Blocked' : 'Passed'} />
              {text}
            </div>
          ),
        }}
      />
    </Stack>
  );
}
