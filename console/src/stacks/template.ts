// Reads what the pages need from a template. Only the server decides whether a template is valid.

import { isMap, isScalar, isSeq, parseDocument, visit, type YAMLMap } from 'yaml';

/** Returns the members of a section. JSON is YAML too, and every scalar stays a string. */
function section(body: string, name: string): [string, YAMLMap][] {
  const members = parseDocument(body, { schema: 'failsafe', uniqueKeys: false }).get(name);
  return isMap(members) ? members.items.flatMap(({ key, value }) => (isMap(value) ? [[`${key}`, value]] : [])) : [];
}

const texts = (node: unknown) =>
  (isSeq(node) ? node.items : [node]).flatMap((item) => (isScalar(item) ? `${item.value}` : []));

export const parametersOf = (body: string) =>
  section(body, 'Parameters').map(([name, declaration]) => {
    const member = (key: string) => texts(declaration.get(key, true));
    const [byDefault] = member('Default');
    const secret = member('NoEcho')[0]?.toLowerCase() === 'true';
    const choices = /List/.test(member('Type').join()) ? [] : member('AllowedValues');
    return { name, byDefault, secret, choices, description: member('Description')[0] };
  });

/** Returns the names that the argument of a function, or of DependsOn, refers to. */
function references(kind: string, argument: unknown) {
  const [first = '', ...rest] = texts(argument);
  if (/^(!?Ref|DependsOn)$/.test(kind)) return [first, ...rest];
  if (/^(!|Fn::)GetAtt$/.test(kind)) return first.split('.', 1);
  return /^(!|Fn::)Sub$/.test(kind) ? [...first.matchAll(/\$\{\s*(\w+)/g)].map((found) => found[1] ?? '') : [];
}

/** Returns pairs of a resource and a name that the resource refers to. */
export const dependenciesOf = (body: string) =>
  section(body, 'Resources').flatMap(([name, declaration]) => {
    const found: string[] = [];
    visit(declaration, {
      Pair: (_, pair) => void found.push(...references(`${pair.key}`, pair.value)),
      Node: (_, node) => void found.push(...references(node.tag ?? '', node)),
    });
    return [...new Set(found)].map((other) => [name, other] as const);
  });
