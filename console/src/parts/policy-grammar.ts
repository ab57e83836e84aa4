// The grammar of core/identity/iam/policy. An error is a fault for which every server refuses the policy. What depends on the
// service or on the server's settings is a warning at most. tests/policy.spec.ts compares the two.

import { JSONError, type Node, parseJSON } from './json';

export type PolicyKind = 'identity' | 'resource' | 'trust';

export interface Finding {
  severity: 'error' | 'warning';
  message: string;
  /** The offset in the text. */
  at: number;
}

const maxBytes = 20 << 10;
const elements = 'Sid Effect Principal NotPrincipal Action NotAction Resource NotResource Condition'.split(' ');
const principalTypes = ['AWS', 'Service', 'Federated', 'CanonicalUser'];
const comparisons = ['Equals', 'NotEquals', 'LessThan', 'LessThanEquals', 'GreaterThan', 'GreaterThanEquals'];
const tests = [
  ...['Equals', 'NotEquals', 'Like', 'NotLike'].flatMap((name) => [`String${name}`, `Arn${name}`]),
  ...comparisons.flatMap((name) => [`Numeric${name}`, `Date${name}`]),
  ...['StringEqualsIgnoreCase', 'StringNotEqualsIgnoreCase', 'Bool', 'BinaryEquals', 'IpAddress', 'NotIpAddress'],
];
const operators = ['', 'ForAnyValue:', 'ForAllValues:']
  .flatMap((set) => tests.flatMap((test) => [set + test, `${set}${test}IfExists`]))
  .concat('Null');

/** The values that operators take. Each pattern also matches some values that the server refuses. */
const valueForms: [operator: RegExp, value: RegExp, name: string][] = [
  [/Numeric/, /^[+-]?(\d*\.?\d*(e[+-]?\d+)?|0x.*|inf|infinity|nan)$/i, 'a number'],
  [/Date/, /^[+-]?\d[\d:.,TZ+-]*$/i, 'a date such as 2030-01-31T12:00:00Z'],
  [/Bool|Null/, /^(true|false)$/i, 'true or false'],
  [/Binary/, /^[A-Za-z0-9+/=\r\n]*$/, 'base64'],
  [/IpAddress/, /:|^((25[0-5]|(2[0-4]|1\d|[1-9])?\d)(\.(?=\d)|(?=\/|$))){4}(\/(3[0-2]|[12]?\d))?$/, 'a CIDR block'],
];
const principal = /^(\*|\d{12}|arn:[a-z-]+:(iam|sts)::\d{12}:(root|(user|role|assumed-role|federated-user)\/[^*?]+))$/;
const cephPrincipal = /^([\w.-]+|arn:[a-z-]+:(iam|sts)::[\w.-]*:(root|(user|role|assumed-role|federated-user)\/.+))$/;
const iamPaths = (
  'user/ federated-user/ role/ group/ instance-profile/ mfa/ server-certificate/ policy/ sms-mfa/ saml-provider/ ' +
  'oidc-provider/ report/ access-report/'
).split(' ');

/** Returns the Levenshtein distance. */
function distance(a: string, b: string) {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      next.push(Math.min((next[j] ?? 0) + 1, (row[j + 1] ?? 0) + 1, (row[j] ?? 0) + (a[i] === b[j] ? 0 : 1)));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}

/** Returns a sentence that suggests the nearest of the words, if one is near. */
function suggestion(typed: string, words: string[]) {
  let [best, least] = ['', Math.min(4, 1 + typed.length / 2.5)];
  for (const word of words.filter((w) => Math.abs(w.length - typed.length) < least)) {
    const d = distance(typed.toLowerCase(), word.toLowerCase());
    if (d < least) [best, least] = [word, d];
  }
  return best && ` Did you mean "${best}"?`;
}

/** Returns why no resource can have an ARN that matches the pattern. */
function arnFault(arn: string, kind: PolicyKind) {
  const pattern = arn.replace(/\$\{[^}]*\}/g, '*');
  const [, partition = '', service, region, account, ...rest] = pattern.split(':');
  const resource = rest.join(':');
  const literal = (field?: string) => !!field && !/[*?]/.test(field);
  if (!partition || (literal(partition) && partition !== 'aws')) return 'The partition of an ARN is "aws".';
  if (service === '' || (rest.length === 0 && !/^[^/*]*\*/.test(pattern))) {
    return 'An ARN has the form arn:aws:SERVICE:REGION:ACCOUNT:RESOURCE.';
  }
  if (service === 'iam' && literal(region)) return 'An IAM ARN has no region.';
  const bucket = service === 's3' && !/^([*?]|accesspoint|access-grants|async-request|job|storage-lens)/.test(resource);
  if (bucket && rest.length > 0 && (literal(region) || literal(account))) {
    return 'The ARN of a bucket has no region and no account: arn:aws:s3:::BUCKET.';
  }
  if (kind !== 'identity') return undefined;
  if (!literal(service)) return 'An ARN must name its service, without wildcards.';
  const [start = '', wild] = resource.split('*');
  const known = (path: string) => start.startsWith(path) || (wild !== undefined && path.startsWith(start));
  if (service === 'iam' && rest.length > 0 && start !== 'root' && !iamPaths.some(known)) {
    return `An IAM resource is root, or begins with one of ${iamPaths.join(', ')}.`;
  }
  return undefined;
}

