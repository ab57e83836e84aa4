import {
  type AccessKey,
  type AccessKeyMetadata,
  CreateAccessKeyCommand,
  CreateLoginProfileCommand,
  DeleteAccessKeyCommand,
  DeleteLoginProfileCommand,
  GetAccessKeyLastUsedCommand,
  GetLoginProfileCommand,
  ListAccessKeysCommand,
  type LoginProfile,
  type StatusType,
  UpdateAccessKeyCommand,
  UpdateLoginProfileCommand,
} from '@aws-sdk/client-iam';
import Alert from '@cloudscape-design/components/alert';
import Box from '@cloudscape-design/components/box';
import Button from '@cloudscape-design/components/button';
import type { Call } from '../aws/call';
import { iam } from '../aws/iam';
import { action } from '../parts/action';
import { CheckField, type Form, TextField } from '../parts/fields';
import { Code, State, saveFile, time, yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { Panel, Properties, Stack } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { getSession } from '../session';
import { settings } from '../settings';
import { holderOf } from './holders';
import { MFADevices } from './mfa';

export const accessKeysOf = (UserName: string) =>
  iam(ListAccessKeysCommand, { UserName }).map((out) => out.AccessKeyMetadata ?? []);

export const loginOf = (UserName: string) =>
  iam(GetLoginProfileCommand, { UserName })
    .optional('NoSuchEntityException')
    .map((out) => out?.LoginProfile);

function NewAccessKey({ UserName, AccessKeyId = '', SecretAccessKey = '' }: AccessKey) {
  const profile = `[default]
aws_access_key_id = ${AccessKeyId}
aws_secret_access_key = ${SecretAccessKey}
region = ${settings.region}
endpoint_url = ${settings.endpoint}
`;
  return (
    <Stack>
      <Alert type="warning">Save the secret access key now. It cannot be read again.</Alert>
      <div>
        <Box variant="awsui-key-label">Access key ID</Box>
        <Code name="access key ID" text={AccessKeyId} />
        <Box variant="awsui-key-label">Secret access key</Box>
        <Code name="secret access key" text={SecretAccessKey} />
      </div>
      <div>
        <Button iconName="download" onClick={() => saveFile(`${UserName}.credentials`, profile)}>
          Save as a file
        </Button>
        <Box variant="small" display="block" padding={{ top: 'xs' }}>
          The file has the form of ~/.aws/credentials, and names the endpoint and the region.
        </Box>
      </div>
    </Stack>
  );
}

const createAccessKey = (UserName: string) =>
  action({
    label: 'Create access key',
    needs: 'iam:CreateAccessKey',
    primary: true,
    fields: () => `Anyone with the key has all permissions of ${UserName}. A user can have two keys.`,
    calls: () => iam(CreateAccessKeyCommand, { UserName }),
    done: (out) => `The access key ${out.AccessKey?.AccessKeyId} is created.`,
    result: (out) => out.AccessKey && <NewAccessKey {...out.AccessKey} />,
  });

const idsOf = (keys: AccessKeyMetadata[]) => keys.map((key) => key.AccessKeyId).join(', ');

function setStatus(label: string, Status: StatusType, selected: AccessKeyMetadata[]) {
  const keys = selected.filter((key) => key.Status !== Status);
  return action({
    label,
    needs: 'iam:UpdateAccessKey',
    disabled: keys.length === 0,
    fields: () => `The server will ${Status === 'Active' ? 'accept' : 'refuse'} requests signed with ${idsOf(keys)}.`,
    calls: () =>
      keys.map(({ UserName, AccessKeyId }) => iam(UpdateAccessKeyCommand, { UserName, AccessKeyId, Status })),
    done: `${Status}: ${idsOf(keys)}.`,
  });
}

const deleteAccessKeys = (keys: AccessKeyMetadata[]) =>
  action({
    label: 'Delete',
    needs: 'iam:DeleteAccessKey',
    disabled: keys.length === 0,
    destroys: keys.map((key) => `access key ${key.AccessKeyId}`),
    calls: () => keys.map(({ UserName, AccessKeyId }) => iam(DeleteAccessKeyCommand, { UserName, AccessKeyId })),
    done: `Deleted: ${idsOf(keys)}.`,
  });

function LastUse({ id }: { id: string | undefined }) {
  const { data, error } = useCall(iam(GetAccessKeyLastUsedCommand, { AccessKeyId: id }));
  if (!data) return error ? `Unknown (${error.name})` : '…';
  const { LastUsedDate, ServiceName } = data.AccessKeyLastUsed ?? {};
  return LastUsedDate ? `${time(LastUsedDate)} (${ServiceName})` : 'Never';
}

export interface NewPassword {
  Password: string;
  PasswordResetRequired: boolean;
}

/** Returns the policies that a password needs. A user who must change it but lacks permission is locked out. */
export const policiesFor = ({ Password, PasswordResetRequired }: NewPassword) =>
  Password && PasswordResetRequired ? ['arn:aws:iam::aws:policy/IAMUserChangePassword'] : [];

export function PasswordFields({ form, description }: { form: Pick<Form<NewPassword>, 'bind'>; description?: string }) {
  return (
    <>
      <TextField label="Console password" type="password" description={description} {...form.bind('Password')} />
      <CheckField
        label="The user must choose a new password when signing in"
        description="Also attaches the policy IAMUserChangePassword, which allows the change."
        {...form.bind('PasswordResetRequired')}
      />
    </>
  );
}

const setPassword = (UserName: string, login: LoginProfile | undefined) =>
  action({
    label: 'Set password',
    needs: ['iam:UpdateLoginProfile', 'iam:CreateLoginProfile'],
    initial: { Password: '', PasswordResetRequired: false },
    fields: (form) => <PasswordFields form={form} />,
    calls: (values): Call<unknown>[] => {
      if (!values.Password) throw new Error('Enter a password.');
      const input = { UserName, ...values };
      return [
        login ? iam(UpdateLoginProfileCommand, input) : iam(CreateLoginProfileCommand, input),
        ...policiesFor(values).map(holderOf('user', UserName).attach),
      ];
    },
    done: `The password of ${UserName} is set.`,
  });

const deletePassword = (UserName: string, login: LoginProfile | undefined) =>
  action({
    label: 'Delete password',
    needs: 'iam:DeleteLoginProfile',
    disabled: !login,
    destroys: [`console password of ${UserName}`],
    calls: () => iam(DeleteLoginProfileCommand, { UserName }),
    done: `The password of ${UserName} is deleted.`,
  });

/** Shows and edits the password, the MFA devices and the access keys of a user. */
export function Credentials({ user }: { user: string }) {
  const { data: login, loading } = useCall(loginOf(user));
  return (
    <Stack>
      <Panel title="Console sign-in" actions={loading ? [] : [deletePassword(user, login), setPassword(user, login)]}>
        <Load call={loginOf(user)}>
          {(profile) =>
            profile ? (
              <Properties
                of={{
                  'Password created': time(profile.CreateDate),
                  'Must choose a new password': yesNo(profile.PasswordResetRequired),
                  'Console sign-in link': (
                    <Code name="sign-in link" text={`${location.origin}/?account=${getSession()?.account}`} />
                  ),
                }}
              />
            ) : (
              <Box color="text-body-secondary">The user has no password.</Box>
            )
          }
        </Load>
      </Panel>
      <MFADevices user={user} />
      <ResourceTable
        title="Access keys"
        description="For the AWS CLI, the SDKs and other programs."
        rows={accessKeysOf(user)}
        id={(key) => key.AccessKeyId ?? ''}
        columns={{
          ID: (key) => key.AccessKeyId,
          Status: (key) => <State value={key.Status} />,
          Created: (key) => time(key.CreateDate),
          'Last used': (key) => <LastUse id={key.AccessKeyId} />,
        }}
        actions={(keys) => [
          setStatus('Activate', 'Active', keys),
          setStatus('Deactivate', 'Inactive', keys),
          deleteAccessKeys(keys),
          createAccessKey(user),
        ]}
      />
    </Stack>
  );
}
