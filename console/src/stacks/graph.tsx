import type { StackResourceSummary } from '@aws-sdk/client-cloudformation';
import * as tokens from '@cloudscape-design/design-tokens';
import { graphlib, layout } from '@dagrejs/dagre';
import { useMemo } from 'react';
import { dependenciesOf } from './template';

const box = { width: 200, height: 62 };
/** The layout takes seconds for more arrows. */
const maxArrows = 1000;

const clip = (text = '', most = 24) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

function color(status = '') {
  if (status.endsWith('FAILED')) return tokens.colorTextStatusError;
  if (status.endsWith('IN_PROGRESS')) return tokens.colorTextStatusInfo;
  return status.startsWith('DELETE') ? tokens.colorTextStatusInactive : tokens.colorTextStatusSuccess;
}

function arrange(names: string[], body: string) {
  const graph = new graphlib.Graph().setGraph({ rankdir: 'RL', nodesep: 16, ranksep: 48, marginx: 4, marginy: 4 });
  for (const name of names) graph.setNode(name, { ...box });
  const arrows = dependenciesOf(body).filter((ends) => ends.every((name) => names.includes(name)));
  if (arrows.length > maxArrows) return undefined;
  for (const [from, to] of arrows) graph.setEdge(from, to, {});
  layout(graph);
  return graph;
}

/** Draws the resources of a stack, with an arrow from each to what it depends on. */
export function Graph({ resources, body }: { resources: StackResourceSummary[]; body: string }) {
  const names = resources.map((r) => r.LogicalResourceId).join(' ');
  const graph = useMemo(() => arrange(names.split(' '), body), [names, body]);
  if (!names) return 'The stack has no resources yet.';
  if (!graph) return `The resources have more than ${maxArrows} dependencies, which are too many to draw.`;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll
    <div style={{ overflow: 'auto' }} tabIndex={0}>
      <svg role="img" aria-label="Dependencies" width={graph.graph().width} height={graph.graph().height}>
        <marker id="arrow" viewBox="0 0 8 8" refX={8} refY={4} markerWidth={8} markerHeight={8} orient="auto">
          <path d="M0 0L8 4L0 8z" fill={tokens.colorTextStatusInactive} />
        </marker>
        {graph.edges().map((edge) => (
          <polyline
            key={`${edge.v} ${edge.w}`}
            points={graph
              .edge(edge)
              .points.map((p: { x: number; y: number }) => `${p.x},${p.y}`)
              .join(' ')}
            fill="none"
            stroke={tokens.colorTextStatusInactive}
            markerEnd="url(#arrow)"
          >
            <title>{`${edge.v} depends on ${edge.w}`}</title>
          </polyline>
        ))}
        {resources.map(({ LogicalResourceId: name = '', ResourceType, ResourceStatus, PhysicalResourceId = '' }) => {
          const { x, y } = graph.node(name);
          return (
            <g key={name} transform={`translate(${x - box.width / 2} ${y - box.height / 2})`} fontSize={12}>
              <title>{`${name}\n${ResourceType}\n${PhysicalResourceId}`}</title>
              <rect {...box} rx={8} fill={tokens.colorBackgroundContainerContent} stroke={color(ResourceStatus)} />
              <text x={10} y={20} fontSize={14} fontWeight={700} fill={tokens.colorTextBodyDefault}>
                {clip(name, 22)}
              </text>
              <text x={10} y={37} fill={tokens.colorTextBodySecondary}>
                {clip(ResourceType?.split('::').at(-1), 28)}
              </text>
              <text x={10} y={53} fill={color(ResourceStatus)}>
                {ResourceStatus}
              </text>
            </g>
          );
        })}
      </svg>
    </div>
  );
}
