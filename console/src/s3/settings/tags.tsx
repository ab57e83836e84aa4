import { DeleteBucketTaggingCommand, GetBucketTaggingCommand, PutBucketTaggingCommand } from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { useCall } from '../../parts/load';
import { type Tag, TagsPanel, toTags } from '../../parts/tags';
import { unlessChanged } from './setting';

export function BucketTags({ Bucket }: { Bucket: string }) {
  const read = s3(GetBucketTaggingCommand, { Bucket })
    .optional('NoSuchTagSet')
    .map((out) => toTags(out?.TagSet));
  const write = (TagSet: Tag[]) =>
    TagSet.length > 0
      ? s3(PutBucketTaggingCommand, { Bucket, Tagging: { TagSet } })
      : s3(DeleteBucketTaggingCommand, { Bucket });
  const { data = [] } = useCall(read);
  return (
    <TagsPanel needs="s3:PutBucketTagging" tags={read} save={({ all }) => [unlessChanged(read, data, write(all))]} />
  );
}
