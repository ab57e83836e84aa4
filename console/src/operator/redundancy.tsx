import ProgressBar from '@cloudscape-design/components/progress-bar';
import StatusIndicator from '@cloudscape-design/components/status-indicator';
import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { bytes, duration } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { Panel, Properties, Stack } from '../parts/page';
import { command, type Redundancy, status } from './api';

/** Says that a change converts all large objects, if it does. */
export const conversion = (to: string | undefined) =>
  to ? `All objects of 512 KiB or more are converted to ${to}, which changes the space that they take.` : '';

/** What a change writes, and whether the devices have the space. */
export interface Forecast {
  bytes: number;
  fits: boolean;
  refusal?: string;
}

export function fit(forecast: Forecast | undefined) {
  if (!forecast) return '';
  if (forecast.refusal) return `The change would be refused: ${forecast.refusal}.`;
  return `About ${bytes(forecast.bytes)} are to be written. ${forecast.fits ? 'It fits.' : 'It does not fit.'}`;
}

function Survival({ of: { tolerates, store, keys, short, repair } }: { of: Redundancy }) {
  const losses = tolerates ?? (repair?.restoring ? Math.min(repair.tolerates, store, keys) : undefined);
  if (losses === undefined) return <StatusIndicator type="in-progress">Being counted</StatusIndicator>;
  if (losses < 0) return <StatusIndicator type="error">Some data cannot be read</StatusIndicator>;
  return (
    <StatusIndicator type={losses === 0 || short > 0 || repair?.restoring ? 'warning' : 'success'}>
      {`${losses}`}
    </StatusIndicator>
  );
}

export function RedundancyPanel({ of }: { of: Redundancy | undefined }) {
  const nodes = useCall(status).data?.nodes;
  if (!of) return null; // an older node has responded
  const { code, coding, repair } = of;
  const change = action({
    label: 'Change erasure coding',
    needs: 'aureole:SetErasureCode',
    initial: { code: coding },
    fields: ({ bind, values }) => (
      <>
        <TextField
          label="Erasure code"
          description={'"auto" follows the number of nodes or disks, "off" keeps replicas; or a code such as 8+3.'}
          {...bind('code')}
        />
        {/^(auto|off|\d+\+\d)$/.test(values.code) && (
          <Load
            call={command<{ converts?: string; forecast?: Forecast }>(
              ['ring', 'plan', 'code', values.code],
              'POST',
              '/ring/plan',
              { verb: 'code', ...values },
            )}
          >
            {({ converts, forecast }) => (
              <div>
                {conversion(converts) || 'Nothing is converted now.'} {fit(forecast)}
              </div>
            )}
          </Load>
        )}
      </>
    ),
    calls: (values) => command(['ring', 'code', values.code], 'PUT', '/ring/code', values),
    done: 'The erasure code is changed.',
  });
  return (
    <Panel title="Redundancy" actions={[change]}>
      <Stack>
        <Properties
          of={{
            'Erasure coding': `${code ?? 'Off, replicas only'}${coding === (code ?? 'off') ? '' : ` (set to ${coding})`}`,
            [nodes ? `${nodes > 1 ? 'Node' : 'Disk'} failures tolerated` : 'Failures tolerated']: <Survival of={of} />,
          }}
        />
        {repair && repair.blobsLeft > 0 && (
          <ProgressBar
            label={repair.restoring ? 'Rebuilding' : 'Moving or converting'}
            value={(100 * repair.bytesDone) / (repair.bytesDone + repair.bytesLeft)}
            description={`${bytes(repair.bytesLeft)} to go`}
            additionalInfo={repair.secondsLeft > 0 && `About ${duration(repair.secondsLeft, 2)} left`}
          />
        )}
      </Stack>
    </Panel>
  );
}
