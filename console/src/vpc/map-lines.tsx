import { useLayoutEffect, useRef, useState } from 'react';

/** A line between two elements of the map, which are named by their attribute data-node. */
export interface Line {
  from: string;
  to: string;
  /** The line is on a path to the internet. */
  public: boolean;
  /** In one column, lines run along the right edge. Lines with different lanes run apart. */
  lane?: number;
}

/** Returns the lines that lead to a node or from it, directly or through other nodes. */
export function linesThrough(lines: Line[], node: string) {
  const follow = (at: string, near: 'from' | 'to', far: 'from' | 'to'): Line[] =>
    lines.filter((line) => line[near] === at).flatMap((line) => [line, ...follow(line[far], near, far)]);
  return new Set([...follow(node, 'from', 'to'), ...follow(node, 'to', 'from')]);
}

/** Returns the SVG path between two boxes: a curve between columns, or else a straight line or a bracket. */
function path(a: DOMRect, b: DOMRect, lane: number | undefined, width: number) {
  const [y1, y2] = [a.y + a.height / 2, b.y + b.height / 2];
  if (b.left >= a.right) {
    const middle = (a.right + b.left) / 2;
    return `M${a.right} ${y1}C${middle} ${y1} ${middle} ${y2} ${b.left} ${y2}`;
  }
  if (lane === undefined) return `M${a.x + a.width / 2} ${a.bottom}V${b.top}`;
  const x = width - 2 - 6 * lane;
  return `M${a.right} ${y1}H${x - 6}q6 0 6 6V${y2 - 6}q0 6 -6 6H${b.right}`;
}

/** Draws lines over its parent, wherever the browser has put the nodes. `marked` are drawn stronger than the rest. */
export function Lines({ lines, marked }: { lines: Line[]; marked: Set<Line> }) {
  const svg = useRef<SVGSVGElement>(null);
  const [paths, setPaths] = useState<string[]>([]);
  // Any render may have moved the nodes.
  useLayoutEffect(() => {
    const map = svg.current?.parentElement;
    if (!map) return;
    const nodes = new Map([...map.querySelectorAll<HTMLElement>('[data-node]')].map((e) => [e.dataset.node, e]));
    const measure = () => {
      const origin = map.getBoundingClientRect();
      const box = (id: string) => {
        const r = nodes.get(id)?.getBoundingClientRect();
        return r && new DOMRect(Math.round(r.x - origin.x), Math.round(r.y - origin.y), r.width, r.height);
      };
      const next = lines.map((line) => {
        const [a, b] = [box(line.from), box(line.to)];
        return a && b ? path(a, b, line.lane, origin.width) : '';
      });
      setPaths((old) => (old.join() === next.join() ? old : next));
    };
    measure();
    const observer = new ResizeObserver(measure);
    for (const element of [map, ...nodes.values()]) observer.observe(element);
    return () => observer.disconnect();
  });
  return (
    <svg ref={svg} className="map-lines" aria-hidden="true">
      {lines.map((line, i) => (
        <path
          key={`${line.from} ${line.to}`}
          d={paths[i]}
          data-line={`${line.from} ${line.to}`}
          data-public={line.public}
          data-marked={marked.size > 0 ? marked.has(line) : undefined}
        />
      ))}
    </svg>
  );
}
