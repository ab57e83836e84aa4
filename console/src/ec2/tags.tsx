import { CreateTagsCommand, DeleteTagsCommand, type ResourceType, type Tag } from '@aws-sdk/client-ec2';
import { ec2 } from '../aws/ec2';
import { TagsPanel, toTags } from '../parts/tags';

/** Returns the value of the tag Name. */
export const nameOf = (resource: { Tags?: Tag[] | undefined }) => resource.Tags?.find((t) => t.Key === 'Name')?.Value;

/** Returns the TagSpecifications that give a new resource a name, if there is one. */
export const named = (ResourceType: ResourceType, name: string) =>
  name ? [{ ResourceType, Tags: [{ Key: 'Name', Value: name }] }] : undefined;

/** Shows and edits the tags of any EC2 resource. */
export function EC2Tags({ id, tags }: { id: string; tags: Tag[] | undefined }) {
  const Resources = [id];
  return (
    <TagsPanel
      needs={['ec2:DeleteTags', 'ec2:CreateTags']}
      tags={toTags(tags)}
      save={({ changed, removed }) => [
        ...(removed.length ? [ec2(DeleteTagsCommand, { Resources, Tags: removed.map((Key) => ({ Key })) })] : []),
        ...(changed.length ? [ec2(CreateTagsCommand, { Resources, Tags: changed })] : []),
      ]}
    />
  );
}