const listOf = (node: Node) => (node.type === 'list' ? node.items : [node]);

type Members = Map<string, Node>;

class Checker {
  readonly findings: Finding[] = [];
  private readonly sids = new Set<string>();
  /** IAM checks identity policies more strictly than other policies are checked. */
  private readonly identity: boolean;

  constructor(private readonly kind: PolicyKind) {
    this.identity = kind === 'identity';
  }

  private report(node: Node, message: string, refused = true) {
    this.findings.push({ severity: refused ? 'error' : 'warning', message, at: node.at });
  }

  document(root: Node) {
    const members = this.known(root, 'A policy', ['Version', 'Id', 'Statement']);
    if (!members) return;
    this.text(members, 'Id');
    const [version, statements] = [members.get('Version'), members.get('Statement')];
    if (!version || version.text === '2008-10-17') {
      const effect = this.identity ? 'it cannot be a managed policy, and has' : 'it has';
      this.report(version ?? root, `Without "Version": "2012-10-17", ${effect} no policy variables.`, false);
    } else if (version.text !== '2012-10-17') this.report(version, 'Version must be "2012-10-17".');
    if (!statements || listOf(statements).length === 0) this.report(statements ?? root, 'A policy needs a Statement.');
    else for (const statement of listOf(statements)) this.statement(statement);
  }

  private members(node: Node, what: string) {
    if (node.type !== 'object') return void this.report(node, `${what} must be an object.`);
    const seen = new Set<string>();
    for (const { name } of node.members) {
      if (seen.has(name.text.toLowerCase())) this.report(name, `"${name.text}" is repeated.`);
      seen.add(name.text.toLowerCase());
    }
    return node.members;
  }

  private known(node: Node, what: string, names: string[]): Members | undefined {
    const found = this.members(node, what)?.flatMap(({ name, value }): [string, Node][] => {
      const proper = names.find((n) => n.toLowerCase() === name.text.toLowerCase());
      if (proper !== name.text) {
        this.report(name, `"${name.text}" is not an element.${suggestion(name.text, names)}`, !proper || this.identity);
      }
      return proper ? [[proper, value]] : [];
    });
    return found && new Map(found);
  }

  /** Reports null, which only IAM's stricter check refuses for an optional element. */
  private isNull(node: Node, what: string) {
    if (node.type === 'null') this.report(node, `${what} must not be null.`, this.identity);
    return node.type === 'null';
  }

  private text(members: Members, name: string) {
    const node = members.get(name);
    if (!node || node.type === 'string') return node;
    if (!this.isNull(node, name)) this.report(node, `${name} must be a string.`);
    return undefined;
  }

  private strings(node: Node, name: string, required = true) {
    if (listOf(node).length === 0) this.report(node, `${name} must not be empty.`, required);
    return listOf(node).filter((item) => {
      const readAsEmpty = item.type === 'null' && item !== node && principalTypes.includes(name);
      if (item.type !== 'string') this.report(item, `${name} takes only strings.`, !readAsEmpty);
      return item.type === 'string';
    });
  }

  /** Returns an element or its Not form. */
  private either(members: Members, name: string) {
    const [plain, negated] = [members.get(name), members.get(`Not${name}`)];
    if (plain && negated) this.report(negated, `${name} and Not${name} exclude each other.`);
    return plain ?? negated;
  }

  private statement(node: Node) {
    const members = this.known(node, 'A statement', elements);
    if (!members) return;
    const sid = this.text(members, 'Sid');
    if (sid?.text) {
      if (this.sids.has(sid.text)) this.report(sid, 'Another statement has the same Sid.', this.kind !== 'resource');
      if (this.identity && /[^0-9A-Za-z]/.test(sid.text)) this.report(sid, 'A Sid has only letters and digits.');
      this.sids.add(sid.text);
    }
    const effect = members.get('Effect');
    if (effect?.text !== 'Allow' && effect?.text !== 'Deny') {
      this.report(
        effect ?? node,
        `Effect must be "Allow" or "Deny".${suggestion(effect?.text ?? '', ['Allow', 'Deny'])}`,
      );
    }

    const principals = this.either(members, 'Principal');
    if (this.identity && principals) this.report(principals, 'An identity policy has no Principal.');
    else if (principals && this.kind === 'trust' && !members.has('Principal')) {
      this.report(principals, 'A trust policy has no NotPrincipal.');
    } else if (principals) this.principals(principals);
    else if (!this.identity) this.report(node, 'The statement needs a Principal.');

    const actions = this.either(members, 'Action');
    if (!actions) this.report(node, 'The statement needs an Action.');
    else for (const action of this.strings(actions, 'Action')) this.action(action);

    const resources = this.either(members, 'Resource');
    if (this.kind === 'trust') {
      if (resources) this.report(resources, 'A trust policy has no Resource.');
    } else if (!resources) this.report(node, 'The statement needs a Resource.', this.identity);
    else for (const resource of this.strings(resources, 'Resource', this.identity)) this.resource(resource);

    const conditions = members.get('Condition');
    if (!conditions || this.isNull(conditions, 'Condition')) return;
    for (const { name, value } of this.members(conditions, 'Condition') ?? []) this.condition(name, value);
  }

