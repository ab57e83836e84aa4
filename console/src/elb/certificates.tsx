import {
  AddTagsToCertificateCommand,
  type CertificateSummary,
  DeleteCertificateCommand,
  DescribeCertificateCommand,
  GetCertificateCommand,
  ImportCertificateCommand,
  ListTagsForCertificateCommand,
  RemoveTagsFromCertificateCommand,
} from '@aws-sdk/client-acm';
import {
  DeleteServerCertificateCommand,
  GetServerCertificateCommand,
  type ServerCertificateMetadata,
  TagServerCertificateCommand,
  UntagServerCertificateCommand,
  UploadServerCertificateCommand,
} from '@aws-sdk/client-iam';
import { acm } from '../aws/acm';
import { commandLine } from '../aws/cli';
import { iam } from '../aws/iam';
import { IAMTags } from '../iam/tags';
import { action } from '../parts/action';
import { type Form, TextField } from '../parts/fields';
import { Code, State, time, yesNo } from '../parts/format';
import { Load } from '../parts/load';
import { deletion, useName } from '../parts/named';
import { DetailPage, Page } from '../parts/page';
import { ResourceTable } from '../parts/table';
import { TagsPanel, tagCalls, toTags } from '../parts/tags';
import { getSession } from '../session';
import { settings } from '../settings';
import { certificates, serverCertificates } from './lists';
import { balancerLinks, certificateURL, lastPart } from './urls';

const noPEM = { body: '', key: '', chain: '' };

const PEMFields = ({ form: { bind } }: { form: Form<typeof noPEM> }) => (
  <>
    <TextField
      label="Certificate"
      description="In PEM format, like the key and the chain."
      rows={4}
      {...bind('body')}
    />
    <TextField
      label="Private key"
      description="Not encrypted. The key cannot be read again."
      rows={4}
      {...bind('key')}
    />
    <TextField label="Chain (optional)" rows={2} {...bind('chain')} />
  </>
);

/** Returns options that name files, so that the command line does not show the private key. */
function fileOptions(bodyOption: string, scheme: string, { body, key, chain }: typeof noPEM) {
  if (!body || !key) throw new Error('Paste the certificate and its private key.');
  return ` ${bodyOption} ${scheme}://certificate.pem --private-key ${scheme}://key.pem${chain && ` --certificate-chain ${scheme}://chain.pem`}`;
}

const encode = (text: string) => (text ? new TextEncoder().encode(text) : undefined);

const importCertificate = (CertificateArn?: string) =>
  action({
    label: CertificateArn ? 'Reimport' : 'Import certificate',
    needs: 'acm:ImportCertificate',
    primary: true,
    wide: true,
    initial: noPEM,
    fields: (form) => (
      <>
        {CertificateArn && 'The new certificate replaces this certificate in all listeners.'}
        <PEMFields form={form} />
      </>
    ),
    calls: (v) =>
      acm(ImportCertificateCommand, {
        CertificateArn,
        Certificate: encode(v.body),
        PrivateKey: encode(v.key),
        CertificateChain: encode(v.chain),
      }).shownAs(
        commandLine('acm', 'ImportCertificate', { CertificateArn }) + fileOptions('--certificate', 'fileb', v),
      ),
    done: CertificateArn ? 'The certificate is replaced.' : 'The certificate is imported.',
    next: (out) => certificateURL(out.CertificateArn),
  });

const upload = action({
  label: 'Upload server certificate',
  needs: 'iam:UploadServerCertificate',
  wide: true,
  initial: { ServerCertificateName: '', ...noPEM },
  fields: (form) => (
    <>
      <TextField label="Name" {...form.bind('ServerCertificateName')} />
      <PEMFields form={form} />
    </>
  ),
  calls: ({ ServerCertificateName, ...v }) =>
    iam(UploadServerCertificateCommand, {
      ServerCertificateName,
      CertificateBody: v.body,
      PrivateKey: v.key,
      CertificateChain: v.chain || undefined,
    }).shownAs(
      commandLine('iam', 'UploadServerCertificate', { ServerCertificateName }) +
        fileOptions('--certificate-body', 'file', v),
    ),
  done: 'The certificate is uploaded.',
  next: (out) => certificateURL(out.ServerCertificateMetadata?.Arn),
});

type Named = Pick<CertificateSummary, 'DomainName' | 'CertificateArn'>;

const nameOf = (c: Named) => `${c.DomainName} (${lastPart(c.CertificateArn)})`;

const removeImported = (rows: Named[]) =>
  deletion(rows, {
    noun: 'certificate',
    needs: 'acm:DeleteCertificate',
    name: nameOf,
    call: ({ CertificateArn }) => acm(DeleteCertificateCommand, { CertificateArn }),
    next: '/elb/certificates',
  });

