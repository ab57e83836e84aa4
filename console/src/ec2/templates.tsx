import {
  CreateLaunchTemplateCommand,
  CreateLaunchTemplateVersionCommand,
  DeleteLaunchTemplateCommand,
  DeleteLaunchTemplateVersionsCommand,
  DescribeLaunchTemplateVersionsCommand,
  type LaunchTemplate,
  type LaunchTemplateVersion,
  ModifyLaunchTemplateCommand,
} from '@aws-sdk/client-ec2';
import { useParams } from 'wouter';
import { ec2 } from '../aws/ec2';
import { images } from '../ebs/kinds';
import { type Action, action } from '../parts/action';
import { arnLinks } from '../parts/arn';
import { Failure, notFound } from '../parts/failure';
import { type Binding, TextField } from '../parts/fields';
import { Code, time, yesNo } from '../parts/format';
import { Load, useCall } from '../parts/load';
import { DetailPage, Panel, Properties, Stack } from '../parts/page';
import { pageSize, ResourceTable } from '../parts/table';
import { url, useParameter } from '../parts/url';
import { containing, imageOf, templates, templateVersion, where } from './calls';
import {
  AdvancedFields,
  type Data,
  ImageFields,
  KeyField,
  NameField,
  NetworkFields,
  userDataOf,
  VolumesField,
} from './launch-fields';
import { EC2Tags } from './tags';

const list = '/ec2/launch-templates';

/** A template can also name its image by an SSM parameter. */
const imageLink = (id?: string) => (images.hasId(id) ? images.link(id) : id);

function DataFields({ value: data, onChange }: Binding<Data>) {
  const fields = {
    data,
    image: useCall(imageOf(data.ImageId)).data,
    set: (changes: Data) => onChange({ ...data, ...changes }),
  };
  return (
    <>
      <ImageFields {...fields} />
      <NameField {...fields} />
      <KeyField {...fields} />
      <NetworkFields {...fields} />
      <VolumesField {...fields} />
      <AdvancedFields {...fields} />
    </>
  );
}

const createTemplate = action({
  label: 'Create launch template',
  needs: 'ec2:CreateLaunchTemplate',
  primary: true,
  wide: true,
  initial: { name: '', data: {} as Data },
  fields: (form) => (
    <>
      <TextField label="Template name" {...form.bind('name')} />
      <DataFields {...form.bind('data')} />
    </>
  ),
  calls: ({ name, data }) => ec2(CreateLaunchTemplateCommand, { LaunchTemplateName: name, LaunchTemplateData: data }),
  done: (_, { name }) => `The launch template ${name} is created.`,
  next: (out) => `${list}/${out.LaunchTemplate?.LaunchTemplateId}`,
});

const deleteTemplates = (all: LaunchTemplate[]) =>
  action({
    label: 'Delete',
    needs: 'ec2:DeleteLaunchTemplate',
    disabled: all.length === 0,
    destroys: all.map((t) => `launch template ${t.LaunchTemplateName}, with all its versions`),
    fields: () => 'Instances that were launched from a template are not affected.',
    calls: () => all.map(({ LaunchTemplateId }) => ec2(DeleteLaunchTemplateCommand, { LaunchTemplateId })),
    done: `Deleted: ${all.map((t) => t.LaunchTemplateName).join(', ')}.`,
    next: list,
  });

const launch = (template: string | undefined, version?: number): Action => ({
  label: version ? 'Launch this version' : 'Launch instances',
  needs: 'ec2:RunInstances',
  disabled: !template,
  href: url('/ec2/launch', { template, version: version?.toString() }),
});

/** The new version has all data and no source version, because a source would bring back what the user removes. */
const createVersion = ({ LaunchTemplateId, LaunchTemplateData, VersionNumber }: LaunchTemplateVersion) =>
  action({
    label: 'Create version',
    needs: 'ec2:CreateLaunchTemplateVersion',
    wide: true,
    initial: { description: '', data: (LaunchTemplateData ?? {}) as Data },
    fields: (form) => (
      <>
        The new version begins as a copy of version {VersionNumber}. The default version stays the same.
        <TextField label="Version description" {...form.bind('description')} />
        <DataFields {...form.bind('data')} />
      </>
    ),
    calls: ({ description, data }) =>
      ec2(CreateLaunchTemplateVersionCommand, {
        LaunchTemplateId,
        VersionDescription: description || undefined,
        LaunchTemplateData: data,
      }),
    done: (out) => `Version ${out.LaunchTemplateVersion?.VersionNumber} is created.`,
    next: url(`${list}/${LaunchTemplateId}`, { tab: 'versions' }),
  });

