import {
  AddClientIDToOpenIDConnectProviderCommand,
  CreateOpenIDConnectProviderCommand,
  DeleteOpenIDConnectProviderCommand,
  GetOpenIDConnectProviderCommand,
  type GetOpenIDConnectProviderResponse,
  RemoveClientIDFromOpenIDConnectProviderCommand,
  TagOpenIDConnectProviderCommand,
  UntagOpenIDConnectProviderCommand,
  UpdateOpenIDConnectProviderThumbprintCommand,
} from '@aws-sdk/client-iam';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { type Form, TextField } from '../parts/fields';
import { time } from '../parts/format';
import { DetailPage } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { providers } from './lists';
import { ARN, lines, ownARN, providerName, providerURL, useName } from './names';
import { IAMTags } from './tags';

function ProviderFields({ form }: { form: Pick<Form<{ audiences: string; thumbprints: string }>, 'bind'> }) {
  return (
    <>
      <TextField label="Audiences" description="The client IDs, one per line." rows={2} {...form.bind('audiences')} />
      <TextField
        label="Thumbprints"
        description="Only if the server does not trust the provider's certificate: the SHA-1 of a certificate of its chain."
        rows={2}
        {...form.bind('thumbprints')}
      />
    </>
  );
}

const addProvider = action({
  label: 'Add provider',
  needs: 'iam:CreateOpenIDConnectProvider',
  primary: true,
  initial: { Url: '', audiences: '', thumbprints: '' },
  fields: (form) => (
    <>
      <TextField label="Issuer URL" placeholder="https://id.example.com/realms/staff" {...form.bind('Url')} />
      <ProviderFields form={form} />
    </>
  ),
  calls: ({ Url, audiences, thumbprints }) =>
    iam(CreateOpenIDConnectProviderCommand, {
      Url,
      ClientIDList: audiences.trim() ? lines(audiences) : undefined,
      ThumbprintList: thumbprints.trim() ? lines(thumbprints) : undefined,
    }),
  done: 'The provider is added. Next, create a role that trusts it.',
  next: (out) => providerURL(out.OpenIDConnectProviderArn),
});

function editProvider(OpenIDConnectProviderArn: string, provider: GetOpenIDConnectProviderResponse) {
  const { ClientIDList: old = [], ThumbprintList: oldThumbprints = [] } = provider;
  const target = { OpenIDConnectProviderArn };
  return action({
    label: 'Edit',
    needs: [
      'iam:AddClientIDToOpenIDConnectProvider',
      'iam:RemoveClientIDFromOpenIDConnectProvider',
      'iam:UpdateOpenIDConnectProviderThumbprint',
    ],
    initial: { audiences: old.join('\n'), thumbprints: oldThumbprints.join('\n') },
    fields: (form) => <ProviderFields form={form} />,
    calls: (values) => {
      const [audiences, ThumbprintList] = [lines(values.audiences), lines(values.thumbprints)];
      const [added, removed] = [audiences.filter((a) => !old.includes(a)), old.filter((a) => !audiences.includes(a))];
      const calls = [
        ...added.map((ClientID) => iam(AddClientIDToOpenIDConnectProviderCommand, { ...target, ClientID })),
        ...removed.map((ClientID) => iam(RemoveClientIDFromOpenIDConnectProviderCommand, { ...target, ClientID })),
      ];
      if (ThumbprintList.join() !== oldThumbprints.join()) {
        calls.push(iam(UpdateOpenIDConnectProviderThumbprintCommand, { ...target, ThumbprintList }));
      }
      if (calls.length === 0) throw new Error('Nothing has changed yet.');
      return calls;
    },
    done: 'The provider is saved.',
  });
}

const deleteProviders = (arns: string[]) =>
  action({
    label: 'Delete',
    needs: 'iam:DeleteOpenIDConnectProvider',
    disabled: arns.length === 0,
    destroys: arns.map((arn) => `identity provider ${providerName(arn)}`),
    fields: () => 'Roles that trust a deleted provider remain, but its tokens cannot assume them.',
    calls: () => arns.map((arn) => iam(DeleteOpenIDConnectProviderCommand, { OpenIDConnectProviderArn: arn })),
    done: `Deleted: ${arns.map(providerName).join(', ')}.`,
    next: '/iam/providers',
  });

export function Providers() {
  return (
    <ResourceTable
      page
      title="Identity providers"
      description="Callers with a token from an OpenID Connect provider can assume the roles that trust it."
      rows={providers}
      id={providerName}
      href={providerURL}
      columns={{ Provider: providerName, ARN: (arn) => arn }}
      actions={(selected) => [deleteProviders(selected), addProvider]}
    />
  );
}

export function Provider() {
  const name = useName();
  const arn = ownARN(`oidc-provider/${name}`);
  const target = { OpenIDConnectProviderArn: arn };
  return (
    <DetailPage
      title={name}
      call={iam(GetOpenIDConnectProviderCommand, target)}
      properties={(provider) => ({
        ARN: <ARN value={arn} />,
        Audiences: provider.ClientIDList?.join(', '),
        Thumbprints: provider.ThumbprintList?.join(', '),
        Created: time(provider.CreateDate),
      })}
      actions={(provider) => [editProvider(arn, provider), deleteProviders([arn])]}
      tabs={(provider) => ({
        Tags: (
          <IAMTags
            needs={['iam:TagOpenIDConnectProvider', 'iam:UntagOpenIDConnectProvider']}
            tags={provider.Tags}
            tag={(Tags) => iam(TagOpenIDConnectProviderCommand, { ...target, Tags })}
            untag={(TagKeys) => iam(UntagOpenIDConnectProviderCommand, { ...target, TagKeys })}
          />
        ),
      })}
    />
  );
}