const removeUploaded = (rows: Pick<ServerCertificateMetadata, 'ServerCertificateName'>[]) =>
  deletion(rows, {
    noun: 'server certificate',
    needs: 'iam:DeleteServerCertificate',
    name: (c) => c.ServerCertificateName,
    call: ({ ServerCertificateName }) => iam(DeleteServerCertificateCommand, { ServerCertificateName }),
    next: '/elb/certificates',
  });

export function Certificates() {
  return (
    <Page
      title="Certificates"
      description="Listeners can use ACM or IAM certificates. Certificates are neither issued nor renewed here."
    >
      <ResourceTable
        title="ACM certificates"
        rows={certificates}
        id={nameOf}
        href={(c) => certificateURL(c.CertificateArn)}
        columns={{
          Domain: (c) => c.DomainName,
          Status: (c) => <State value={c.Status} />,
          'In use': (c) => yesNo(c.InUse),
          Expires: (c) => time(c.NotAfter),
          ID: (c) => lastPart(c.CertificateArn),
        }}
        actions={(rows) => [removeImported(rows), importCertificate()]}
      />
      <ResourceTable
        title="IAM server certificates"
        rows={serverCertificates}
        id={(c) => c.ServerCertificateName ?? ''}
        href={(c) => certificateURL(c.Arn)}
        columns={{
          Name: (c) => c.ServerCertificateName,
          Uploaded: (c) => time(c.UploadDate),
          Expires: (c) => time(c.Expiration),
        }}
        actions={(rows) => [removeUploaded(rows), upload]}
      />
    </Page>
  );
}

const pem = (body = '', chain = '') => <Code name="certificate and chain" text={`${body.trim()}\n${chain}`} />;

export function CertificatePage() {
  const id = useName();
  const CertificateArn = `arn:aws:acm:${settings.region}:${getSession()?.account}:certificate/${id}`;
  return (
    <DetailPage
      title={id}
      call={acm(DescribeCertificateCommand, { CertificateArn }).map((out) => out.Certificate)}
      properties={(c) => ({
        Name: c.DomainName,
        Domains: c.SubjectAlternativeNames?.join(', '),
        Status: <State value={c.Status} />,
        'Used by': balancerLinks(c.InUseBy),
        Issuer: c.Issuer,
        'Valid from': time(c.NotBefore),
        Expires: time(c.NotAfter),
        Key: c.KeyAlgorithm,
        'Serial number': c.Serial,
        ARN: <Code name="ARN" text={CertificateArn} />,
      })}
      actions={(c) => [removeImported([c]), importCertificate(CertificateArn)]}
      tabs={() => ({
        Tags: (
          <TagsPanel
            needs={['acm:AddTagsToCertificate', 'acm:RemoveTagsFromCertificate']}
            tags={acm(ListTagsForCertificateCommand, { CertificateArn }).map((out) => toTags(out.Tags))}
            save={tagCalls(
              (Tags) => acm(AddTagsToCertificateCommand, { CertificateArn, Tags }),
              (keys) => acm(RemoveTagsFromCertificateCommand, { CertificateArn, Tags: keys.map((Key) => ({ Key })) }),
            )}
          />
        ),
        PEM: (
          <Load call={acm(GetCertificateCommand, { CertificateArn })}>
            {(out) => pem(out.Certificate, out.CertificateChain)}
          </Load>
        ),
      })}
    />
  );
}

export function ServerCertificatePage() {
  const ServerCertificateName = useName();
  return (
    <DetailPage
      title={ServerCertificateName}
      call={iam(GetServerCertificateCommand, { ServerCertificateName }).map((out) => out.ServerCertificate)}
      properties={({ ServerCertificateMetadata: c }) => ({
        Uploaded: time(c?.UploadDate),
        Expires: time(c?.Expiration),
        ARN: <Code name="ARN" text={c?.Arn ?? ''} />,
      })}
      actions={() => [removeUploaded([{ ServerCertificateName }])]}
      tabs={(c) => ({
        Tags: (
          <IAMTags
            needs={['iam:TagServerCertificate', 'iam:UntagServerCertificate']}
            tags={c.Tags}
            tag={(Tags) => iam(TagServerCertificateCommand, { ServerCertificateName, Tags })}
            untag={(TagKeys) => iam(UntagServerCertificateCommand, { ServerCertificateName, TagKeys })}
          />
        ),
        PEM: pem(c.CertificateBody, c.CertificateChain),
      })}
    />
  );
}
