import { type BucketLoggingStatus, GetBucketLoggingCommand, PutBucketLoggingCommand } from '@aws-sdk/client-s3';
import Link from '@cloudscape-design/components/link';
import { s3 } from '../../aws/s3';
import { CheckField, SelectField, TextField } from '../../parts/fields';
import { yesNo } from '../../parts/format';
import { Properties } from '../../parts/page';
import { bucketURL } from '../keys';
import { bucketNames } from './choices';
import type { Draft } from './draft';
import { SettingPanel } from './setting';

function fields(document: Draft<BucketLoggingStatus>) {
  const logging = document.at('LoggingEnabled');
  return (
    <>
      <SelectField
        label="Target bucket"
        description={
          'Logs are lost unless its policy allows their delivery. The policy editor has the example "Receive access logs".'
        }
        choices={bucketNames}
        {...logging.at('TargetBucket').text()}
      />
      <TextField
        label="Target prefix"
        value={logging.value?.TargetPrefix ?? ''}
        onChange={(TargetPrefix) => logging.merge({ TargetPrefix })}
      />
      <CheckField
        label="Partition by date"
        description="Puts the account, the region, the bucket and the date into the keys of the logs."
        value={!!logging.value?.TargetObjectKeyFormat?.PartitionedPrefix}
        onChange={(on) =>
          logging.merge({
            TargetObjectKeyFormat: on ? { PartitionedPrefix: { PartitionDateSource: 'EventTime' } } : undefined,
          })
        }
      />
    </>
  );
}

export function Logging({ Bucket }: { Bucket: string }) {
  const put = (BucketLoggingStatus: BucketLoggingStatus) =>
    s3(PutBucketLoggingCommand, { Bucket, BucketLoggingStatus });
  return (
    <SettingPanel<BucketLoggingStatus>
      title="Server access logging"
      name="logging"
      needs="s3:PutBucketLogging"
      description="Writes a record of each request into a bucket, once a minute."
      read={s3(GetBucketLoggingCommand, { Bucket }).map(({ LoggingEnabled }) => LoggingEnabled && { LoggingEnabled })}
      write={(document) => {
        if (!document.LoggingEnabled?.TargetBucket) throw new Error('Choose a target bucket.');
        return put(document);
      }}
      remove={put({})}
      initial={{ LoggingEnabled: { TargetBucket: undefined, TargetPrefix: `${Bucket}/` } }}
      fields={fields}
      show={({ LoggingEnabled: to }) => (
        <Properties
          of={{
            'Target bucket': (
              <Link variant="primary" href={bucketURL(to?.TargetBucket ?? '')}>
                {to?.TargetBucket}
              </Link>
            ),
            'Target prefix': to?.TargetPrefix,
            'Partitioned by date': yesNo(!!to?.TargetObjectKeyFormat?.PartitionedPrefix),
          }}
        />
      )}
      absent="Requests are not logged."
    />
  );
}
