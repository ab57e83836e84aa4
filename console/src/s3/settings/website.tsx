import {
  DeleteBucketWebsiteCommand,
  GetBucketWebsiteCommand,
  PutBucketWebsiteCommand,
  type RoutingRule,
  type WebsiteConfiguration,
} from '@aws-sdk/client-s3';
import { s3 } from '../../aws/s3';
import { CheckField, SelectField, TextField } from '../../parts/fields';
import { useCall } from '../../parts/load';
import { Properties } from '../../parts/page';
import type { Draft } from './draft';
import { RulesTable, SettingPanel } from './setting';

const protocols = [{ value: '', label: 'Same as request' }, 'http', 'https'];

const staticSite = { IndexDocument: { Suffix: 'index.html' } };

function fields(document: Draft<WebsiteConfiguration>) {
  const redirect = document.at('RedirectAllRequestsTo');
  return (
    <>
      <CheckField
        label="Redirect all requests to another host"
        description="The bucket then has no index document, error document or routing rules."
        value={!!redirect.value}
        onChange={(on) => document.onChange(on ? { RedirectAllRequestsTo: { HostName: '' } } : staticSite)}
      />
      {redirect.value ? (
        <>
          <TextField
            label="Host name"
            value={redirect.value.HostName ?? ''}
            onChange={(HostName) => redirect.merge({ HostName })}
          />
          <SelectField label="Protocol" choices={protocols} {...redirect.at('Protocol').text()} />
        </>
      ) : (
        <>
          <TextField
            label="Index document"
            description="The object that is served for a directory."
            {...document.at('IndexDocument').at('Suffix').text()}
          />
          <TextField
            label="Error document"
            description="The object that is served with an error. It is optional."
            {...document.at('ErrorDocument').at('Key').text()}
          />
        </>
      )}
    </>
  );
}

function ruleFields(rule: Draft<RoutingRule>) {
  const [condition, redirect] = [rule.at('Condition'), rule.at('Redirect')];
  return (
    <>
      <TextField label="Key prefix equals" {...condition.at('KeyPrefixEquals').text()} />
      <TextField
        label="HTTP error code equals"
        placeholder="404"
        {...condition.at('HttpErrorCodeReturnedEquals').text()}
      />
      <TextField label="Replace the prefix with" {...redirect.at('ReplaceKeyPrefixWith').text()} />
      <TextField label="Or replace the key with" {...redirect.at('ReplaceKeyWith').text()} />
      <TextField label="Host name" placeholder="Same as request" {...redirect.at('HostName').text()} />
      <SelectField label="Protocol" choices={protocols} {...redirect.at('Protocol').text()} />
      <TextField label="HTTP redirect code" placeholder="301" {...redirect.at('HttpRedirectCode').text()} />
    </>
  );
}

export function Website({ Bucket }: { Bucket: string }) {
  const read = s3(GetBucketWebsiteCommand, { Bucket })
    .map(({ $metadata, ...document }): WebsiteConfiguration => document)
    .optional('NoSuchWebsiteConfiguration');
  const write = (WebsiteConfiguration: WebsiteConfiguration) =>
    s3(PutBucketWebsiteCommand, { Bucket, WebsiteConfiguration });
  const { data } = useCall(read);
  return (
    <>
      <SettingPanel<WebsiteConfiguration>
        title="Static website"
        name="website"
        needs="s3:PutBucketWebsite"
        description="Serves the objects that the bucket policy makes public, at the address that the operator has set for websites."
        read={read}
        write={write}
        remove={s3(DeleteBucketWebsiteCommand, { Bucket })}
        initial={staticSite}
        fields={fields}
        show={({ IndexDocument, ErrorDocument, RedirectAllRequestsTo: to }) => (
          <Properties
            of={
              to
                ? { 'Redirects to': to.HostName, Protocol: to.Protocol }
                : { 'Index document': IndexDocument?.Suffix, 'Error document': ErrorDocument?.Key }
            }
          />
        )}
        absent="The bucket is not a website."
      />
      {data?.IndexDocument && (
        <RulesTable<WebsiteConfiguration, RoutingRule>
          title="Routing rules"
          name="routing rule"
          needs="s3:PutBucketWebsite"
          description="The first rule that matches a request of the website redirects it."
          read={read}
          write={write}
          lists={['RoutingRules']}
          newRule={() => ({ Redirect: {} })}
          columns={{
            Prefix: (rule) => rule.Condition?.KeyPrefixEquals,
            Status: (rule) => rule.Condition?.HttpErrorCodeReturnedEquals,
            'New host': (rule) => rule.Redirect?.HostName,
            'New key or prefix': (rule) => rule.Redirect?.ReplaceKeyWith ?? rule.Redirect?.ReplaceKeyPrefixWith,
          }}
          fields={ruleFields}
          empty="No requests are redirected."
        />
      )}
    </>
  );
}
