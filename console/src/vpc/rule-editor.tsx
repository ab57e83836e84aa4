import Alert from '@cloudscape-design/components/alert';
import AttributeEditor from '@cloudscape-design/components/attribute-editor';
import Autosuggest from '@cloudscape-design/components/autosuggest';
import Input from '@cloudscape-design/components/input';
import Select from '@cloudscape-design/components/select';
import { useState } from 'react';
import type { Binding } from '../parts/fields';
import { useCall } from '../parts/load';
import { ipv6Blocks } from './cidr';
import { groups, prefixLists, vpcs } from './kinds';
import type { Draft } from './rules';
import { examples, ofType, types } from './traffic';

const anywhere = '0.0.0.0/0';

const typeOptions = types.map((value) => ({ value }));

/** Types of services that should not be open to everybody. */
const sensitive = ['SSH', 'RDP', 'PostgreSQL', 'MySQL', 'NFS', 'All TCP', 'All traffic'];

/** Takes a CIDR block, a group or a prefix list, and suggests the usual blocks, the VPC's groups and the lists. */
function PeerInput({ vpc, value, onChange }: Binding<string> & { vpc: string }) {
  const [typed, setTyped] = useState<string>();
  // Without permission to list them there are fewer suggestions, and the field works all the same.
  const own = useCall(typed === undefined ? undefined : vpcs.one(vpc)).data ?? {};
  const lists = useCall(typed === undefined ? undefined : prefixLists.choices()(typed)).data ?? [];
  const found = useCall(typed === undefined ? undefined : groups.choices({ 'vpc-id': vpc })(typed)).data ?? [];
  const blocks = [
    { value: anywhere, label: 'Anywhere' },
    ...(own.CidrBlock ? [{ value: own.CidrBlock, label: 'This VPC' }] : []),
    { value: '::/0', label: 'All of IPv6' },
    ...ipv6Blocks(own).map((value) => ({ value, label: 'IPv6 block of the VPC' })),
  ]
    .filter((o) => `${o.label} ${o.value}`.toLowerCase().includes(typed?.toLowerCase() ?? ''))
    .map((o) => ({ ...o, description: o.value }));
  return (
    <Autosuggest
      value={value}
      placeholder="CIDR block, group or prefix list"
      options={[...blocks, ...found, ...lists]}
      filteringType="manual"
      hideEnteredTextOption
      expandToViewport
      clearAriaLabel="Clear"
      onLoadItems={({ detail }) => setTyped(detail.filteringText)}
      onChange={({ detail }) => onChange(detail.value)}
    />
  );
}

/** Edits the rules of one direction of a security group. */
export function RuleEditor({ vpc, egress, value, onChange }: Binding<Draft[]> & { vpc: string; egress: boolean }) {
  const set = (index: number, draft: Draft) => onChange(value.with(index, draft));
  const exposed = value.filter((d) => !egress && sensitive.includes(d.type) && d.peer.endsWith('/0'));
  return (
    <>
      <AttributeEditor
        items={value}
        empty={`There are no rules, so no connection can ${egress ? 'leave' : 'come in'}.`}
        gridLayout={[
          { breakpoint: 'xs', rows: [[4, 3, 6, 5]], removeButton: { ownRow: false, width: 'auto' } },
          { rows: [[1, 1], [2], [2]], removeButton: { ownRow: true, width: 'auto' } },
        ]}
        definition={[
          {
            label: 'Type',
            control: (draft, i) => (
              <Select
                options={typeOptions}
                selectedOption={{ value: draft.type }}
                expandToViewport
                onChange={({ detail }) => set(i, { ...draft, ...ofType(detail.selectedOption.value ?? '') })}
              />
            ),
          },
          {
            label: 'Ports',
            control: (draft, i) => (
              <Input
                value={draft.ports}
                placeholder={examples[draft.type]}
                readOnly={!(draft.type in examples)}
                onChange={({ detail }) => set(i, { ...draft, ports: detail.value })}
              />
            ),
          },
          {
            label: egress ? 'Destination' : 'Source',
            control: (draft, i) => (
              <PeerInput vpc={vpc} value={draft.peer} onChange={(peer) => set(i, { ...draft, peer })} />
            ),
          },
          {
            label: 'Description',
            control: (draft, i) => (
              <Input value={draft.description} onChange={(e) => set(i, { ...draft, description: e.detail.value })} />
            ),
          },
        ]}
        addButtonText="Add rule"
        removeButtonText="Remove"
        removeButtonAriaLabel={(draft) => `Remove rule ${value.indexOf(draft) + 1}`}
        onAddButtonClick={() => onChange([...value, { ...ofType('Custom TCP'), peer: '', description: '' }])}
        onRemoveButtonClick={({ detail }) => onChange(value.toSpliced(detail.itemIndex, 1))}
      />
      {exposed.length > 0 && (
        <Alert type="warning">
          Open to every address: {[...new Set(exposed.map((draft) => draft.type))].join(', ')}. If you can, allow only
          the addresses that need it.
        </Alert>
      )}
    </>
  );
}
