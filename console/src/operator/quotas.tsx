import { action } from '../parts/action';
import { TextField } from '../parts/fields';
import { bytes } from '../parts/format';
import { ResourceTable } from '../parts/table';
import { AccountLink } from './account-link';
import { command } from './api';
import { count, Meter } from './gauges';

const unlimited = -1;
const units = ['', 'KiB', 'MiB', 'GiB', 'TiB'];
const isSize = (name: string) => name.endsWith('bytes');

/** Formats a limit exactly, as the command takes it. */
function limitText(name: string, limit: number) {
  if (limit === unlimited) return 'unlimited';
  const power = isSize(name) && limit > 0 ? units.findLastIndex((_, i) => limit % 1024 ** i === 0) : 0;
  return `${limit / 1024 ** power}${units[power]}`;
}

/** Reads "unlimited", a number, or for a size also "10 GiB". */
function parseLimit(name: string, text: string) {
  if (text.trim() === 'unlimited') return unlimited;
  const [, digits, unit = ''] = text.match(/^\s*(\d+)\s*([KMGT]iB)?\s*$/) ?? [];
  const limit = Number(digits) * 1024 ** units.indexOf(unit);
  if (Number.isSafeInteger(limit) && (isSize(name) || !unit)) return limit;
  throw new Error(`The limit of ${name} is ${isSize(name) ? 'a size such as 10GiB' : 'a number'}, or unlimited.`);
}

function Use({ name, used, limit }: { name: string; used: number; limit: number }) {
  const format = isSize(name) ? bytes : count;
  if (['call-rate', 'concurrent-calls', 'retention-days'].includes(name)) return 'not measured';
  if (limit === unlimited) return format(used);
  return <Meter label={name} used={used} total={limit}>{`${format(used)} of ${format(limit)}`}</Meter>;
}

interface Quota {
  name: string;
  used: number;
  limit: number;
  /** The limit was set for this account, and is not the default. */
  own?: boolean;
}

function quotaActions(account: string, selected: Quota[]) {
  const set = (limits: [name: string, limit: number | null][]) => {
    const words = limits.map(([name, limit]) => `${name}=${limit === null ? 'default' : limitText(name, limit)}`);
    const input = { account, set: Object.fromEntries(limits) };
    return command(['admin', 'quota', 'set', '--account', account, ...words], 'PUT', '/quotas', input);
  };
  return [
    action({
      label: 'Use the default',
      needs: 'aureole:SetQuota',
      disabled: !selected.some((quota) => quota.own),
      calls: () => set(selected.map(({ name }) => [name, null])),
      done: 'The defaults apply again.',
    }),
    action({
      label: 'Set quota',
      needs: 'aureole:SetQuota',
      disabled: selected.length === 0,
      initial: Object.fromEntries(selected.map(({ name, limit }) => [name, limitText(name, limit)])),
      fields: (form) => (
        <>
          <div>A limit is a number, a size such as 10GiB, or unlimited. A lower limit deletes and stops nothing.</div>
          {selected.map(({ name }) => (
            <TextField key={name} label={name} {...form.bind(name)} />
          ))}
        </>
      ),
      calls: (values) => set(Object.entries(values).map(([name, text]) => [name, parseLimit(name, text)])),
      done: 'The quota is set.',
    }),
  ];
}

export function AccountQuotas({ account }: { account: string }) {
  const get = command<{ quotas: Record<string, Omit<Quota, 'name'>> }>(
    ['admin', 'quota', 'get', '--account', account],
    'GET',
    `/quotas?account=${account}`,
  );
  return (
    <ResourceTable
      title="Quotas"
      rows={get.map(({ quotas }) => Object.entries(quotas).map(([name, quota]): Quota => ({ name, ...quota })))}
      id={(quota) => `quota ${quota.name}`}
      columns={{
        Name: (quota) => quota.name,
        Used: (quota) => <Use {...quota} />,
        Limit: ({ name, limit }) => (limit === unlimited ? 'unlimited' : isSize(name) ? bytes(limit) : count(limit)),
        Source: (quota) => (quota.own ? 'set for this account' : 'default'),
      }}
      actions={(selected) => quotaActions(account, selected)}
    />
  );
}

/** For a bucket, the limit 0 means none. */
interface BucketQuota {
  bucket: string;
  account: string;
  maxObjects: number;
  maxBytes: number;
  usedObjects: number;
  usedBytes: number;
}

const setBucketQuota = (old: BucketQuota | undefined) =>
  action({
    label: 'Set quota',
    needs: 'aureole:SetQuota',
    primary: true,
    initial: {
      bucket: old?.bucket ?? '',
      bytes: limitText('bytes', old?.maxBytes || unlimited),
      objects: limitText('objects', old?.maxObjects || unlimited),
    },
    fields: (form) => (
      <>
        <TextField label="Bucket" description="The bucket can belong to any account." {...form.bind('bucket')} />
        <TextField label="Bytes" description="A size such as 10GiB, or unlimited." {...form.bind('bytes')} />
        <TextField label="Objects" description="Versions and delete markers, or unlimited." {...form.bind('objects')} />
      </>
    ),
    calls: ({ bucket, ...texts }) => {
      const limit = (name: 'bytes' | 'objects') => {
        const value = parseLimit(name, texts[name]);
        if (value === 0) throw new Error(`The limit of ${name} is at least 1.`);
        return Math.max(value, 0);
      };
      if (!bucket) throw new Error('Name the bucket.');
      const [maxBytes, maxObjects] = [limit('bytes'), limit('objects')];
      const flags = ['--bucket', bucket, '--bytes', limitText('bytes', maxBytes), '--objects', maxObjects];
      return command(['admin', 'quota', 'set', ...flags], 'PUT', '/quotas', { bucket, maxBytes, maxObjects });
    },
    done: 'The quota is set.',
  });

export function BucketQuotas() {
  const all = command<BucketQuota[]>(['admin', 'quota', 'list'], 'GET', '/quotas');
  return (
    <ResourceTable
      page
      title="Bucket quotas"
      rows={all.map((quotas) => quotas.filter((quota) => quota.bucket))}
      id={(quota) => quota.bucket}
      empty="No bucket has a quota."
      columns={{
        Bucket: (quota) => quota.bucket,
        Account: ({ account }) => <AccountLink value={account} />,
        Bytes: (quota) => <Use name="bytes" used={quota.usedBytes} limit={quota.maxBytes || unlimited} />,
        Objects: (quota) => <Use name="objects" used={quota.usedObjects} limit={quota.maxObjects || unlimited} />,
      }}
      actions={(selected) => [
        action({
          label: 'Remove quota',
          needs: 'aureole:SetQuota',
          disabled: selected.length === 0,
          calls: () =>
            selected.map(({ bucket }) =>
              command(['admin', 'quota', 'set', '--bucket', bucket], 'PUT', '/quotas', { bucket }),
            ),
          done: 'The quota is removed.',
        }),
        setBucketQuota(selected[0]),
      ]}
    />
  );
}
