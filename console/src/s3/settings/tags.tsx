import { DeleteBucketTaggingCommand, GetBucketTaggingCommand, PutBucketTaggingCommand } from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { TagsPanel, toTags } from '../../parts/tags';

export function BucketTags({ Bucket }: { Bucket: string }) {
  return (
    <TagsPanel
      tags={s3(GetBucketTaggingCommand, { Bucket })
        .optional('NoSuchTagSet')
        .map((out) => toTags(out?.TagSet))}
      save={({ all }) => [
        all.length > 0
          ? s3(PutBucketTaggingCommand, { Bucket, Tagging: { TagSet: all } })
          : s3(DeleteBucketTaggingCommand, { Bucket }),
      ]}
    />
  );
}
