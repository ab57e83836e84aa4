import { useId, useLayoutEffect, useRef, useState } from 'react';

/** A line between two elements of the map, which are named by their attribute data-node. */
export interface Line {
  from: string;
  to: string;
  /** The line is on a path to the internet. */
  public: boolean;
  /** In one column, lines run along the right edge. Lines with different lanes run apart. */
  lane?: number;
  /** The line is a part of an analyzed path, and has an arrowhead. */
  traced?: boolean;
}

/** Returns the lines that lead to a node or from it, directly or through other nodes. */
export function linesThrough(lines: Line[], node: string) {
  const follow = (at: string, near: 'from' | 'to', far: 'from' | 'to'): Line[] =>
    lines.filter((line) => line[near] === at).flatMap((line) => [line, ...follow(line[far], near, far)]);
  return new Set([...follow(node, 'from', 'to'), ...follow(node, 'to', 'from')]);
}

const curve = (x1: number, y1: number, x2: number, y2: number) =>
  `C${(x1 + x2) / 2} ${y1} ${(x1 + x2) / 2} ${y2} ${x2} ${y2}`;

/** Returns the SVG path to a box on the left. The path crosses a column through a gap between the boxes. */
function leftward(a: DOMRect, b: DOMRect, boxes: DOMRect[]) {
  // The lines to the right use the middles of the edges.
  const shift = a.top + a.bottom < b.top + b.bottom ? 16 : -16;
  const [y1, y2] = [a.y + a.height / 2 + shift, b.y + b.height / 2 - shift];
  const distance = (box: DOMRect) => Math.abs(box.bottom - (y1 + y2) / 2);
  const [above] = boxes
    .filter((box) => box.left > b.right && box.right < a.left)
    .sort((p, q) => distance(p) - distance(q));
  if (!above) return `M${a.left} ${y1}${curve(a.left, y1, b.right, y2)}`;
  const y = above.bottom + 6;
  return `M${a.left} ${y1}${curve(a.left, y1, above.right, y)}H${above.left}${curve(above.left, y, b.right, y2)}`;
}

/** Returns the SVG path between two boxes: a curve between columns, or else a straight line or a bracket. */
function path(a: DOMRect, b: DOMRect, lane: number | undefined, width: number, boxes: DOMRect[]) {
  const [y1, y2] = [a.y + a.height / 2, b.y + b.height / 2];
  if (b.left >= a.right) return `M${a.right} ${y1}${curve(a.right, y1, b.left, y2)}`;
  if (a.left >= b.right) return leftward(a, b, boxes);
  const down = y1 < y2;
  if (lane === undefined) return `M${a.x + a.width / 2} ${down ? a.bottom : a.top}V${down ? b.top : b.bottom}`;
  const [x, r] = [Math.min(width, Math.max(a.right, b.right) + 32) - 2 - 6 * lane, down ? 6 : -6];
  return `M${a.right} ${y1}H${x - 6}q6 0 6 ${r}V${y2 - r}q0 ${r} -6 ${r}H${b.right}`;
}

/** Draws lines over its parent, wherever the browser has put the nodes. `marked` are drawn stronger than the rest. */
export function Lines({ lines, marked }: { lines: Line[]; marked: Set<Line> }) {
  const svg = useRef<SVGSVGElement>(null);
  const arrow = useId();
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
      const boxes = [...nodes.keys()].flatMap((id) => box(id ?? '') ?? []);
      const next = lines.map((line) => {
        const [a, b] = [box(line.from), box(line.to)];
        return a && b ? path(a, b, line.lane, origin.width, boxes) : '';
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
      <marker id={arrow} viewBox="0 0 4 4" refX="3.5" refY="2" markerWidth="4" markerHeight="4" orient="auto">
        <polygon points="0,0 4,2 0,4" />
      </marker>
      {lines.map(
        (line, i) =>
          paths[i] && (
            <path
              key={`${line.from} ${line.to}`}
              d={paths[i]}
              data-line={`${line.from} ${line.to}`}
              data-traced={line.traced}
              markerEnd={line.traced ? `url(#${arrow})` : undefined}
              data-public={line.public}
              data-marked={marked.size > 0 ? marked.has(line) : undefined}
            />
          ),
      )}
    </svg>
  );
}
