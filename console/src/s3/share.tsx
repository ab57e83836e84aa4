import { GetObjectCommand } from '@aws-sdk/client-s3';
import { aws, quote } from '../aws/cli';
import { s3, serverTime } from '../aws/s3';
import { action } from '../parts/action';
import { SelectField } from '../parts/fields';
import { Code, time } from '../parts/format';
import { Stack } from '../parts/page';
import { getSession } from '../session';
import { type Address, count, nameOf, quotedURI } from './keys';
import { addressOf, checkReadable, presign } from './read';

/** Lets the browser save an object, which never passes through the memory of the page. */
async function save(object: Address) {
  // RFC 8187 allows fewer characters than encodeURIComponent leaves.
  const name = encodeURIComponent(nameOf(object.Key)).replace(/['()*]/g, (c) => `%${c.charCodeAt(0).toString(16)}`);
  const headers = {
    ResponseContentDisposition: `attachment; filename*=UTF-8''${name}`,
    ResponseContentType: 'application/octet-stream',
    ResponseContentEncoding: 'identity', // the stored bytes, even if they are compressed
  };
  // A link would replace the console by the document of an error, and would count as leaving the page.
  const frame = Object.assign(document.createElement('iframe'), { hidden: true });
  frame.sandbox.add('allow-downloads');
  frame.src = await presign({ ...addressOf(object), ...headers }, 3600);
  document.body.append(frame);
  setTimeout(() => frame.remove(), 120_000);
}

export const download = (objects: Address[]) =>
  action({
    label: 'Download',
    needs: ['s3:GetObject', 's3:GetObjectVersion'],
    disabled: objects.length === 0,
    calls: () =>
      objects.map((object) =>
        checkReadable(object)
          .chain('save', () => save(object))
          .shownAs(`${s3(GetObjectCommand, addressOf(object)).cli} ${quote(`./${nameOf(object.Key)}`)}`),
      ),
    done: `The browser is downloading ${count(objects.length, 'file')}.`,
  });

const durations = [
  { value: '300', label: '5 minutes' },
  { value: '3600', label: '1 hour' },
  { value: '43200', label: '12 hours' },
  { value: '604800', label: '7 days' },
];

function sessionNote() {
  const end = time(getSession()?.expiration);
  return `The link is signed with your session's keys, and expires with them${end ? ` on ${end}` : ''} at the latest.`;
}

function endOf(seconds: number) {
  const { expiration } = getSession() ?? {};
  return new Date(Math.min(serverTime().getTime() + seconds * 1000, expiration ? Date.parse(expiration) : Infinity));
}

/** Makes a presigned link to the current version of an object. */
export function share(object: Address | undefined) {
  const { Bucket = '', Key = '' } = object ?? {};
  return action({
    label: 'Share',
    needs: 's3:GetObject',
    disabled: !object || !!object.VersionId,
    initial: { seconds: '3600' },
    fields: (form) => (
      <SelectField
        label="Valid for"
        description={`${sessionNote()} For a link that lasts longer, run the command with an access key.`}
        choices={durations}
        {...form.bind('seconds')}
      />
    ),
    calls: ({ seconds }) =>
      checkReadable({ Bucket, Key })
        .chain(`presign ${seconds}`, () => presign({ Bucket, Key }, Number(seconds)))
        .shownAs(`${aws} s3 presign ${quotedURI(Bucket, Key)} --expires-in ${seconds}`),
    done: '',
    result: (link, { seconds }) => (
      <Stack>
        Anyone with this link can read the object until {time(endOf(Number(seconds)))}.
        <Code name="link" text={link} />
      </Stack>
    ),
  });
}
