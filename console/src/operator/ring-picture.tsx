import * as tokens from '@cloudscape-design/design-tokens';
import { type Cluster, type Device, nodeOf, type Ring } from './api';
import { DeviceHealth } from './devices';
import { count, some } from './gauges';

// Red is left to devices that do not work.
const colors = [
  tokens.colorChartsBlue1500,
  tokens.colorChartsTeal500,
  tokens.colorChartsPurple500,
  tokens.colorChartsYellow500,
  tokens.colorChartsGreen500,
  tokens.colorChartsBlue2700,
];

/** An arc of a circle around the origin. `from` and `size` are parts of a whole turn, which begins at the top. */
function Arc(props: { radius: number; width: number; from: number; size: number; color: string; broken?: boolean }) {
  const { radius, width, from, size, color } = props;
  const length = size < 1 ? Math.max(size - 0.004, size / 2) : 1; // leaves a gap between neighbours
  return (
    <circle
      r={radius}
      fill="none"
      stroke={props.broken ? 'url(#hatched)' : color}
      strokeWidth={width}
      pathLength={1}
      strokeDasharray={`${length} 1`}
      transform={`rotate(${from * 360 - 90})`}
    />
  );
}

function Label({ radius, at, children }: { radius: number; at: number; children: string }) {
  const angle = at * 2 * Math.PI;
  return (
    <text x={radius * Math.sin(angle)} y={-radius * Math.cos(angle)} dominantBaseline="central">
      {children}
    </text>
  );
}

const isBroken = (device: Device) => device.health === 'missing' || device.health === 'broken';

/** Returns the nodes and their devices, each with its place on the circle. */
function layOut(devices: Device[], state: Cluster | undefined) {
  const total = devices.reduce((sum, device) => sum + device.partitions, 0) || 1;
  const nameOf = (device: Device) => nodeOf(state, device)?.name ?? '';
  let end = 0;
  return [...new Set(devices.map(nameOf))].map((name, i) => {
    const from = end;
    const arcs = devices
      .filter((device) => nameOf(device) === name)
      .map((device, j) => {
        const size = device.partitions / total;
        end += size;
        return { device, from: end - size, size, color: colors[(name ? i : j) % colors.length] as string };
      });
    return { name, from, size: end - from, color: colors[i % colors.length] as string, arcs };
  });
}

const percent = (part: number) => `${Number((part * 100).toFixed(1))} %`;

/** Draws the share of each device on an outer circle, and that of its node on an inner one. The legend says the same. */
export function RingPicture({ ring, state }: { ring: Ring; state: Cluster | undefined }) {
  const nodes = layOut(ring.devices ?? [], state);
  const arcs = nodes.flatMap((node) => node.arcs);
  const summary = `${count(ring.partitions)} partitions with ${some(ring.width, 'replica')} each`;
  return (
    <div
      style={{ display: 'flex', flexWrap: 'wrap', gap: '16px 48px', alignItems: 'center', justifyContent: 'center' }}
    >
      <svg
        role="img"
        aria-label={`The ring: ${summary}, on ${some(arcs.filter((arc) => arc.size > 0).length, 'device')}`}
        viewBox="-160 -160 320 320"
        style={{ width: 320, maxWidth: '100%' }}
        fill={tokens.colorTextBodyDefault}
        textAnchor="middle"
      >
        <pattern id="hatched" width={8} height={8} patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
          <rect width={4} height={8} fill={tokens.colorChartsStatusHigh} />
        </pattern>
        {nodes.map((node) => node.name && node.size > 0 && <Arc key={node.name} {...node} radius={90} width={8} />)}
        {arcs.map(
          ({ device, ...arc }) =>
            arc.size > 0 && (
              <g key={device.id}>
                <title>{`Device ${device.id}: ${percent(arc.size)}, ${device.health}`}</title>
                <Arc {...arc} radius={116} width={34} broken={isBroken(device)} />
                {arc.size > 0.025 && <Label radius={146} at={arc.from + arc.size / 2}>{`${device.id}`}</Label>}
              </g>
            ),
        )}
        <text y={-4} fontSize={28} fontWeight={700}>
          {count(ring.partitions)}
        </text>
        <text y={16}>partitions with</text>
        <text y={34}>{some(ring.width, 'replica')} each</text>
      </svg>
      <ul aria-label="Replica distribution" style={{ listStyle: 'none', margin: 0, padding: 0, lineHeight: 2 }}>
        {nodes.flatMap((node) =>
          node.arcs.map(({ device, size, color }) => (
            <li key={device.id}>
              <svg aria-hidden="true" width={20} height={12}>
                <rect width={12} height={12} rx={2} fill={isBroken(device) ? 'url(#hatched)' : color} />
              </svg>
              Device {device.id}
              {node.name && ` on ${node.name}`}: <b>{percent(size)}</b>
              {device.state !== 'active' && `, ${device.state}`}{' '}
              {device.health !== 'healthy' && <DeviceHealth value={device.health} />}
            </li>
          )),
        )}
      </ul>
    </div>
  );
}
