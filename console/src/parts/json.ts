/** A JSON value with its place in the text. Unlike JSON.parse, it keeps members that an object has twice. */
export interface Node {
  type: 'object' | 'list' | 'string' | 'number' | 'boolean' | 'null';
  /** The offset of the first character. */
  at: number;
  /** The content of a string, or the spelling of another scalar. */
  text: string;
  items: Node[];
  members: { name: Node; value: Node }[];
}

export class JSONError extends Error {
  constructor(
    message: string,
    readonly at: number,
  ) {
    super(message);
  }
}

const maxDepth = 32;

/** Parses JSON, or throws a JSONError. The errors of JSON.parse have a position only in some browsers. */
export function parseJSON(source: string): Node {
  let at = 0;
  const take = (pattern: RegExp) => {
    pattern.lastIndex = at;
    const text = pattern.exec(source)?.[0];
    at += text?.length ?? 0;
    return text;
  };
  const skipSpace = () => take(/[ \t\r\n]*/y);
  const expected = (what: string) =>
    new JSONError(at < source.length ? `${what} is expected here.` : `The text ends early. ${what} is expected.`, at);
  const leaf = (type: Node['type'], start: number, text = ''): Node => ({
    type,
    at: start,
    text,
    items: [],
    members: [],
  });

  function string(): Node {
    const start = at;
    take(/"([ !#-[\]-\uffff]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*/y);
    if (take(/"/y)) return leaf('string', start, JSON.parse(source.slice(start, at)));
    throw source[at] === '\\' ? new JSONError('This escape is not valid.', at) : expected('A closing quotation mark');
  }

  function sequence(close: string, item: () => void) {
    skipSpace();
    while (source[at] !== close) {
      item();
      skipSpace();
      if (source[at] === close) break;
      const comma = at;
      if (!take(/,/y)) throw expected(`A comma or ${close}`);
      skipSpace();
      if (source[at] === close) throw new JSONError(`A comma must not come before ${close}.`, comma);
    }
    at++;
  }

  function value(depth: number): Node {
    skipSpace();
    const start = at;
    if (depth > maxDepth) throw new JSONError('The document is nested too deeply.', at);
    if (source[at] === '"') return string();
    if (take(/\[/y)) {
      const list = leaf('list', start);
      sequence(']', () => list.items.push(value(depth + 1)));
      return list;
    }
    if (take(/\{/y)) {
      const object = leaf('object', start);
      sequence('}', () => {
        if (source[at] !== '"') throw expected('A name in double quotation marks');
        const name = string();
        skipSpace();
        if (!take(/:/y)) throw expected('A colon');
        object.members.push({ name, value: value(depth + 1) });
      });
      return object;
    }
    const text = take(/true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y);
    if (!text) throw expected('A value');
    return leaf(text === 'null' ? 'null' : /^[tf]/.test(text) ? 'boolean' : 'number', start, text);
  }

  const root = value(0);
  skipSpace();
  if (at < source.length) throw new JSONError('Text follows the end of the document.', at);
  return root;
}

/** Indents JSON without changing a number or dropping a repeated member. Other text is returned as it is. */
export function indentJSON(source: string): string {
  const write = (node: Node, indent: string): string => {
    const inner = `${indent}  `;
    const block = (lines: string[]) => (lines.length ? `\n${inner}${lines.join(`,\n${inner}`)}\n${indent}` : '');
    if (node.type === 'list') return `[${block(node.items.map((item) => write(item, inner)))}]`;
    if (node.type !== 'object') return node.type === 'string' ? JSON.stringify(node.text) : node.text;
    return `{${block(node.members.map((m) => `${write(m.name, inner)}: ${write(m.value, inner)}`))}}`;
  };
  try {
    return write(parseJSON(source), '');
  } catch {
    return source;
  }
}

/** Returns the line and the column of an offset. Both begin at 1. */
export function position(source: string, at: number) {
  const lines = source.slice(0, at).split('\n');
  return { line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
}
