import {
  DeleteBucketPolicyCommand,
  GetBucketPolicyCommand,
  GetBucketPolicyStatusCommand,
  PutBucketPolicyCommand,
} from '@aws-sdk/client-s3';
import Alert from '@cloudscape-design/components/alert';
import { s3 } from '../../aws/s3';
import { action } from '../../parts/action';
import { SelectField } from '../../parts/fields';
import { Load, useCall } from '../../parts/load';
import { Panel, Stack } from '../../parts/page';
import { PolicyDocument, PolicyField, policyText } from '../../parts/policy';
import { getSession } from '../../session';
import { unlessChanged } from './setting';

function examples(bucket: string): Record<string, object> {
  const [arn, objects] = [`arn:aws:s3:::${bucket}`, `arn:aws:s3:::${bucket}/*`];
  return {
    'Let another account read': {
      Effect: 'Allow',
      Principal: { AWS: 'arn:aws:iam::ACCOUNT-ID:root' },
      Action: ['s3:ListBucket', 's3:GetObject'],
      Resource: [arn, objects],
    },
    'Let everybody read the objects': { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: objects },
    'Refuse requests without TLS': {
      Effect: 'Deny',
      Principal: '*',
      Action: 's3:*',
      Resource: [arn, objects],
      Condition: { Bool: { 'aws:SecureTransport': 'false' } },
    },
    'Receive access logs': {
      Effect: 'Allow',
      Principal: { Service: 'logging.s3.amazonaws.com' },
      Action: 's3:PutObject',
      Resource: objects,
      Condition: { StringEquals: { 'aws:SourceAccount': getSession()?.account } },
    },
  };
}

/** Returns the policy with another statement. Text that is not a JSON object stays as it is. */
function withStatement(text: string, statement: object | undefined) {
  try {
    const policy = JSON.parse(text);
    policy.Statement = [policy.Statement ?? [], statement].flat();
    return JSON.stringify(policy, null, 2);
  } catch {
    return text;
  }
}

export function BucketPolicy({ Bucket }: { Bucket: string }) {
  const read = s3(GetBucketPolicyCommand, { Bucket })
    .optional('NoSuchBucketPolicy')
    .map((out) => out?.Policy);
  const { data, loading, error } = useCall(read);
  const status = useCall(data ? s3(GetBucketPolicyStatusCommand, { Bucket }) : undefined).data;
  const statements = examples(Bucket);
  const edit = action({
    label: 'Edit policy',
    needs: 's3:PutBucketPolicy',
    wide: true,
    initial: { Policy: policyText(data ?? '{"Version": "2012-10-17", "Statement": []}') },
    fields: (form) => (
      <>
        <SelectField
          label="Add an example statement"
          choices={Object.keys(statements)}
          value=""
          onChange={(name) => form.set({ Policy: withStatement(form.values.Policy, statements[name]) })}
        />
        <PolicyField label="Policy" kind="resource" {...form.bind('Policy')} />
      </>
    ),
    calls: ({ Policy }) => unlessChanged(read, data, s3(PutBucketPolicyCommand, { Bucket, Policy })),
    done: 'Saved: Bucket policy.',
  });
  const remove = action({
    label: 'Remove policy',
    needs: 's3:DeleteBucketPolicy',
    destroys: [`the policy of the bucket ${Bucket}`],
    calls: () => s3(DeleteBucketPolicyCommand, { Bucket }),
    done: 'Removed: Bucket policy.',
  });
  return (
    <Panel
      title="Bucket policy"
      description="Allows or denies requests for the bucket and its objects, also those of other accounts."
      actions={loading || error ? [] : data ? [remove, edit] : [edit]}
    >
      <Stack>
        {status?.PolicyStatus?.IsPublic && <Alert type="warning">This policy is public.</Alert>}
        <Load call={read}>{(text) => (text ? <PolicyDocument document={text} /> : 'The bucket has no policy.')}</Load>
      </Stack>
    </Panel>
  );
}
