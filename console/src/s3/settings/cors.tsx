import { type CORSRule, DeleteBucketCorsCommand, GetBucketCorsCommand, PutBucketCorsCommand } from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { MultiselectField, TextField } from '../../parts/fields';
import { type Draft, LinesField } from './draft';
import { RulesTable } from './setting';

const fields = (rule: Draft<CORSRule>) => (
  <>
    <TextField label="Name" {...rule.at('ID').text()} />
    <LinesField
      label="Allowed origins"
      description="One per line. An origin may have one *."
      placeholder="https://app.example"
      {...rule.at('AllowedOrigins').list()}
    />
    <MultiselectField
      label="Allowed methods"
      choices={['GET', 'HEAD', 'PUT', 'POST', 'DELETE']}
      {...rule.at('AllowedMethods').list()}
    />
    <LinesField
      label="Allowed headers"
      description="The headers that a script may send."
      placeholder="*"
      {...rule.at('AllowedHeaders').list()}
    />
    <LinesField
      label="Exposed headers"
      description="The headers that a script may read."
      placeholder="ETag"
      {...rule.at('ExposeHeaders').list()}
    />
    <TextField label="Max age (seconds)" {...rule.at('MaxAgeSeconds').number()} />
  </>
);

export function CORS({ Bucket }: { Bucket: string }) {
  return (
    <RulesTable<{ CORSRules: CORSRule[] | undefined }, CORSRule>
      title="Cross-origin resource sharing"
      name="CORS rule"
      needs="s3:PutBucketCORS"
      description="Lets the scripts of other sites call the bucket. The first rule that matches applies. The console needs none."
      read={s3(GetBucketCorsCommand, { Bucket })
        .map(({ CORSRules }) => ({ CORSRules }))
        .optional('NoSuchCORSConfiguration')}
      write={(CORSConfiguration) =>
        CORSConfiguration.CORSRules
          ? s3(PutBucketCorsCommand, { Bucket, CORSConfiguration })
          : s3(DeleteBucketCorsCommand, { Bucket })
      }
      lists={['CORSRules']}
      newRule={() => ({ AllowedOrigins: [], AllowedMethods: ['GET'] })}
      idOf={(rule) => rule.ID}
      columns={{
        Origins: (rule) => rule.AllowedOrigins?.join(', '),
        Methods: (rule) => rule.AllowedMethods?.join(', '),
        Headers: (rule) => rule.AllowedHeaders?.join(', '),
        Name: (rule) => rule.ID,
      }}
      fields={fields}
      empty="Scripts of other sites cannot call the bucket."
    />
  );
}