function versionActions(LaunchTemplateId: string, selected: LaunchTemplateVersion[]): Action[] {
  const Versions = selected.map((v) => `${v.VersionNumber}`);
  const [first = {}] = selected;
  const setDefault = action({
    label: 'Set as default',
    needs: 'ec2:ModifyLaunchTemplate',
    disabled: selected.length !== 1 || first.DefaultVersion,
    fields: () => `Launches that name no version will use version ${Versions}.`,
    calls: () => ec2(ModifyLaunchTemplateCommand, { LaunchTemplateId, DefaultVersion: Versions[0] }),
    done: `Version ${Versions} is the default.`,
  });
  const remove = action({
    label: 'Delete versions',
    needs: 'ec2:DeleteLaunchTemplateVersions',
    disabled: selected.length === 0 || selected.some((v) => v.DefaultVersion),
    destroys: Versions.map((number) => `version ${number} of launch template ${first.LaunchTemplateName}`),
    calls: () =>
      ec2(DeleteLaunchTemplateVersionsCommand, { LaunchTemplateId, Versions }).map((out) => {
        const [failed] = out.UnsuccessfullyDeletedLaunchTemplateVersions ?? [];
        if (failed) throw new Error(`Version ${failed.VersionNumber}: ${failed.ResponseError?.Message}`);
        return out;
      }),
    done: `Deleted: version ${Versions.join(', ')}.`,
  });
  const ofOne = [launch(LaunchTemplateId, first.VersionNumber ?? 1), createVersion(first)];
  return [...ofOne.map((a) => ({ ...a, disabled: selected.length !== 1 })), setDefault, remove];
}

export function Templates() {
  const page = (text: string, NextToken?: string) => {
    const Filters = text ? [where('launch-template-name', containing(text))] : undefined;
    return templates({ Filters, MaxResults: pageSize, NextToken });
  };
  return (
    <ResourceTable
      page
      title="Launch templates"
      filter="Find by name"
      empty="There are no launch templates. A launch template stores instance launch settings for reuse."
      rows={page}
      id={(t) => t.LaunchTemplateName ?? ''}
      href={(t) => `${list}/${t.LaunchTemplateId}`}
      columns={{
        Name: (t) => t.LaunchTemplateName,
        ID: (t) => t.LaunchTemplateId,
        'Default version': (t) => t.DefaultVersionNumber,
        'Latest version': (t) => t.LatestVersionNumber,
        Created: (t) => time(t.CreateTime),
      }}
      actions={(all) => [
        launch(all.length === 1 ? all[0]?.LaunchTemplateId : undefined),
        deleteTemplates(all),
        createTemplate,
      ]}
    />
  );
}

function Versions({ id }: { id: string }) {
  const page = (text: string, NextToken?: string) =>
    ec2(DescribeLaunchTemplateVersionsCommand, {
      LaunchTemplateId: id,
      ...(/^\d+$/.test(text)
        ? { MinVersion: text, MaxVersion: text }
        : { Filters: text ? [where('image-id', containing(text))] : undefined }),
      MaxResults: pageSize,
      NextToken,
    }).map((out) => ({ items: out.LaunchTemplateVersions ?? [], next: out.NextToken }));
  return (
    <ResourceTable
      title="Versions"
      filter="Find by number or image ID"
      rows={page}
      id={(v) => `version ${v.VersionNumber}`}
      href={(v) => url(`${list}/${id}`, { tab: 'settings', version: `${v.VersionNumber}` })}
      columns={{
        Version: (v) => v.VersionNumber,
        Default: (v) => yesNo(v.DefaultVersion),
        Description: (v) => v.VersionDescription,
        Image: (v) => imageLink(v.LaunchTemplateData?.ImageId),
        Type: (v) => v.LaunchTemplateData?.InstanceType,
        Created: (v) => time(v.CreateTime),
      }}
      actions={(selected) => versionActions(id, selected)}
    />
  );
}

function Settings({ id }: { id: string }) {
  const [version] = useParameter('version');
  return (
    <Load call={templateVersion(id, version)}>
      {(v) => {
        if (!v) return <Failure error={notFound(`Version ${version}`)} />;
        const data = (v.LaunchTemplateData ?? {}) as Data;
        const userData = userDataOf(data);
        return (
          <Panel
            title={`Version ${v.VersionNumber}${v.DefaultVersion ? ' (default)' : ''}`}
            description={v.VersionDescription}
            actions={[launch(id, v.VersionNumber), createVersion(v)]}
          >
            <Stack>
              <Properties
                of={{ Image: imageLink(data.ImageId), 'Instance type': data.InstanceType, 'Key pair': data.KeyName }}
              />
              {userData && <Properties of={{ 'User data': <Code name="user data" text={userData} /> }} />}
              <Code name="template data" text={JSON.stringify(data, null, 2)} />
            </Stack>
          </Panel>
        );
      }}
    </Load>
  );
}

export function Template() {
  const { id } = useParams<{ id: string }>();
  return (
    <DetailPage
      title={id}
      call={templates({ LaunchTemplateIds: [id] }).map(({ items }) => items[0])}
      properties={(t) => ({
        Name: t.LaunchTemplateName,
        'Default version': t.DefaultVersionNumber,
        'Latest version': t.LatestVersionNumber,
        Created: time(t.CreateTime),
        'Created by': arnLinks(t.CreatedBy),
      })}
      actions={(t) => [deleteTemplates([t]), { ...launch(id), primary: true }]}
      tabs={(t) => ({
        Settings: <Settings id={id} />,
        Versions: <Versions id={id} />,
        Tags: <EC2Tags id={id} tags={t.Tags} />,
      })}
    />
  );
}
