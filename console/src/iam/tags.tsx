import type { Tag } from '@aws-sdk/client-iam';
import type { Call } from '../aws/call';
import type { Needs } from '../parts/permissions';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';

interface Props {
  needs: Needs;
  tags: Tag[] | undefined;
  tag: (Tags: Tag[]) => Call<unknown>;
  untag: (TagKeys: string[]) => Call<unknown>;
}

/** Shows and edits the tags of an IAM resource. */
export function IAMTags({ needs, tags, tag, untag }: Props) {
  return <TagsPanel needs={needs} tags={toTags(tags)} save={tagCalls(tag, untag)} />;
}
