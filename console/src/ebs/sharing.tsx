import SegmentedControl from '@cloudscape-design/components/segmented-control';
import type { Call } from '../aws/call';
import type { Where } from '../ec2/kind';
import { action } from '../parts/action';
import { CheckField, TextField } from '../parts/fields';
import type { Needs } from '../parts/permissions';
import { ResourceTable } from '../parts/table';
import { useParameter } from '../parts/url';
import { getSession } from '../session';

/** Who may use a snapshot or an image. */
interface Permission {
  UserId?: string | undefined;
  Group?: 'all' | undefined;
  OrganizationArn?: string | undefined;
}

interface Props {
  needs: Needs;
  description: string;
  permissions: Call<Permission[]>;
  change: (change: { Add?: Permission[]; Remove?: Permission[] }) => Call<unknown>;
}

const nameOf = (permission: Permission) => permission.UserId ?? permission.OrganizationArn ?? 'All accounts';

/** Shows and changes with whom a snapshot or an image is shared. */
export function Sharing({ needs, description, permissions, change }: Props) {
  const share = action({
    label: 'Share',
    needs,
    initial: { account: '', all: false },
    fields: (form) => (
      <>
        {!form.values.all && <TextField label="Account ID" placeholder="123456789012" {...form.bind('account')} />}
        <CheckField label="Make public" description="Every account can read all of the data." {...form.bind('all')} />
      </>
    ),
    calls: ({ account, all }) => {
      if (all) return change({ Add: [{ Group: 'all' }] });
      if (!/^\d{12}$/.test(account.trim())) throw new Error('Enter the 12 digits of an account ID.');
      return change({ Add: [{ UserId: account.trim() }] });
    },
    done: (_, { account, all }) => `Shared with ${all ? 'all accounts' : account}.`,
  });
  const stop = (rows: Permission[]) =>
    action({
      label: 'Stop sharing',
      needs,
      disabled: rows.length === 0,
      fields: () => 'Other accounts keep the volumes, copies and instances that they have made.',
      calls: () => change({ Remove: rows }),
      done: `No longer shared with: ${rows.map(nameOf).join(', ')}.`,
    });
  return (
    <ResourceTable
      title="Sharing"
      description={description}
      rows={permissions}
      id={nameOf}
      columns={{ 'Shared with': nameOf }}
      empty="Only the owner can use it."
      actions={(rows) => [stop(rows), share]}
    />
  );
}

const scopes = { all: 'All', own: 'Owned by me', public: 'Public' };

type Scope = keyof typeof scopes;

/** Lets the user choose whose resources a list shows, and returns the filter and the control. */
export function useScope(offered: [Scope, ...Scope[]]) {
  const [parameter, setParameter] = useParameter('scope');
  const scope = offered.find((name) => name === parameter) ?? offered[0];
  const filters: Record<Scope, Where> = {
    all: {},
    own: { 'owner-id': getSession()?.account ?? '' },
    public: { 'is-public': 'true' },
  };
  const control = (
    <div style={{ margin: '8px 0' }}>
      <SegmentedControl
        label="Scope"
        selectedId={scope}
        options={offered.map((id) => ({ id, text: scopes[id] }))}
        onChange={({ detail }) => setParameter(detail.selectedId)}
      />
    </div>
  );
  return [filters[scope], control] as const;
}
