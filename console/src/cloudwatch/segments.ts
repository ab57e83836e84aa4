interface Point {
  x: Date;
  y: number;
}

/** Splits ascending datapoints wherever a period has no data. `period` is in seconds, and `end` in milliseconds. */
export function segments(points: Point[], period: number, end: number): Point[][] {
  const all: Point[][] = [];
  let previous = -Infinity;
  for (const point of points) {
    if (+point.x - previous > period * 1000) all.push([]);
    all.at(-1)?.push(point);
    previous = +point.x;
  }
  // A line needs two points, so an isolated datapoint is drawn over its period.
  for (const segment of all) {
    const [first, second] = segment;
    if (first && !second) segment.push({ ...first, x: new Date(Math.min(end, +first.x + period * 1000)) });
  }
  return all;
}