  private principals(node: Node) {
    if (node.text === '*' && this.kind === 'resource') return;
    if (node.members.length === 0) return this.report(node, 'Principal must be an object such as {"AWS": "ARN"}.');
    const types = principalTypes.filter((type) => this.kind !== 'trust' || type !== 'CanonicalUser');
    for (const { name, value } of this.members(node, 'Principal') ?? []) {
      if (!types.includes(name.text)) {
        this.report(name, `The types of principals are ${types.join(', ')}.${suggestion(name.text, types)}`);
      }
      for (const item of this.strings(value, name.text)) {
        if (name.text === 'AWS' && !principal.test(item.text)) {
          const message = 'A principal is "*", an account ID, or the ARN of a root, user or role without wildcards.';
          this.report(item, message, this.kind === 'trust' || !cephPrincipal.test(item.text));
        } else if (name.text !== 'AWS' && /^$|[*?]/.test(item.text)) {
          this.report(item, `${name.text} takes a name without wildcards.`, this.kind === 'trust');
        }
      }
    }
  }

  private action(node: Node) {
    if (this.kind === 'trust' && !/^sts:/i.test(node.text)) {
      this.report(node, 'A trust policy has only STS actions, such as "sts:AssumeRole".');
    } else if (!/^(\*|[A-Za-z0-9-]+:[A-Za-z0-9*?]+)$/.test(node.text)) {
      const takenByIAM = this.kind !== 'resource' && /^(\*|[A-Za-z0-9.-]+):[^:]*$/.test(node.text);
      this.report(node, 'An action has the form service:Action, such as "s3:GetObject".', !takenByIAM);
    }
  }

  private resource(node: Node) {
    this.variables(node);
    if (node.text === '*' || (!this.identity && node.text.startsWith('*'))) return;
    if (!node.text.startsWith('arn:')) return this.report(node, 'A resource is an ARN or "*".');
    const fault = arnFault(node.text, this.kind);
    if (fault) this.report(node, fault);
  }

  private variables(node: Node) {
    if (/\$\{/.test(node.text.replace(/\$\{[^}]+\}/g, '*'))) {
      this.report(node, 'A policy variable needs a name and a closing brace.');
    }
  }

  private condition(operator: Node, keys: Node) {
    const resource = this.kind === 'resource';
    const known = operators.includes(operator.text);
    if (!known) {
      const message = `"${operator.text}" is not a condition operator.${suggestion(operator.text, operators)}`;
      this.report(operator, message, resource || keys.members.length > 0);
    }
    if (this.isNull(keys, operator.text)) return;
    const form = known ? valueForms.find(([names]) => names.test(operator.text)) : undefined;
    for (const { name, value } of this.members(keys, operator.text) ?? []) {
      if (!name.text) this.report(name, 'A condition key must not be empty.');
      if (listOf(value).length === 0) this.report(value, 'The condition has no value.', resource);
      for (const item of listOf(value)) {
        if (!['string', 'number', 'boolean'].includes(item.type)) {
          this.report(item, 'The value of a condition is a string, a number or a boolean.');
        } else if (item.text.includes('${')) this.variables(item);
        else if (form && !form[1].test(item.text)) this.report(item, `${operator.text} takes ${form[2]}.`);
      }
    }
  }
}

/** Returns what is wrong with a policy, in the order of the text. The server may refuse a policy without findings. */
export function checkPolicy(text: string, kind: PolicyKind): Finding[] {
  if (new TextEncoder().encode(text).length > maxBytes) {
    return [{ severity: 'error', message: 'A policy has at most 20 KiB.', at: 0 }];
  }
  const checker = new Checker(kind);
  try {
    checker.document(parseJSON(text));
  } catch (error) {
    if (!(error instanceof JSONError)) throw error;
    return [{ severity: 'error', message: error.message, at: error.at }];
  }
  return checker.findings.sort((a, b) => a.at - b.at);
}
